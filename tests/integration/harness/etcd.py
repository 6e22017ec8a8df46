"""A real etcd of three members on loopback (package etcd-server), with or without TLS."""
import base64
import contextlib
import json
import os
import signal
import ssl
import subprocess
import sys
import urllib.request

from .ports import reserved_port
from .process import die_with_parent
from .waiting import TIME_SCALE, wait_until

HEARTBEAT, ELECTION = 50, round(250 * TIME_SCALE)  # of etcd itself, in milliseconds
TTL = round(2 * TIME_SCALE)  # seconds: a lease for tests that let it run out. etcd grants none below 2
LONG_TTL = 30 * TTL          # for the others
EXPIRY_CHECK = 0.5           # seconds between etcd's checks for expired leases: runLoop in its lessor.go

WATCH = """
import sys, time, urllib.request
for line in urllib.request.urlopen(sys.argv[1], sys.argv[2].encode()):
    if b'"created":true' in line:
        print("watching", file=sys.stderr, flush=True)
    if b'"type":"DELETE"' in line:
        print(time.clock_gettime_ns(time.CLOCK_BOOTTIME))
        break
"""


def encoded(text):
    return base64.b64encode(text.encode()).decode()


class Certificates:
    """An authority and one certificate for both sides, made by openssl."""

    def __init__(self, folder):
        self.authority, self.certificate, self.key = (folder / name for name in ("ca.pem", "node.pem", "node.key"))
        authority_key, request, names = (folder / name for name in ("ca.key", "node.csr", "names"))
        names.write_text("subjectAltName=IP:127.0.0.1,DNS:localhost\nextendedKeyUsage=serverAuth,clientAuth\n")
        new = ["req", "-newkey", "ec", "-pkeyopt", "ec_paramgen_curve:P-256", "-nodes"]
        self._openssl(*new, "-x509", "-days", "2", "-subj", "/CN=authority", "-keyout", authority_key, "-out",
                      self.authority)
        self._openssl(*new, "-subj", "/CN=node", "-keyout", self.key, "-out", request)
        self._openssl("x509", "-req", "-days", "2", "-in", request, "-CA", self.authority, "-CAkey", authority_key,
                      "-CAcreateserial", "-extfile", names, "-out", self.certificate)

    @staticmethod
    def _openssl(*arguments):
        subprocess.run(["openssl", *[str(a) for a in arguments]], check=True, capture_output=True, timeout=60)

    def context(self):
        context = ssl.create_default_context(cafile=self.authority)
        context.load_cert_chain(self.certificate, self.key)
        return context


class Etcd:
    """Started at once; ready when all members know a leader. With `hosts` (three of a Cluster), one member on each."""

    def __init__(self, folder, environment, certificates=None, hosts=None):
        self.certificates = certificates
        self.hosts = hosts
        self.scheme = "https" if certificates else "http"
        self._ports = contextlib.ExitStack()
        ports = [2379] * 3 + [2380] * 3 if hosts else [self._ports.enter_context(reserved_port()) for _ in range(6)]
        addresses = [host.ipv4 for host in hosts] if hosts else ["127.0.0.1"] * 3
        self.clients = [f"{address}:{port}" for address, port in zip(addresses, ports[:3])]
        self.members = []
        peers = [f"http://{address}:{port}" for address, port in zip(addresses, ports[3:])]
        cluster = ",".join(f"m{i}={peer}" for i, peer in enumerate(peers))
        for i, peer in enumerate(peers):
            client = f"{self.scheme}://{self.clients[i]}"
            command = ["etcd", "--name", f"m{i}", "--data-dir", folder / f"m{i}", "--listen-client-urls", client,
                       "--advertise-client-urls", client, "--listen-peer-urls", peer,
                       "--initial-advertise-peer-urls", peer, "--initial-cluster", cluster,
                       "--heartbeat-interval", HEARTBEAT, "--election-timeout", ELECTION,
                       "--unsafe-no-fsync", "--bcrypt-cost", 4]  # either takes seconds on a busy machine
            if certificates:
                command += ["--cert-file", certificates.certificate, "--key-file", certificates.key,
                            "--trusted-ca-file", certificates.authority, "--client-cert-auth"]
            command = [str(word) for word in command]
            if hosts:
                command = hosts[i].holder.inside(*command)
            with open(folder / f"m{i}.log", "wb") as log:
                self.members.append(subprocess.Popen(command, stdin=subprocess.DEVNULL, stdout=log,
                                                     stderr=log, env=environment, preexec_fn=die_with_parent))
        wait_until(lambda: all(self._is_healthy(i) for i in range(3)), "etcd has a leader", 30)

    def _is_healthy(self, member):
        try:
            return json.loads(self._ask(member, "/health"))["health"] == "true"
        except OSError:
            return False

    def _ask(self, member, path, body=None):
        context = self.certificates.context() if self.certificates else None
        url = f"{self.scheme}://{self.clients[member]}{path}"
        if self.hosts:
            return self._ask_inside(member, url, body)
        with urllib.request.urlopen(urllib.request.Request(url, body), timeout=5 * TIME_SCALE,
                                    context=context) as reply:
            return reply.read()

    def _ask_inside(self, member, url, body):
        code = ("import sys, urllib.request as r; body = sys.stdin.buffer.read() or None; "
                f"sys.stdout.buffer.write(r.urlopen(r.Request(sys.argv[1], body), timeout={5 * TIME_SCALE}).read())")
        asked = subprocess.run(self.hosts[member].holder.inside(sys.executable, "-c", code, url), input=body or b"",
                               capture_output=True, check=False)
        if asked.returncode != 0:
            raise OSError(asked.stderr.decode())
        return asked.stdout

    def post(self, path, member=0, **body):
        return json.loads(self._ask(member, path, json.dumps(body).encode()))

    def _read(self, path, **body):
        """etcd refuses to read while it elects a leader of its own."""
        errors = []

        def answer():
            try:
                return self.post(path, **body)
            except OSError as error:
                errors.append(error)
                return None

        return wait_until(answer, lambda: f"etcd answers {path}: {errors[-1]}", every=0.1)

    def servers(self, first=0):
        """What agents are told; each may begin with another member."""
        return ",".join(self.clients[(first + i) % 3] for i in range(3))

    def keys(self, prefix):
        """{key: value} of all that begins with the prefix."""
        end = prefix[:-1] + chr(ord(prefix[-1]) + 1)
        found = self._read("/v3/kv/range", key=encoded(prefix), range_end=encoded(end))
        return {base64.b64decode(pair["key"]).decode(): base64.b64decode(pair.get("value", "")).decode()
                for pair in found.get("kvs", [])}

    def delete(self, key):
        self.post("/v3/kv/deleterange", key=encoded(key))

    def watch_deletion(self, key):
        """A process on the first member's host that prints when the key is deleted (CLOCK_BOOTTIME, ns) and exits."""
        request = json.dumps({"create_request": {"key": encoded(key)}})
        watch = self.hosts[0].run([sys.executable, "-c", WATCH, f"http://{self.clients[0]}/v3/watch", request])
        watch.wait_for_text("watching")
        return watch

    def leading_member(self):
        def leaders():
            status = [self.post("/v3/maintenance/status", member=i) for i in range(3)]
            return [i for i, one in enumerate(status) if one["header"]["member_id"] == status[0].get("leader")]

        return wait_until(leaders, "etcd has a leader", every=0.1)[0]

    def enable_users(self, password):
        self.post("/v3/auth/user/add", name="root", password=password)
        self.post("/v3/auth/user/grant", user="root", role="root")
        self.post("/v3/auth/enable")

    def signal(self, number):
        for member in self.members:
            os.kill(member.pid, number)

    def kill(self, member):
        self.members[member].send_signal(signal.SIGKILL)

    def close(self):
        for member in self.members:
            member.kill()
            member.wait()
        self._ports.close()
