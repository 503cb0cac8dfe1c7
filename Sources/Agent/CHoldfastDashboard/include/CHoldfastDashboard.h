#ifndef C_HOLDFAST_DASHBOARD_H
#define C_HOLDFAST_DASHBOARD_H

/*
 * The templates, styles and scripts of the dashboard, compiled into the agent. SwiftPM's own
 * resources need Foundation, and embedding them as Swift arrays is slow to compile.
 */

#include <stddef.h>

/* A file of the directory Files. */
struct holdfast_dashboard_file {
    const char *_Nonnull name;
    /* The contents, which are UTF-8 text that ends with a null byte. */
    const unsigned char *_Nonnull text;
};

/* Returns the file at `index`, or NULL if `index` is past the last file. */
const struct holdfast_dashboard_file *_Nullable holdfast_dashboard_file_at(size_t index);

#endif
