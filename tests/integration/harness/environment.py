"""The environment of programs under test: the caller's, without what would change the outcome."""
import atexit
import os
import shutil
import tempfile
import uuid

# Variables that would change what is tested when the caller's shell has them.
FOREIGN = ("PET_", "DDL_", "DDLAUNCH_", "TORCHELASTIC_", "SLURM_", "OMPI_", "PMI", "OMP_NUM", "GLOO_", "MASTER_",
           "RANK", "WORLD_SIZE", "LOCAL_RANK", "LOCAL_WORLD_SIZE", "GROUP_RANK", "TORCH_",
           "KUBERNETES_", "PBS_", "LSB_", "SGE_", "PE_HOSTFILE", "FLUX_", "PALS_", "SM_", "TRAINING_JOB_", "AWS_BATCH_",
           "AZUREML_", "CLUSTER_SPEC", "SKYPILOT_")

# Each clean environment has its own folder for the records of ended jobs. Other launches keep none.
RECORDS = f"{tempfile.gettempdir()}/test-records-{uuid.uuid4().hex}"
atexit.register(shutil.rmtree, RECORDS, ignore_errors=True)
os.environ["XDG_STATE_HOME"] = "/dev/null"

# All programs of one test file share a folder for the token, as on a shared home. None uses the caller's own.
os.environ["XDG_CONFIG_HOME"] = tempfile.mkdtemp(prefix="test-config-")
atexit.register(shutil.rmtree, os.environ["XDG_CONFIG_HOME"], ignore_errors=True)

# With these variables, an agent has no token in common with any other, as on a fresh machine or in a pod.
NO_HOME = {"XDG_CONFIG_HOME": "/dev/null/config"}


def clean_environment(**more):
    kept = {name: value for name, value in os.environ.items() if not name.startswith(FOREIGN)}
    kept["XDG_STATE_HOME"] = f"{RECORDS}/{uuid.uuid4().hex}"
    return {**kept, **more}
