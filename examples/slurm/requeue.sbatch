#!/bin/bash
# Carries a training through time limits, preemption and lost nodes, and ends when the training does:
#
#   sbatch --nodes=4 --time=04:00:00 examples/slurm/requeue.sbatch ./train --its arguments
#
# Two minutes before the limit, Slurm sends SIGTERM. The workers take their last snapshot or checkpoint, and this script
# requeues the job. It does not if the program has failed, or after `scancel` or `ddlaunch stop`.
# Submit it from a directory that all nodes share. Flags for ddlaunch, such as --max-restarts=3, go before the program.
#SBATCH --job-name=requeue
#SBATCH --nodes=3
#SBATCH --ntasks-per-node=1
#SBATCH --time=00:30:00
#SBATCH --signal=TERM@120
#SBATCH --requeue
#SBATCH --no-kill
#SBATCH --open-mode=append

max_faults=10 # requeues after a fault, such as a lost node, with no planned stop between them

# One task of an array has the job id of the whole array, so that id would requeue all tasks.
job=${SLURM_ARRAY_JOB_ID:-$SLURM_JOB_ID}${SLURM_ARRAY_TASK_ID:+_$SLURM_ARRAY_TASK_ID}
result=$PWD/ddlaunch-$job.json
first_run_file=$PWD/ddlaunch-$job.requeues # holds the number of the run that followed the last planned stop
run=${SLURM_RESTART_COUNT:-0}

end() {
    echo "requeue.sbatch: job $job ends with $status: $1" >&2
    rm -f "$first_run_file"
    exit "$status"
}

requeue() {
    scontrol requeue "$job" || end "Slurm has refused to requeue it"
    exit "$status"
}

# Slurm counts every requeue, also its own after this script has died with its node.
first_run=$(cat "$first_run_file" 2>/dev/null)
faults=$((run - ${first_run:-0}))

trap : TERM # this script has to outlive srun
: >"$result"
srun --ntasks-per-node=1 --no-kill --kill-on-bad-exit=0 ddlaunch --exit-code=class --result-file="$result" "$@"
status=$?

# srun returns 137 for a lost node, even if a spare has taken its place and the training has finished.
if ((status == 0)) || grep -q '^  "exit_code": 0,' "$result"; then
    rm -f "$first_run_file"
    exit 0
fi
if grep -q '^  "stopped_by": "command"' "$result"; then
    end "it was stopped with \`ddlaunch stop\`"
fi
if grep -q '^  "stopped_by": "signal"' "$result"; then
    echo $((run + 1)) >"$first_run_file"
    faults=0
elif ((status != 65 && status < 128)); then
    end "another try would fail in the same way"
fi
if ((faults >= max_faults)); then
    end "giving up, because it has been requeued after $faults faults in a row"
fi

# Slurm would also requeue a job that a person has cancelled.
case $(scontrol --oneliner show job "$job") in
*" JobState=RUNNING "* | *" Reason=TimeLimit "*) requeue ;;
*" Restarts=$((run + 1)) "*) exit "$status" ;; # Slurm has requeued it already
*" PreemptTime="[0-9]*) requeue ;;
*) end "it was cancelled, or Slurm does not answer" ;;
esac
