"""A real Kubernetes (tests/interop/kubelab), and the Jobs of examples/kubernetes on it.

The image stands for the Dockerfile's. It has the launcher under test and a train.py. The machine's /usr, Python and
PyTorch are mounted into every container, so that the manifests need no change.
"""
import hashlib
import io
import json
import os
import re
import subprocess
import tarfile
from contextlib import suppress
from dataclasses import dataclass
from datetime import datetime
from pathlib import Path

from . import namespaces
from .environment import clean_environment
from .waiting import TIME_SCALE, wait_until

ROOT = Path(__file__).resolve().parents[3]
EXAMPLES = ROOT / "examples" / "kubernetes"
KUBELAB = ROOT / "tests" / "interop" / "kubelab"
TOOLS = Path(os.environ.get("KUBELAB_TOOLS") or ROOT / ".venvs" / "kubernetes")
IMAGE = "docker.io/library/ddlaunch-train:1"
PATIENCE = 180  # seconds for any one thing to happen
LABEL = "batch.kubernetes.io/"
WORKER_LINE = re.compile(r"(\S+) round (\d+) at (\S+) rank (\d+)/(\d+): (.*)")


def why_no_tools():
    return "" if (TOOLS / "packages").exists() else f"no {TOOLS} (set KUBELAB_TOOLS, or run tests/run --full)"


def why_no_kubernetes():
    if not Path("/sys/fs/cgroup/memory/memory.limit_in_bytes").exists():
        return "the Kubernetes of the tests needs cgroups version 1"
    return namespaces.why_not() or why_no_tools()


def archive(files, links=None):
    """A tar file of {name: content} and {name: target}."""
    buffer = io.BytesIO()
    with tarfile.open(fileobj=buffer, mode="w") as tar:
        for name, content in files.items():
            entry = tarfile.TarInfo(name)
            entry.size, entry.mode = len(content), 0o755
            tar.addfile(entry, io.BytesIO(content))
        for name, target in (links or {}).items():
            entry = tarfile.TarInfo(name)
            entry.type, entry.linkname = tarfile.SYMTYPE, target
            tar.addfile(entry)
    return buffer.getvalue()


def image(name, layer, **config):
    """What `docker save` would write for an image of one layer."""
    description = {"architecture": {"x86_64": "amd64", "aarch64": "arm64"}[os.uname().machine], "os": "linux",
                   "config": config,
                   "rootfs": {"type": "layers", "diff_ids": [f"sha256:{hashlib.sha256(layer).hexdigest()}"]}}
    manifest = [{"Config": "config.json", "RepoTags": [name], "Layers": ["layer.tar"]}]
    return archive({"manifest.json": json.dumps(manifest).encode(), "config.json": json.dumps(description).encode(),
                    "layer.tar": layer})


class Kubernetes:
    """The lab ends and cleans up when its input closes, which also happens if this process is killed."""

    def __init__(self, folder, ddlaunch, python, dns_seconds):
        self.folder = folder / "lab"
        self._log = folder / "kubelab.log"
        self._ddlaunch = Path(ddlaunch)
        self._environment = clean_environment(KUBELAB_TOOLS=str(TOOLS), KUBELAB_DNS_SECONDS=str(dns_seconds))
        code = "import site, sys; print(sys.base_prefix, site.getsitepackages()[0], sep='\\n')"
        prefix, packages = namespaces.run_checked(python, "-c", code).splitlines()
        self._python = Path(packages).parent.name
        mounts = ["/usr:/usr", f"{prefix}:/opt/python", f"{packages}:/opt/venv/lib/{self._python}/site-packages"]
        # It is no child of ours: CTest kills a test with all its descendants. Its output ends when it has cleaned up.
        with open(self._log, "wb") as log:
            self._lab = subprocess.Popen(["setsid", "--fork", KUBELAB, "run", self.folder, *mounts], stderr=log,
                                         stdin=subprocess.PIPE, stdout=subprocess.PIPE, env=self._environment)
        os.set_blocking(self._lab.stdout.fileno(), False)

    def _has_ended(self):
        return self._lab.stdout.read() == b""

    def wait_until_ready(self):
        wait_until(lambda: (self.folder / "ready").exists() or (self.folder / "failed").exists() or self._has_ended(),
                   self._describe, 2 * PATIENCE, every=0.2)
        assert (self.folder / "ready").exists(), self._describe()
        layer = archive({"sleep": next(TOOLS.glob("debian/**/bin/busybox")).read_bytes()})
        self._import(image("lab.test/pause:1", layer, Cmd=["/sleep", "86400"]))

    def _describe(self):
        logs = [self._log, *self.folder.glob("log/*")]
        return "\n".join(f"--- {log.name}\n{log.read_text(errors='replace')[-1500:]}" for log in logs)

    def close(self):
        self._lab.stdin.close()
        self._lab.wait()
        wait_until(self._has_ended, "the lab has cleaned up", PATIENCE, every=0.1)
        self._lab.stdout.close()
        assert not self.folder.exists(), self._describe()

    def run(self, *command, stdin=b""):
        done = subprocess.run([KUBELAB, "in", self.folder, *command], input=stdin, capture_output=True, check=False,
                              env=self._environment, timeout=PATIENCE * TIME_SCALE)
        assert done.returncode == 0, f"{' '.join(command)}: {done.stderr.decode()}"
        return done.stdout.decode()

    def _import(self, saved):
        self.run("ctr", "-n", "k8s.io", "images", "import", "-", stdin=saved)

    def build_image(self, script):
        """Pods that start from now on have this script as their train.py."""
        files = {"app/train.py": script.read_bytes(), "opt/venv/bin/ddlaunch": self._ddlaunch.read_bytes(),
                 "opt/venv/pyvenv.cfg": b"home = /opt/python/bin\n"}
        links = {name: f"usr/{name}" for name in ("bin", "lib", "lib64")}
        links |= {f"opt/venv/bin/{name}": f"/opt/python/bin/{self._python}" for name in ("python", "python3")}
        self._import(image(IMAGE, archive(files, links), WorkingDir="/app", User="1000:1000",
                           Env=["PATH=/opt/venv/bin:/usr/bin", "LD_LIBRARY_PATH=/opt/python/lib"]))


@dataclass
class World:
    """The workers of one round, as their log lines show them."""
    generation: int
    size: int
    lines: list  # of (time, rank, text), oldest first

    def said(self, beginning):
        """{rank: the rest of its last line that begins so}"""
        return {rank: text.removeprefix(beginning) for _, rank, text in self.lines if text.startswith(beginning)}

    @property
    def trains(self):
        return len(self.said("step ")) == self.size


class ExampleJob:
    """examples/kubernetes/NAME.yaml in a namespace of its own. `volume` is the folder behind its claim."""

    def __init__(self, lab, name, namespace):
        self.lab = lab
        self.name = name
        self.namespace = namespace
        self.volume = lab.folder / "volumes" / namespace
        self._logs = lab.folder / "kept-logs" / namespace
        self.volume.mkdir(parents=True)
        self.volume.chmod(0o777)
        self._logs.mkdir(parents=True)
        self._create("Namespace", {"name": namespace, "labels": {"pod-security.kubernetes.io/enforce": "restricted"}})
        self._create("PersistentVolume", {"name": namespace}, spec={
            "capacity": {"storage": "1Gi"}, "accessModes": ["ReadWriteMany"], "hostPath": {"path": str(self.volume)},
            "claimRef": {"namespace": namespace, "name": name}})

    def kubectl(self, *arguments, stdin=b""):
        return self.lab.run("kubectl", "--namespace", self.namespace, *arguments, stdin=stdin)

    def _create(self, kind, metadata, **fields):
        self.kubectl("create", "-f", "-",
                     stdin=json.dumps({"apiVersion": "v1", "kind": kind, "metadata": metadata, **fields}).encode())

    def apply(self, has_token=True):
        manifest = (EXAMPLES / f"{self.name}.yaml").read_bytes()
        manifest = manifest if has_token else manifest.replace(b"name: DDLAUNCH_TOKEN", b"name: UNUSED")
        self._wait(lambda: self.kubectl("get", "serviceaccounts", "-o", "name"), "the namespace is usable", every=0.5)
        return self.kubectl("apply", "-f", "-", stdin=manifest)

    def delete(self):
        self.kubectl("delete", "jobs", "--all", "--wait=false")

    def status(self):
        return json.loads(self.kubectl("get", "job", self.name, "-o", "json"))["status"]

    def pods(self, *selection):
        return json.loads(self.kubectl("get", "pods", "-o", "json", *selection))["items"]

    def pod(self, index):
        """The running pod with this index. The API server can hear of it later than its logs show it."""
        selection = (f"--selector={LABEL}job-completion-index={index}", "--field-selector=status.phase=Running")

        def running():
            return [pod for pod in self.pods(*selection) if "deletionTimestamp" not in pod["metadata"]]

        return self._wait(lambda: (found := running()) and len(found) == 1 and found[0], f"pod {index} runs", every=1)

    def wait_for_output(self, text, index, *command):
        """Repeats `kubectl exec` until the command prints the text: on a busy machine, nodes can miss a question."""
        name, outputs = self.pod(index)["metadata"]["name"], []

        def prints():
            outputs.append(self.kubectl("exec", name, "--", "sh", "-c", '"$@" 2>&1 || true', "sh", *command))
            return text in outputs[-1]

        self._wait(prints, lambda: f"{text!r} in {outputs[-1]}", every=1)

    def _pod_to_lose(self, index):
        """The Job controller doubles its delay for each failure of an index, and keeps the count in this annotation."""
        pod = self.pod(index)
        count = f"{LABEL}job-index-ignored-failure-count"
        if count in pod["metadata"]["annotations"]:
            self.kubectl("annotate", "pod", pod["metadata"]["name"], f"{count}-")
        return pod

    def evict(self, index):
        name = self._pod_to_lose(index)["metadata"]["name"]
        eviction = {"apiVersion": "policy/v1", "kind": "Eviction", "metadata": {"name": name}}
        self.kubectl("create", "--raw", f"/api/v1/namespaces/{self.namespace}/pods/{name}/eviction", "-f", "-",
                     stdin=json.dumps(eviction).encode())

    def kill(self, index):
        container = self._pod_to_lose(index)["status"]["containerStatuses"][0]["containerID"]
        self.lab.run("ctr", "-n", "k8s.io", "task", "kill", "-s", "KILL", container.removeprefix("containerd://"))

    def logs(self):
        """{pod: lines} of all pods so far. The kubelet removes the log of a deleted pod, so each gets a second name."""
        for log in self.lab.folder.glob(f"pods/{self.namespace}_*/node/0.log"):
            with suppress(FileExistsError, FileNotFoundError):
                os.link(log, self._logs / log.parts[-3].split("_")[1])
        return {log.name: log.read_text(errors="replace").split("\n")[:-1] for log in sorted(self._logs.iterdir())}

    def worlds(self):
        """In the order of their first lines. Two jobs may count the same round, but they have different stores."""
        lines = sorted(found.groups() for log in self.logs().values() for line in log
                       if (found := WORKER_LINE.fullmatch(line.split(" ", 3)[-1])))
        worlds = {}
        for time, generation, store, rank, size, text in lines:
            world = worlds.setdefault((generation, store), World(int(generation), int(size), []))
            world.lines.append((datetime.fromisoformat(time), int(rank), text))
        return list(worlds.values())

    def _wait(self, condition, what, every):
        return wait_until(condition, what, PATIENCE, every)

    def wait_for_world(self, size, after=None):
        """Returns the newest world once it trains with this size and began after the given one."""
        def newest():
            world = (self.worlds() or [None])[-1]
            is_new = world and (after is None or world.lines[0][0] > after.lines[-1][0])
            return is_new and world.size == size and world.trains and world

        return self._wait(newest, f"a new world of {size} trains", every=0.3)

    def wait_for_end(self, seconds=PATIENCE):
        """Returns the Job's last condition."""
        def ended():
            self.logs()
            return [one for one in self.status().get("conditions", []) if one["type"] in ("Complete", "Failed")]

        return wait_until(ended, "the Job ends", seconds, every=2)[0]

    def describe(self):
        """For the report of a failed test."""
        logs = [f"--- {pod}\n" + "\n".join([line for line in lines if ": step " not in line][-25:])
                for pod, lines in self.logs().items()]
        return "\n".join([self.kubectl("describe", "jobs"), self.kubectl("get", "pods", "-o", "wide"), *logs])
