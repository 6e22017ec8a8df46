#!/bin/bash
# A fixed number of nodes: sbatch examples/slurm/static.sbatch ./train --its arguments
# One launcher per node; it takes the nodes, their order and the endpoint from Slurm, and starts a worker for each GPU.
# --wait: if a launcher cannot even start on its node, the others end a minute later. --kill-on-bad-exit=1 would end them
# at once, but then often their 143 is the job's exit code, not the 2 of a wrong flag.
# The job takes whole nodes. To share them, replace --exclusive --mem=0 with, say, --cpus-per-task=16 --mem=128G.
#SBATCH --job-name=static
#SBATCH --nodes=3
#SBATCH --ntasks-per-node=1
#SBATCH --exclusive --mem=0
#SBATCH --time=00:30:00

exec srun --ntasks="$SLURM_JOB_NUM_NODES" --ntasks-per-node=1 --wait=60 \
    ddlaunch ${SLURM_GPUS_ON_NODE:+--nproc-per-node=gpu} "$@"
