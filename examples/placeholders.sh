#!/bin/bash
# Starts programs that expect their rank in an argument or in a variable of their own. ddlaunch's tests do not run
# these programs, so check the names against your version.
#
#   examples/placeholders.sh llm.c|mlx|xgboost|infinitrain [DDLAUNCH'S FLAGS...] PROGRAM [ARGUMENTS...]
#
# The single quotes keep the shell from expanding the placeholders.
# shellcheck disable=SC2016
set -eu
recipe=${1:-}

case $recipe in
llm.c)
    # This is for a build without MPI. The argument -ps needs an IPv4 address.
    exec ddlaunch "${@:2}" -pr '${ddlaunch.RANK}' -pn '${ddlaunch.WORLD_SIZE}' \
        -pg '${ddlaunch.LOCAL_WORLD_SIZE}' -ps '${ddlaunch.MASTER_ADDR}'
    ;;
mlx)
    # This is for MLX with NCCL. --worker-store=worker keeps MASTER_PORT free for MLX's own server.
    exec ddlaunch --worker-store=worker --virtual-local-rank \
        --env 'MLX_RANK=${ddlaunch.RANK}' --env 'MLX_WORLD_SIZE=${ddlaunch.WORLD_SIZE}' \
        --env 'NCCL_HOST_IP=${ddlaunch.MASTER_ADDR}' --env 'NCCL_PORT=${ddlaunch.MASTER_PORT}' "${@:2}"
    ;;
xgboost)
    # --worker-store=worker keeps MASTER_PORT free for XGBoost's tracker.
    exec ddlaunch --worker-store=worker \
        --env 'DMLC_TASK_ID=${ddlaunch.RANK}' --env 'DMLC_NUM_WORKER=${ddlaunch.WORLD_SIZE}' \
        --env 'DMLC_TRACKER_URI=${ddlaunch.MASTER_ADDR}' --env 'DMLC_TRACKER_PORT=${ddlaunch.MASTER_PORT}' "${@:2}"
    ;;
infinitrain)
    # Only the versions of InfiniTrain that do not read RANK need these variables.
    exec ddlaunch --env 'GLOBAL_PROC_RANK=${ddlaunch.RANK}' --env 'LOCAL_PROC_RANK=${ddlaunch.LOCAL_RANK}' \
        --env 'PROC_WORLD_SIZE=${ddlaunch.WORLD_SIZE}' --env 'NPROC_PER_NODE=${ddlaunch.LOCAL_WORLD_SIZE}' \
        --env 'NNODES=${ddlaunch.GROUP_WORLD_SIZE}' "${@:2}"
    ;;
*)
    echo "usage: $0 llm.c|mlx|xgboost|infinitrain [FLAGS...] PROGRAM [ARGUMENTS...]" >&2
    exit 2
    ;;
esac
