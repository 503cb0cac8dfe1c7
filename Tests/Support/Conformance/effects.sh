#!/bin/bash
# effects.sh KIND NAME TRACE FILE: runs one kind of command until the file exists, each time with an effect of its own.
# Each line of the trace has the effect, and ok, refused or unknown. Jobs append their effect to the file "effects".
kind=$1 name=$2 trace=$3 stop=$4 job=

# A request of unknown outcome can take effect late, so no other request uses its job.
declare_job() {
    local fields="start: on-demand, restart: never"
    [ "$kind" = run-now ] && fields="schedule: {cron: '0 0 29 2 *'}"
    echo "{version: 1, jobs: {$1: {shell: 'cat $PWD/$1.next >> $PWD/effects', $fields}}}" |
        holdfast apply --set "$1" - && job=$1
}

for number in $(seq 100000); do
    [ -e "$stop" ] && break
    effect=$name-$number
    if [[ $kind == run-now || $kind == start ]]; then
        [ -n "$job" ] || declare_job "$effect" || continue
        echo "$effect" >"$job.next"
    fi
    case $kind in
    add) holdfast queue add effects -- "$effect" ;;
    run) holdfast run "$effect" --restart never --no-wait -- sh -c "echo $effect >> $PWD/effects" ;;
    run-now) holdfast run-now "$job" --wait ;;
    start) holdfast start service "$job" ;;
    esac
    case $? in
    0) outcome=ok ;;
    3 | 75) outcome=unknown job= ;;
    *) outcome=refused ;;
    esac
    echo "$effect $outcome" >>"$trace"
    if [[ $kind == start && $outcome == ok ]]; then
        grep -qx "$effect" effects && holdfast ps "$job" | grep -q finished || job=
    fi
    sleep 0.2
done
echo end
