#!/bin/bash
# Nodes of two kinds in one job: sbatch examples/slurm/heterogeneous.sbatch ./train --its arguments
# One step over both components is one list of nodes for the launcher; each node starts a worker for each of its GPUs.
# The job takes whole nodes. To share them, replace --exclusive --mem=0 with, say, --cpus-per-task=16 --mem=128G.
#SBATCH --job-name=heterogeneous
#SBATCH --nodes=1
#SBATCH --ntasks-per-node=1
#SBATCH --exclusive --mem=0
#SBATCH --gpus-per-node=3
#SBATCH --time=00:30:00
#SBATCH hetjob
#SBATCH --nodes=2
#SBATCH --ntasks-per-node=1
#SBATCH --exclusive --mem=0
#SBATCH --gpus-per-node=1

exec srun --het-group=0,1 --ntasks-per-node=1 ddlaunch --nproc-per-node=gpu "$@"
