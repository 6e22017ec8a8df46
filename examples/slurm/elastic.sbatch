#!/bin/bash
# Two nodes work, the third is a spare: sbatch examples/slurm/elastic.sbatch ./train --its arguments
# The job goes on when a node dies: --no-kill keeps the allocation, --kill-on-bad-exit=0 the other tasks, and the spare
# takes the place of the dead. The first node must live, since it runs this script and srun. For a job that also
# shrinks, write --nnodes=MIN:MAX instead.
# The job takes whole nodes. To share them, replace --exclusive --mem=0 with, say, --cpus-per-task=16 --mem=128G.
#SBATCH --job-name=elastic
#SBATCH --nodes=3
#SBATCH --ntasks-per-node=1
#SBATCH --exclusive --mem=0
#SBATCH --no-kill
#SBATCH --time=00:30:00

# srun returns 137 for a lost node, however the job ended, and Slurm would call it failed: the launcher's answer counts.
result=elastic.$SLURM_JOB_ID.json
: >"$result"
srun --ntasks="$SLURM_JOB_NUM_NODES" --ntasks-per-node=1 --no-kill --kill-on-bad-exit=0 \
    ddlaunch --nnodes=2 --max-restarts=10 --free-node-loss --result-file="$result" \
    ${SLURM_GPUS_ON_NODE:+--nproc-per-node=gpu} "$@"
status=$?
answer=$(sed -n 's/^  "exit_code": \([0-9]*\),$/\1/p' "$result")
exit "${answer:-$status}"
