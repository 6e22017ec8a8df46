#!/bin/bash
# In a container: IMAGE=train.sif sbatch examples/slurm/container.sbatch ./train --its arguments
# The image needs the launcher, no Slurm, and no host name of its own: places come from SLURM_* variables, which
# Apptainer hands on. With another runtime see to it that it does, too, and that it shares the host's network.
# If node names do not resolve in the container and it has no scontrol, pass an address in --rdzv-endpoint.
# The job takes whole nodes. To share them, replace --exclusive --mem=0 with, say, --cpus-per-task=16 --mem=128G.
#SBATCH --job-name=container
#SBATCH --nodes=3
#SBATCH --ntasks-per-node=1
#SBATCH --exclusive --mem=0
#SBATCH --time=00:30:00

exec srun --ntasks="$SLURM_JOB_NUM_NODES" --ntasks-per-node=1 apptainer exec "$IMAGE" \
    ddlaunch ${SLURM_GPUS_ON_NODE:+--nproc-per-node=gpu} "$@"
