"""The variables that each platform of docs/reference/platforms.md gives to the host h0."""
import json
from typing import NamedTuple


class Platform(NamedTuple):
    variables: dict
    nodes: int = 2
    grace: int = 30  # seconds that workers get there after a signal


SLURM_JOB = {"SLURM_JOB_ID": "7", "SLURM_JOB_NUM_NODES": "2", "SLURM_JOB_NODELIST": "h[0-1]", "SLURMD_NODENAME": "h0",
             "SLURM_NODEID": "0", "SLURM_PROCID": "0"}
POD = {"KUBERNETES_SERVICE_HOST": "10.77.0.99"}
MASTER = {"MASTER_ADDR": "h0", "MASTER_PORT": "23456", "WORLD_SIZE": "2"}


def step(nodes, tasks):
    return {**SLURM_JOB, "SLURM_STEP_ID": "0", "SLURM_STEP_NUM_NODES": str(nodes), "SLURM_STEP_NUM_TASKS": str(tasks),
            "SLURM_STEP_NODELIST": "h[0-1]" if nodes == 2 else "h0"}


def kubeflow(rank):
    return {**POD, "PET_NNODES": "2", "PET_NODE_RANK": str(rank), "PET_NPROC_PER_NODE": "2",
            "PET_MASTER_ADDR": f"h{rank}", "PET_MASTER_PORT": "23456"}


PLATFORMS = {
    "Slurm, batch script": Platform(SLURM_JOB),
    "Slurm, step of one task": Platform(step(1, 1), nodes=1),
    "Slurm, step": Platform(step(2, 2)),
    "Slurm, step of two tasks on each node": Platform(step(2, 4)),
    "Open MPI": Platform({"OMPI_COMM_WORLD_SIZE": "2", "OMPI_COMM_WORLD_RANK": "0", "OMPI_COMM_WORLD_LOCAL_SIZE": "1"}),
    "MPICH": Platform({"PMI_SIZE": "4", "PMI_RANK": "1", "MPI_LOCALNRANKS": "1"}, nodes=4),
    "Kubeflow, first pod": Platform(kubeflow(0)),
    "Kubeflow, second pod": Platform(kubeflow(1)),
    "Kubernetes, pod": Platform(POD, nodes=1),
    "Volcano, plugin pytorch": Platform({**POD, **MASTER, "RANK": "0"}),
    "Volcano, plugin svc": Platform({**POD, "VC_WORKER_HOSTS": "h0,h1", "VC_TASK_INDEX": "0"}),
    "SageMaker": Platform({"SM_HOSTS": '["h0","h1"]', "SM_CURRENT_HOST": "h0"}, grace=110),
    "AWS Batch": Platform({"AWS_BATCH_JOB_ID": "7", "AWS_BATCH_JOB_NUM_NODES": "2", "AWS_BATCH_JOB_NODE_INDEX": "0",
                           "AWS_BATCH_JOB_MAIN_NODE_INDEX": "0"}),
    "Azure ML": Platform({"AZUREML_RUN_ID": "7", "NODE_COUNT": "2", "NODE_RANK": "0", **MASTER}),
    "Vertex AI": Platform({"CLUSTER_SPEC": json.dumps({"cluster": {"workerpool0": ["h0:2222"],
                                                                   "workerpool1": ["h1:2222"]},
                                                       "task": {"type": "workerpool0", "index": 0}})}),
    "SkyPilot": Platform({"SKYPILOT_NODE_IPS": "10.77.0.2\n10.77.0.1", "SKYPILOT_NODE_RANK": "1"}),
    "PBS": Platform({"PBS_JOBID": "7.server", "PBS_NODEFILE": "nodefile"}),
    "LSF": Platform({"LSB_JOBID": "7", "LSB_MCPU_HOSTS": "h0 1 h1 1"}),
    "Grid Engine": Platform({"JOB_ID": "7", "PE_HOSTFILE": "pe_hostfile"}, grace=55),
    "Flux": Platform({"FLUX_JOB_ID": "f7", "FLUX_JOB_NNODES": "2", "FLUX_JOB_SIZE": "2", "FLUX_TASK_RANK": "0"}),
}
