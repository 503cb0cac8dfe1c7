#include "CHoldfastDashboard.h"

/* #embed is part of C23. Clang supports it in earlier language modes too. */
#pragma clang diagnostic ignored "-Wc23-extensions"

static const struct holdfast_dashboard_file files[] = {
    {"alerts.html", (const unsigned char[]){
#embed "Files/alerts.html"
        , 0}},
    {"bottom.html", (const unsigned char[]){
#embed "Files/bottom.html"
        , 0}},
    {"buttons.html", (const unsigned char[]){
#embed "Files/buttons.html"
        , 0}},
    {"chips.html", (const unsigned char[]){
#embed "Files/chips.html"
        , 0}},
    {"dashboard.css", (const unsigned char[]){
#embed "Files/dashboard.css"
        , 0}},
    {"dashboard.js", (const unsigned char[]){
#embed "Files/dashboard.js"
        , 0}},
    {"definition.html", (const unsigned char[]){
#embed "Files/definition.html"
        , 0}},
    {"error.html", (const unsigned char[]){
#embed "Files/error.html"
        , 0}},
    {"event-list.html", (const unsigned char[]){
#embed "Files/event-list.html"
        , 0}},
    {"events.html", (const unsigned char[]){
#embed "Files/events.html"
        , 0}},
    {"hosts.html", (const unsigned char[]){
#embed "Files/hosts.html"
        , 0}},
    {"icon.svg", (const unsigned char[]){
#embed "Files/icon.svg"
        , 0}},
    {"job.html", (const unsigned char[]){
#embed "Files/job.html"
        , 0}},
    {"jobs.html", (const unsigned char[]){
#embed "Files/jobs.html"
        , 0}},
    {"locks.html", (const unsigned char[]){
#embed "Files/locks.html"
        , 0}},
    {"meter.html", (const unsigned char[]){
#embed "Files/meter.html"
        , 0}},
    {"output.html", (const unsigned char[]){
#embed "Files/output.html"
        , 0}},
    {"overview.html", (const unsigned char[]){
#embed "Files/overview.html"
        , 0}},
    {"pager.html", (const unsigned char[]){
#embed "Files/pager.html"
        , 0}},
    {"queue.html", (const unsigned char[]){
#embed "Files/queue.html"
        , 0}},
    {"queues.html", (const unsigned char[]){
#embed "Files/queues.html"
        , 0}},
    {"revisions.html", (const unsigned char[]){
#embed "Files/revisions.html"
        , 0}},
    {"run-table.html", (const unsigned char[]){
#embed "Files/run-table.html"
        , 0}},
    {"schedules.html", (const unsigned char[]){
#embed "Files/schedules.html"
        , 0}},
    {"search.html", (const unsigned char[]){
#embed "Files/search.html"
        , 0}},
    {"state.html", (const unsigned char[]){
#embed "Files/state.html"
        , 0}},
    {"task-table.html", (const unsigned char[]){
#embed "Files/task-table.html"
        , 0}},
    {"task.html", (const unsigned char[]){
#embed "Files/task.html"
        , 0}},
    {"time.html", (const unsigned char[]){
#embed "Files/time.html"
        , 0}},
    {"top.html", (const unsigned char[]){
#embed "Files/top.html"
        , 0}},
};

const struct holdfast_dashboard_file *holdfast_dashboard_file_at(size_t index) {
    return index < sizeof files / sizeof files[0] ? &files[index] : NULL;
}
