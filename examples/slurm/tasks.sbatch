#!/bin/bash
# A task for each GPU, as for plain srun: sbatch examples/slurm/tasks.sbatch ./train --its arguments
# Each worker has its task's rank, CPUs and GPUs. Set --ntasks-per-node to the number of GPUs on your nodes.
# The job takes whole nodes. To share them, replace --exclusive --mem=0 with, say, --cpus-per-task=8 --mem=128G.
#SBATCH --job-name=tasks
#SBATCH --nodes=3
#SBATCH --ntasks-per-node=2
#SBATCH --gpus-per-node=2
#SBATCH --exclusive --mem=0
#SBATCH --time=00:30:00

exec srun ddlaunch "$@"
