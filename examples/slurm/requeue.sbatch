#!/bin/bash
# Carries a training through time limits, preemption and lost nodes, and ends when the training does:
#
#   sbatch --nodes=4 --time=04:00:00 examples/slurm/requeue.sbatch ./train --its arguments
#
# Submit it from a directory that all nodes share. Flags for ddlaunch, such as --max-restarts=3, go before the program.
# `ddlaunch help requeue` says when the job is requeued. This script adds what that flag cannot set.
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

trap : TERM # This script has to outlive srun.
srun --ntasks="$SLURM_JOB_NUM_NODES" --ntasks-per-node=1 --kill-on-bad-exit=0 \
    ddlaunch --requeue --exit-code=class ${SLURM_GPUS_ON_NODE:+--nproc-per-node=gpu} "$@"
