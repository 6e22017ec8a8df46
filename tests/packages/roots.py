"""Clean Debian systems in folders, entered by chroot. Their mounts exist only for the command that runs in them."""
import os
import platform
import shutil
import ssl
import subprocess
from pathlib import Path

from harness.process import die_with_parent

REPOSITORY = Path(__file__).resolve().parents[2]
AUTHORITIES = "/etc/authorities-of-the-host.pem"
FOR_PACKAGE_CLIENTS = ("http_proxy", "https_proxy", "no_proxy", "PIP_INDEX_URL", "PIP_DEFAULT_TIMEOUT",
                       "DDLAUNCH_CONDA_CHANNEL", "CMAKE_BUILD_PARALLEL_LEVEL")
ENTER = 'for m in proc sys dev; do mkdir -p "$0/$m" && mount --rbind /$m "$0/$m" || exit; done; exec chroot "$0" "$@"'


def checked(*command, **options):
    done = subprocess.run([str(word) for word in command], stdin=subprocess.DEVNULL, stdout=subprocess.PIPE,
                          stderr=subprocess.STDOUT, text=True, preexec_fn=die_with_parent, **options)
    assert done.returncode == 0, f"exit status {done.returncode} of {command[-1]}\n{done.stdout[-8000:]}"
    return done.stdout


def suite_and_mirror():
    suite = platform.freedesktop_os_release()["VERSION_CODENAME"]
    mirrors = checked("apt-get", "indextargets", "--no-release-info", "--format", "$(REPO_URI)", f"Release: {suite}",
                      "Component: main", "Created-By: Packages").split()
    assert mirrors, f"apt's sources name no mirror for {suite}"
    return suite, mirrors[0]


class Root:
    def __init__(self, path):
        self.path = Path(path)
        self.clone = self.path / "root/ddlaunch"

    @classmethod
    def bootstrap(cls, path):
        """Debian's smallest system and sudo. Its package clients are set up as this machine's."""
        suite, mirror = suite_and_mirror()
        checked("unshare", "--mount", "debootstrap", "--variant=minbase", "--include=sudo", suite, path, mirror)
        root = cls(path)
        shutil.copy(ssl.get_default_verify_paths().cafile, root / AUTHORITIES)
        if os.path.exists("/etc/pip.conf"):
            shutil.copy("/etc/pip.conf", root / "etc")
        settings = checked("apt-config", "dump", "Acquire::http", "Acquire::https", "Acquire::Check-Valid-Until",
                           "Acquire::Check-Date")
        (root / "etc/apt/apt.conf.d/99tests").write_text(
            f'{settings}Acquire::https::CaInfo "{AUTHORITIES}";\nAcquire::Retries "3";\nAPT::Get::Assume-Yes "true";\n')
        (root / "etc/hosts").write_text(f"127.0.0.1 localhost {platform.node()}\n")
        root.clone.mkdir()
        root.shell("apt-get clean; apt-get update")
        return root

    def __truediv__(self, inner):
        return self.path / inner.lstrip("/")

    def copy(self, path):
        checked("cp", "--archive", self.path, path)
        return Root(path)

    def take_sources(self):
        """The work tree as it is now, as a repository of one commit."""
        shutil.rmtree(self.clone)
        for name in checked("git", "-c", f"safe.directory={REPOSITORY}", "ls-files", "--cached", "--others",
                            "--exclude-standard", cwd=REPOSITORY).splitlines():
            if (REPOSITORY / name).is_file():
                (self.clone / name).parent.mkdir(parents=True, exist_ok=True)
                shutil.copy(REPOSITORY / name, self.clone / name)
        checked("sh", "-c", "git init && git add . && git -c user.name=t -c user.email=t@invalid commit -m sources",
                cwd=self.clone)

    def program(self, *command):
        return ["unshare", "--mount", "sh", "-c", ENTER, self.path, *command]

    def script(self, text):
        """The command that runs `text` in the clone's folder, with none of this machine's PATH."""
        passed = [f"{name}={os.environ[name]}" for name in FOR_PACKAGE_CLIENTS if name in os.environ]
        return self.program("env", "-i", "HOME=/root", "PATH=/usr/local/bin:/usr/sbin:/usr/bin", *passed,
                            f"SSL_CERT_FILE={AUTHORITIES}", f"PIP_CERT={AUTHORITIES}", "DEBIAN_FRONTEND=noninteractive",
                            "bash", "-ec", "cd ~/ddlaunch\n" + text)

    def shell(self, text):
        return checked(*self.script(text), timeout=2400)

    def files(self, folder):
        return set(self.shell(f"find {folder}").splitlines())
