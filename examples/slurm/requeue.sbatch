#!/bin/bash
# Carries a training through time limits, preemption and lost nodes, and ends when the training does:
#
#   sbatch --nodes=4 --time=04:00:00 examples/slurm/requeue.sbatch ./train --its arguments
#
# Submit it from a directory that all nodes share. Flags for ddlaunch, such as --max-restarts=3, go before the program.
# The program needs snapshots or checkpoints, but no signal handler. One that never saves is requeued at every time
# limit until you cancel it.
#
# - At a planned stop, the workers take their last snapshot, and the script requeues the job as often as it takes. No
#   step is lost, unless the program's own signal handler exits without saving. Planned stops are the SIGTERM two
#   minutes before the time limit, preemption, `scontrol requeue`, `scancel --signal=TERM`, and a `ddlaunch drain` that
#   leaves too few nodes. Before Slurm 23.02, pass --shutdown-timeout=110 to use those two minutes.
# - If a node is lost or an agent is killed, the job is requeued and goes on from the last snapshot on disk. The script
#   gives up after ten such requeues with no planned stop between them.
# - If snapshots fail to reach the disk in three runs in a row, as when it is full, the script gives up.
# - If the program fails and --max-restarts is used up, the script ends with 67.
# - After `scancel` or `ddlaunch stop`, the workers take their last snapshot and the script ends. Submit it again to
#   go on.
#
# If the script ends early, its last line says why. It leaves the job's result in ddlaunch-JOBID.json.
# In a job array, the program can read its task from SLURM_ARRAY_TASK_ID.
# Do not add --no-kill: if the node of this script died, Slurm would leave the job running without it.
# The job takes whole nodes. To share them, replace --exclusive --mem=0 with, say, --cpus-per-task=16 --mem=128G.
#SBATCH --job-name=requeue
#SBATCH --nodes=3
#SBATCH --ntasks-per-node=1
#SBATCH --exclusive --mem=0
#SBATCH --time=00:30:00
#SBATCH --signal=TERM@120
#SBATCH --requeue
#SBATCH --open-mode=append

max_faults=10 # requeues after a fault, such as a lost node, with no planned stop between them
max_unsaved=3 # runs in a row whose snapshots do not reach the disk

# One task of an array has the job id of the whole array, so that id would requeue all tasks.
job=${SLURM_ARRAY_JOB_ID:-$SLURM_JOB_ID}${SLURM_ARRAY_TASK_ID:+_$SLURM_ARRAY_TASK_ID}
result=$PWD/ddlaunch-$job.json
first_run_file=$PWD/ddlaunch-$job.requeues # holds the number of the run that followed the last planned stop
saved_file=$PWD/ddlaunch-$job.saved # holds the counts of check_snapshots, and the last step on disk
run=${SLURM_RESTART_COUNT:-0}

end() {
    echo "requeue.sbatch: job $job ends with $status: $1" >&2
    rm -f "$first_run_file" "$saved_file"
    exit "$status"
}

check_faults() {
    ((faults <= max_faults)) || end "giving up after $faults faults in a row"
}

# Slurm's controller may be too busy to answer.
scontrol_patiently() {
    scontrol "$@" || { sleep 10 && scontrol "$@"; } || { sleep 30 && scontrol "$@"; }
}

requeue() {
    check_snapshots $((run + 1))
    check_faults
    scontrol_patiently requeue "$job" || end "Slurm has refused to requeue it"
    exit "$status"
}

# Prints the value of a key at the result file's top level.
result_key() {
    sed -nE "s/^  \"$1\": \"?([a-z0-9]+).*/\1/p" "$result"
}

# Prints why the last run's work did not reach the disk, or nothing if there is no sign of that.
why_unsaved() {
    if [[ ! -s $result ]]; then
        echo 2>/dev/null >"$result" || echo "not even $result can be written"
    elif grep -q '^  "last_write_error": "' "$result"; then
        sed -nE 's/^  "last_write_error": "(.*)",?$/\1/p' "$result"
    elif grep -q '^  "snapshot_directory": "' "$result" && [[ $(result_key stopped_by) == signal ]]; then
        [[ $(result_key last_step) -gt $(result_key disk_step) ]] && echo "the job was ended before it had written one"
    fi
}

# Counts the runs in a row that saved nothing. $1 is the number of runs so far, and each is judged once.
check_snapshots() {
    local judged=0 unsaved=0 saved_step=none step reason
    [[ -s $saved_file ]] && read -r judged unsaved saved_step <"$saved_file"
    reason=$(why_unsaved)
    step=$(result_key disk_step)
    if [[ $step == [0-9]* && $step != "$saved_step" ]]; then
        unsaved=0 saved_step=$step
    elif [[ $reason ]] && (($1 > judged)); then
        unsaved=$((unsaved + 1))
    fi
    # A write in place also works on a disk that has filled up since. If no count can be kept, all runs count.
    echo "$1 $unsaved $saved_step" 1<>"$saved_file" || unsaved=$1
    [[ -z $reason ]] || ((unsaved < max_unsaved)) || end "giving up after $unsaved runs without a new snapshot: $reason"
}

# Slurm itself requeues a job that is preempted or has lost a node, so the limits are also checked before each run.
first_run=$(cat "$first_run_file" 2>/dev/null)
faults=$((run - ${first_run:-0}))
status=65
check_snapshots "$run"
check_faults

trap : TERM # this script has to outlive srun
: >"$result"
srun --ntasks="$SLURM_JOB_NUM_NODES" --ntasks-per-node=1 --kill-on-bad-exit=0 \
    ddlaunch --exit-code=class --result-file="$result" "$@"
status=$?

# srun returns 137 for a killed agent, even if a spare has taken its place, so the result file knows better.
[[ $(result_key exit_code) == 0 ]] && status=0
[[ $(result_key exit_code) == 67 || $(result_key origin) == worker ]] && status=67

if ((status == 0)); then
    rm -f "$first_run_file" "$saved_file"
    exit 0
elif [[ $(result_key stopped_by) == command ]]; then
    end "it was stopped with \`ddlaunch stop\`"
elif [[ $(result_key stopped_by) == signal ]]; then
    echo $((run + 1)) >"$first_run_file"
    faults=0
elif ((status == 2 || status == 67)); then
    end "another try would fail in the same way"
else
    faults=$((faults + 1))
fi

# Slurm would also requeue a job that a person has cancelled.
case $(scontrol_patiently --oneliner show job "$job") in
*" JobState=RUNNING "* | *" Reason=TimeLimit "*) requeue ;;
*" Restarts=$((run + 1)) "*) exit "$status" ;; # Slurm has requeued it already
*" PreemptTime="[0-9]*) requeue ;;
"") end "Slurm does not answer" ;;
*) end "it was cancelled" ;;
esac
