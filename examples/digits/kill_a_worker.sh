#!/bin/bash
# Trains the digits example twice with the same command: once undisturbed, and once with a worker killed by SIGKILL.
# Fails unless the second run resumes from a step above 0, and ends with the same weights as the first.
#
# It uses the programs that examples/run has built, or those in DDLAUNCH_BIN and DIGITS_BIN.
# In its output, "..." stands for lines that it leaves out.
set -euo pipefail
export XDG_STATE_HOME=/dev/null # a demonstration leaves no record for `ddlaunch status`
top=$(readlink -f "$(dirname "$(readlink -f "$0")")/../..")
ddlaunch=$(realpath -sm --relative-base="$top" "${DDLAUNCH_BIN:-$top/build/ddlaunch}")
digits=$(realpath -sm --relative-base="$top" "${DIGITS_BIN:-$top/build/examples/digits/digits}")
cd "$top"

# The kill must come after the first snapshot, which is taken after a second. With this step delay, the 10 epochs
# before the kill take at least 2.3 s, and the 8 after it 1.8 s.
command=("$ddlaunch" --nproc-per-node=4 --max-restarts=1 "$digits" --epochs=18 --step-delay-ms=10)
kill_after_epoch=10
victim_rank=2
launcher=''
export OMP_NUM_THREADS=1  # avoids ddlaunch's notice about this variable

fail() {
    echo "${0##*/}: $*" >&2
    exit 1
}

stop_launcher() {
    if [ -n "$launcher" ]; then
        kill "$launcher" 2>/dev/null || true
        wait "$launcher" || true
    fi
}
trap stop_launcher EXIT

# Prints the pid of the launcher's child that has this rank.
pid_of_rank() {
    local status
    while read -r status; do
        if grep -qszx "RANK=$1" "${status%status}environ"; then
            echo "${status//[^0-9]/}"
        fi
    done < <(grep -lsE "^PPid:\s+$launcher$" /proc/[0-9]*/status)
}

show() {
    echo "$1"
    is_leaving_out=false
}

# Prints one "..." for each run of omitted lines.
leave_out() {
    $is_leaving_out || echo "..."
    is_leaving_out=true
}

# Runs the command, and sets `checksum`, `resumed_step` and `is_killed`. The argument is "undisturbed", or
# "kill" to kill a worker during the run.
train() {
    local mode=$1 line output victim=''
    checksum='' resumed_step=0 is_killed=false
    show "\$ ${command[*]}"
    # A terminal gets ddlaunch's own lines directly, so that they have their colours.
    exec {output}< <(
        [ -t 2 ] || exec 2>&1
        exec "${command[@]}" </dev/null
    )
    launcher=$!
    while IFS= read -r -u "$output" line; do
        case $mode:$line in
            kill:"epoch 1/"*)
                victim=${victim:-$(pid_of_rank "$victim_rank")}
                leave_out ;;
            kill:"epoch $kill_after_epoch/"*)
                show "$line"
                show "\$ kill -KILL $victim    # the worker of rank $victim_rank"
                kill -KILL "$victim" 2>/dev/null && is_killed=true
                mode=killed ;;
            *:"epoch "* | undisturbed:accuracy=*)
                leave_out ;;
            *)
                show "$line" ;;
        esac
        [[ ! $line =~ ^resumed\ from\ step\ ([0-9]+) ]] || resumed_step=${BASH_REMATCH[1]}
        [[ ! $line =~ ^checksum.*:\ ([0-9a-f]+)$ ]] || checksum=${BASH_REMATCH[1]}
    done
    exec {output}<&-
    local status=0
    wait "$launcher" || status=$?
    launcher=''
    [ "$status" -eq 0 ] || fail "the job has ended with $status"
    [ -n "$checksum" ] || fail "the job has printed no checksum"
}

show "# 1. An undisturbed training"
train undisturbed
expected=$checksum

show "# 2. The same training, with a worker killed after epoch $kill_after_epoch"
train kill
$is_killed || fail "the kill has hit no worker"
[ "$resumed_step" -gt 0 ] || fail "the second run has not resumed from a snapshot"
[ "$checksum" = "$expected" ] || fail "the weights differ: $expected undisturbed, and $checksum after the kill"
show "# Both runs have ended with the same weights."
