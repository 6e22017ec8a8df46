"""Seeds for the fuzz targets, from the recorded conversations: make_corpus.py VECTORS FOLDER."""
import json
import struct
import sys
from pathlib import Path

HELLO = "00cef7853c"
SHAPES = {"byte": 0, "integer": 1, "nonce": 2, "blob": 3, "blobs": 4, "popped": 5, "keys": 6}
COMPAT = {"1.13": 1, "2.1.": 2}
SLURM_STEP = (b"SLURM_JOB_ID=7\nSLURM_STEP_ID=0\nSLURM_STEP_NUM_TASKS=2\nSLURM_STEP_TASKS_PER_NODE=1(x2)\n"
              b"SLURM_STEP_NUM_NODES=2\nSLURM_STEP_NODELIST=n[0-1]\nSLURM_PROCID=1\nSLURM_LOCALID=0\nSLURM_NODEID=1\n")
OPEN_MPI = (b"OMPI_COMM_WORLD_RANK=1\nOMPI_COMM_WORLD_SIZE=2\nOMPI_COMM_WORLD_LOCAL_RANK=0\n"
            b"OMPI_COMM_WORLD_LOCAL_SIZE=1\nMASTER_ADDR=h0\nMASTER_PORT=7\n")


def segments(connection, data):
    return b"".join(bytes([connection, len(part)]) + part
                    for part in (data[at:at + 200] for at in range(0, len(data), 200)))


def session(vector):
    compat = COMPAT.get(vector["torch_version"][:4], 0)
    seed = bytes([compat])
    others = (vector["setup_on_another_connection"] or []) + (vector.get("concurrent_on_another_connection") or [])
    hello = "" if compat else HELLO
    if others:
        seed += segments(2, bytes.fromhex(hello))
    for message in vector["setup_on_another_connection"] or []:
        seed += segments(2, bytes.fromhex(message["client_hex"]))
    seed += segments(0, bytes.fromhex((vector.get("handshake_client_hex") or "") + vector["client_hex"]))
    for message in vector.get("concurrent_on_another_connection") or []:
        seed += segments(2, bytes.fromhex(message["client_hex"]))
    return seed + bytes([0x80, 0])


def shape_of(reply):
    return {1: "byte", 4: "nonce", 8: "integer"}.get(len(reply), "blob")


def replies(vector):
    answers = [bytes.fromhex(step[1]) for step in vector["order"] if step[0] == "S"]
    shapes = [SHAPES[shape_of(answer)] for answer in answers][:15]
    special = {"multi_get": SHAPES["blobs"] + 2 * 7, "list_keys": SHAPES["keys"], "queue_pop_blocking": SHAPES["popped"]}
    name = vector["id"].rsplit("/", 1)[1]
    if name in special:
        shapes[-1] = special[name]
    return bytes([len(shapes), *shapes]) + b"".join(answers)


def agent_messages():
    for message in ({"type": "ready"}, {"type": "welcome", "job_id": "j", "term": 1},
                    {"type": "waiting", "text": "2 of 4 nodes"}, {"type": "stop", "reason": "failure", "why": "x"},
                    {"type": "leaving", "signal": 15}, {"type": "unknown"}):
        text = json.dumps(message).encode()
        yield struct.pack("<I", len(text)) + text
    for kind in range(64):
        yield bytes([kind]) + b',"why":"x"'


def etcd_texts():
    """What etcd 3.4 answers, and the records that are kept there."""
    header = {"header": {"cluster_id": "11005849259809973908", "revision": "3", "raft_term": "2"}}
    pair = {"key": "YQ==", "create_revision": "2", "mod_revision": "3", "version": "1", "value": "Yg==", "lease": "77"}
    found = {"response_range": {"kvs": [pair], "count": "1"}}
    for body in ({**header, "ID": "4111120364081825797", "TTL": "2"}, {"result": {**header, "ID": "123"}},
                 {**header, "succeeded": True, "responses": [{"response_put": {}}, found]},
                 {**header, "kvs": [pair], "count": "1"}, {**header, "token": "AXBEzJSlRVRSFfyO.24"},
                 {"result": {**header, "created": True}},
                 {"result": {**header, "events": [{"kv": pair}, {"type": "DELETE", "kv": pair}]}},
                 {"result": {**header, "canceled": True, "cancel_reason": "etcdserver: invalid auth token"}},
                 {"error": "etcdserver: no leader", "message": "etcdserver: no leader", "code": 14},
                 {"error": {"grpc_code": 14, "http_code": 503, "message": "etcdserver: no leader"}},
                 {"node": "n0", "incarnation": "i", "address": "10.0.0.1", "port": 4711, "lease": 77},
                 {"term": 7, "counter": 2, "restart_count": 1, "places": [{"name": "n0", "workers": 8}]}):
        yield json.dumps(body).encode()
    yield b"Zm9vYg=="


def worker_messages():
    """One of each kind: type byte, then its fields."""
    number, text = struct.pack("<Q", 7), struct.pack("<I", 3) + b"why"
    for body in (b"\0" + struct.pack("<IiQ?", 1, 3, 7, True), b"\1" + number, b"\2" + number,
                 b"\3" + number + text, b"\4" + number + struct.pack("<I", 1) + text + text, b"\5\0" + text,
                 b"\6" + number, b"\7", b"\x08" + struct.pack("<iIQQ", 411, 2, 0x401000, 0x402000)):
        yield struct.pack("<I", len(body)) + body


def progress_page(name):
    """In two sections of the same name, which has a limit and one time, after a heartbeat."""
    page = bytearray(16384)
    struct.pack_into("<QQQ", page, 128, 5, 1 << 56 | 7, 1 << 56 | 9)
    struct.pack_into("<32sQQI", page, 192 + 848, name, 10000, 1, 250)
    return bytes(page)


def elf_file():
    """One segment, and a table with one symbol: 'main' at 0x1000."""
    header = bytearray(64)
    struct.pack_into("<4sBB", header, 0, b"\x7fELF", 2, 1)
    struct.pack_into("<QQ", header, 32, 64, 120)
    struct.pack_into("<HHHH", header, 54, 56, 1, 64, 2)
    segment = struct.pack("<IIQQQQQQ", 1, 5, 0, 0x1000, 0, 4096, 4096, 0)
    symbols = struct.pack("<IIQQQQIIQQ", 0, 2, 0, 0, 248, 24, 1, 0, 0, 24)
    names = struct.pack("<IIQQQQIIQQ", 0, 3, 0, 0, 272, 6, 0, 0, 0, 0)
    return bytes(header) + segment + symbols + names + struct.pack("<IBBHQQ", 1, 2, 0, 1, 0x1000, 64) + b"\0main\0"


def mpi_seeds():
    yield (b"cmd=init pmi_version=1 pmi_subversion=1\ncmd=get_maxes\ncmd=put kvsname=w key=k value=2F746D70\n"
           b"cmd=barrier_in\ncmd=get kvsname=w key=k\ncmd=lookup_name service=s\ncmd=finalize\ncmd=abort exitcode=3\n")
    yield b"".join(struct.pack("<BiiI", kind, rank, number, len(text)) + text for kind, rank, number, text in
                   [(1, 0, 1, b"a"), (1, 1, 1, b"a"), (2, 0, 0, b"w"), (3, 0, 1, b"kv"),
                    (4, 0, 0, b"data"), (12, 1, 7, b"")])
    header = b"\x7fELF\2\1".ljust(32, b"\0") + struct.pack("<4Q", 64, 0, 0, 2)
    segments = struct.pack("<14Q", 1, 0, 0, 0, 4096, 0, 0, 2, 176, 176, 0, 64, 0, 0)
    yield header + segments + struct.pack("<8Q", 5, 240, 1, 0, 29, 10, 0, 0) + b"libmpi.so\0$ORIGIN\0"


def launch_lines():
    """Words, variables and a file, as launch_line_fuzz.cpp reads them."""
    for flag in range(128, 256):
        yield b"@%c1\nx.py" % flag
    for flag in range(128, 256, 4):
        yield b"horovodrun\n-np\n2\n@%c1\npython\nx.py" % flag
    for flag in range(128, 144):
        yield b"ft_launcher\n@%c1\nx.py" % flag
    yield from (
        b"--nnodes=2:3\n--rdzv-endpoint=h0,[fd00::1]:7\n--rdzv-id=j\n--rdzv-conf=join_timeout=5\n-m\na.b",
        b"--nnodes=2\n--node-rank=1\n--master-addr=h0\n--token-file=t\nx.py\n\nPET_TEE=0:3\n\n0123456789abcdef",
        b"--rdzv-backend=etcd\n--rdzv-endpoint=h0\n--rdzv-id=j\n--nnodes=2\n--rdzv-conf=protocol=https\nx.py",
        b"A=1\npython3\n-u\n-m\ntorch.distributed.run\n--nproc-per-node=gpu\n--bind=numa\nx.py\n${local_rank}",
        b"--config=f\n--no-python\n./x\n\nCUDA_VISIBLE_DEVICES=1,0\n\n#!/bin/sh\nmax-restarts: 3/1h\nenv: A=b\n",
        b"--hostfile=f\n--exclude=w1:0\nx.py\n\nNCCL_DEBUG=INFO\n\nw0 slots=2\nw1 slots=2\n",
        b"horovodrun\n-np\n3\n-H\nw0:2,w1:1\npython\nx.py",
        b"ft_launcher\n--nnodes=2:3\n--master-addr=h0\n--ft-param-rank_section_timeouts=a:1.5,b:none\nx.py",
        b"ray\n--nnodes=2\n--rdzv-endpoint=h0\n--num-cpus=2\n--\npython\nx.py",
        b"store\n--port=7\n--allow=10.0.0.0/8,fd00::1", b"status\n--json\nh0:7", b"drain\nh1\n--rdzv-id=j",
        b"resize\n2", b"timeline\n-o\nt\nevents", b"replace-torchrun\n--undo", b"ray-node\n--\npython\nx.py",
        b"x.py\n\n" + SLURM_STEP, b"x.py\n\n" + OPEN_MPI,
        b"x.py\n\nPBS_JOBID=7\nPBS_NODEFILE=f\nPMI_SIZE=2\nPMI_RANK=1\n\nm\nm\nn0\n",
        b"--nnodes=2\nx.py\n\nLSB_JOBID=7\nLSB_MCPU_HOSTS=m 2 n0 2",
        b"--launcher=qrsh\nx.py\n\nPE_HOSTFILE=f\n\nm 2 q@m",
        b"x.py\n\nFLUX_JOB_ID=f\nFLUX_JOB_NNODES=2\nFLUX_JOB_SIZE=2\nFLUX_TASK_RANK=0\n\nn[0-1]",
        b'x.py\n\nTRAINING_JOB_ARN=a\n\n{"current_host":"b","hosts":["a","b"]}',
        b'x.py\n\nCLUSTER_SPEC={"cluster":{"chief":["a:1"],"worker":["b:1"]},"task":{"type":"worker","index":0}}',
        b"x.py\n\nKUBERNETES_SERVICE_HOST=k\nVC_A_HOSTS=a,b\nVC_TASK_INDEX=1",
        b"x.py\n\nKUBERNETES_SERVICE_HOST=k\nWORLD_SIZE=2\nRANK=1\nMASTER_ADDR=h0\nMASTER_PORT=7")


def python_memories():
    """One thread in f (a.py:7). Since 3.13 a table at the start says where the members are."""
    for minor, (interpreters, threads, frame, code, lines, function, file) in {
            9: (32, 8, 24, 32, 120, 112, 104), 10: (32, 8, 24, 32, 120, 112, 104), 12: (40, 72, 0, 0, 136, 128, 112),
            13: (40, 72, 0, 0, 136, 128, 112)}.items():
        memory = bytearray(1200)
        words = {interpreters: 400, 400 + threads: 480, 480 + 56: 480, 480 + frame: 560, 560 + code: 680,
                 680 + lines: 840, 840 + 16: 4, 840 + 32: 0x0102_02E8, 680 + function: 920, 680 + file: 1000}
        for at, text in ((920, b"f"), (1000, b"a.py")):
            words.update({at + 16: len(text), at + 32: 0b1100100, at + (40 if minor >= 12 else 48): text})
        if minor >= 13:
            words.update({0: b"xdebugpy", 40: 392, 392: 400, 72: threads, 168: 8, 184: frame, 232: 8, 240: code,
                          304: lines, 296: function, 280: file})
        for at, word in words.items():
            memory[at:at + 8] = word.ljust(8, b"\0") if isinstance(word, bytes) else struct.pack("<Q", word)
        yield bytes([minor]) + memory
    yield b"/usr/lib/libpython3.14t.so.1.0"


TEXTS = {
    "typed_value": [
        b"2:4", b"1.5", b"30m", b"3/1h", b"3,10-20", b"0:1,2-7:3", b"SIGTERM,INT,10", b"29500-29599", b" +1_000 ",
        b"h0,h1,[fd00::1%eth0]:29400", b"::ffff:10.0.0.1", b"10.0.0.0::", b"10.0.0.0/8,fd00::/8", b"any", b"gpu1,gpu",
        b"join_timeout=5, is_host=1",
        b"w0 slots=2\nw1:4\n", b"ssh -o 'A b' \"c\\\"\"", b"\x1b[1mbold\x1b[0m", "\u2013nnodes\u00a02".encode(),
        b"NodeName=n1 NodeAddr=10.0.0.1 Port=6818\n", b"n1: [fd00::1]:6818\n", "a: \U0001f600\r\n".encode("utf-16"),
        "a: \U0001f600".encode("utf-32")],
    "program_output": [
        b'Traceback (most recent call last):\n  File "x.py", line 1, in <module>\n    f()\nValueError: no\n\n'
        b"[rank1]: RuntimeError: Connection closed by peer\nframe #0: c10::Error + 0x57 (0x7f in libc10.so)\n",
        b"  + Exception Group Traceback (most recent call last):\n  | ExceptionGroup: g (2 sub-exceptions)\n"
        b"  +-+---------------- 1 ----------------\n    | E: raised:\n    | OSError: x\n    | \n"
        b"    +---------------- 2 ----------------\n    | KeyError\n    +------------------------------------\n",
        b"a.CheckpointException: CheckpointException ranks:dict_keys([1, 2])\n"
        b"Traceback (most recent call last): (RANK 2)\n  File \"x.py\", line 1, in f\nOSError: full\n",
        b"terminate called after throwing an instance of 'E'\n  what():  Timed out waiting 5ms\n 5%\r\x1b[31m9%\r",
        b'{"message": {"message": "E: \\u00e9", "extraInfo": {"py_callstack": "a\\nb", "timestamp": [1, true]}}}',
        b"#0  0x00007f in poll (n=1) at ../poll.c:29\n#1  0x000055 in ?? () from /lib/libc.so.6\n",
        b'Thread 7 (idle): "MainThread"\n    wait (threading.py:327)\nThread 8 (idle): "t"\n',
        b"srun: error: n1: task 0: Exited with exit code 2\n", b"SSH-2.0-OpenSSH_9.2p1\r\n",
        b"OK\nJob summary\n===========\n\n  Nodes  Processes\n      2          4\n",
        struct.pack("<BII4s", 4, 7, 4, b"path")],
    "system_files": [
        b"7 (a) b) S 1 7 7 0 -1 4194304" + 43 * b" 12", b"A=1\0DDLAUNCH_SPAWN_ID=nonce.3\0", b"150000 100000\n",
        b"30 24 0:26 / /sys/fs/cgroup rw - cgroup2 cgroup2 rw\n"
        b"31 24 0:27 /a /m\\040n rw - cgroup cgroup rw,memory,cpu\n|4:memory,cpu:/a/b\n0::/job\n",
        b"50000\n|100000\n", b"oom 1\noom_kill 2\n", b"MemTotal:       24681212 kB\n", b'PRETTY_NAME="Debian 12"\n',
        b"sl local_address\n 0: 00000000:72D8 00000000:0000 0A 00000000:00000000 00:00000000 00000000 1000 0 4711 1\n",
        b"127.0.0.1 localhost\n::1\tlocalhost ip6-localhost # loopback\n",
        b"Model: \t\t A100\nGPU UUID: \t GPU-1a\nDevice Minor: \t 3\n|0000:01:00.0",
        b"simd_count 304\nunique_id 77\ndomain 0\nlocation_id 1280\ndrm_render_minor 128\ngfx_target_version 90402\n"],
    "record": [
        b'{"time_ns":125,"event":%s}' % event for event in (
            b'{"AgentEvent":{"WorkerStarted":{"local_rank":1,"pid":7}}}', b'{"MayLeadUntil":{"until":9000000000}}',
            b'{"PortGone":{"peer":3,"why":[99,233]}}', b'{"LinkDown":{"why":"no \\u001b[1mdata"}}',
            b'{"LinkSaid":{"message":{"Finished":{"generation":{"term":1,"counter":2}}}}}')],
    "world": [
        SLURM_STEP, OPEN_MPI, b"PMI_RANK=1\nPMI_SIZE=2\nMPI_LOCALRANKID=1\nMPI_LOCALNRANKS=2\n",
        b"RANK=3\nWORLD_SIZE=4\nLOCAL_RANK=1\nLOCAL_WORLD_SIZE=2\nGROUP_RANK=1\nMASTER_ADDR=h0\nMASTER_PORT=7\n"],
}


def write(folder, name, data):
    folder.mkdir(parents=True, exist_ok=True)
    (folder / name).write_bytes(data)


def write_texts(corpus):
    for target, seeds in {**TEXTS, "launch_line": launch_lines(), "python_frames": python_memories()}.items():
        for number, seed in enumerate(seeds):
            write(corpus / target, str(number), seed)
    write(corpus / "store_session", "http", b"\0" + b"".join(segments(*request) for request in enumerate((
        b"PUT /s/k HTTP/1.1\r\nContent-Length: 2\r\n\r\nab", b"GET /s/k HTTP/1.1\r\n\r\n",
        b"DELETE /s/k HTTP/1.0\r\n\r\n"))))


def main():
    vectors = json.loads(Path(sys.argv[1]).read_text(encoding="utf-8"))["vectors"]
    corpus = Path(sys.argv[2])
    for vector in vectors:
        name = vector["id"].replace("/", "-")
        write(corpus / "store_session", name, session(vector))
        write(corpus / "reply_parser", name, replies(vector))
        write(corpus / "first_bytes", name,
              bytes.fromhex((vector.get("handshake_client_hex") or "") + vector["client_hex"])[:16])
    write_texts(corpus)
    write(corpus / "first_bytes", "agent", b"\xddLA\x01")
    for number, message in enumerate(agent_messages()):
        write(corpus / "agent_message", str(number), message)
    write(corpus / "deepspeed_door", "one", b"--num_gpus=2\n--master_port\n6000\n-q\nx.py\n--lr\n1")
    write(corpus / "deepspeed_door", "two",
          b"-Hf\n-i\nw0@w1:1\n--no_ssh\n--node_rank=1\n--module\nx\n\nw0 slots=2\nw1 slots=4\n")
    write(corpus / "accelerate_door", "yaml",
          b"--num_processes=2\n--fsdp_version\n2\nx.py\n--lr\n1\n\ndistributed_type: FSDP\ngpu_ids: [0, 1]\n"
          b"fsdp_config:\n  fsdp_version: 2\nfp8_config: {override_linear_precision: [yes, no, no]}\n")
    write(corpus / "accelerate_door", "json",
          b"-q\nx.py\n\n{\"distributed_type\": \"NO\", \"dynamo_config\": {\"dynamo_mode\": \"default\"}, \"tpu_vm\": [1.5]}")
    write(corpus / "control_message", "request", b"%!.id=1,%!.body=request,%!.body.request.command=get_status,"
          b"%!.body.request.command.get_status.window=1,5,")
    write(corpus / "control_message", "report", b"%!.body=report,%!.body.report.ranks=2,%!.body.report.ranks.pid=7,8,"
          b"%!.body.report.ranks.stack.frames=1,0,%!.body.report.ranks.stack.frames.file=a%2c.py,")
    facts = ("h{0},default,,{0}000,9,{0}00,9,9,9,1,,1,NCCL,2.{0},{0}000,{0}001,h{0},a{0},a{0},a0,eth0,e,eth{0},,,eth0,"
             "a{0},80,150{0},10{0},2,{1},a{1},,0,{0}0001,{0}0000,1,,,,900,{0}00,{2},nothing,refused,1,-1,-1,4,x,,,-1,-1,"
             "0,0,/l,2.{0},1,1,,GPU 0,A,900,{0}00,5,,GPU 0,,900,1,0,GPU {0} is lost,p,")
    write(corpus / "node_facts", "three",
          "|".join(facts.format(i, (i + 1) % 3, (i + 2) % 3) for i in range(3)).replace(",", "\n").encode())
    write(corpus / "preload", "list", b"torch,torch._dynamo")
    write(corpus / "env_file", "expanded", b'A=1\nB=$A:"${A}"${C:-${A:+\\$}}${ddlaunch.RANK}\n')
    write(corpus / "env_file", "lines", b"# pool\n\nexport A=\"b c\"\nNCCL_DEBUG=INFO\n")
    write(corpus / "config_file", "lines", b"# job\nnnodes: 2:4 # few\nquiet: yes\nenv: A=\"b # c\"\nenv: B='\"'\nrole: 'x y'\n")
    write(corpus / "hostfile", "filter", b"w0@w1:0,2\n# pool\nw0 slots=2\nw1 slots=4 max-slots=8\n")
    write(corpus / "starter_job", "job", b"ddlaunch-job 1 32\nd/a\0a--nnodes=2\0a--\0atrain.py\0eA=1\0")
    write(corpus / "starter_job", "farewell", b"done\n\x1eddlaunch-agent over 7 1 0\nexit code 7\n")
    write(corpus / "handshake", "server", b"\x1ck\x0c\0t\2\0noj\4\0goodkey|yhello")
    write(corpus / "handshake", "server_refuses", b"\xfek\5\0t\2\0no")
    write(corpus / "handshake", "client", b"\1tkey|ywelcome")
    write(corpus / "handshake", "client_is_refused", b"\xffn\4\0copy")
    write(corpus / "hostfile", "bad", b"w1:0-2\nw1 slots= 2\nw1\n")
    for number, text in enumerate(etcd_texts()):
        write(corpus / "etcd", str(number), text)
    for number, text in enumerate((b"n[001-003,7],login", b"rack[1-2]n[01-04]-ib", b"a,b,c", b"n[3-1]", b"n[1-")):
        write(corpus / "node_list", str(number), text)
    for number, text in enumerate((b"3(x2),2", b"1,2,1", b"8", b"4(x500)", b"2(x0)", b"3(x", b"(x2)")):
        write(corpus / "slurm_counts", str(number), text)
    for number, text in enumerate((b"3_1\n3_1|4|0|root|RUNNING|4:58|h0|None\n3_2|3|0|root|PENDING|UNLIMITED||Resources",
                                   b"1.0\n1+0|1|0|root|RUNNING|1-00:59:54|h[0-1]|None", b"3_[2-9%2]",
                                   b"ddlaunch-relay-1 0 2 2f61 6a 382e30 6a")):
        write(corpus / "slurm_answers", str(number), text)
    for number, text in enumerate((b"0-3,8", b"1,3-5,7", b"0-127,256-383", b"3-1", b"0-4,3", b"65536", b" 1")):
        write(corpus / "cpu_list", str(number), text)
    for number, text in enumerate((b"0,1,2\n1", b"GPU-1a,GPU-1b\nGPU-1b,0", b"MIG-2,MIG-1\n0,MIG-1", b"\n0", b"2,0,-1\n2,0",
                                   b"GPU-1\nGPU-", b"MIG-GPU-2/1/0\n0", b"0,0\n0,0")):
        write(corpus / "devices", str(number), text)
    write(corpus / "views", "request", b"GET /metrics?a HTTP/1.1\r\nHost: [::1]:9400")
    for number, time in enumerate((b"", b'"time":"2026-01-02T03:04:05.678+01:00",')):
        line = b'{"event":"%s",%s"t_ns":%d000000,"node":"a","host":"a","generation":1,"rank":0,"pid":7,"status":1}\n'
        events = (b"round", b"worker_exec", b"worker_kept", b"worker_reaped", b"node_lost", b"restart", b"job_over")
        write(corpus / "views", str(number), b"".join(line % (name, time, at) for at, name in enumerate(events, 1)))
    write(corpus / "progress", "page", progress_page(b"step"))
    write(corpus / "progress", "escaped", progress_page(32 * b"\1"))
    for number, seed in enumerate((b"DDLCKPT\n" + struct.pack("<7Q", 1, 2, 3, 4, 45, 0, 0) + bytes(range(45)),
                                   b"run2-gen3-step18446744073709551615.ckpt.7.partial",
                                   struct.pack("<12Q", *12 * [1]) + b"h", b"run1-gen1-step2.ckpt.shard3-4",
                                   b"DDLCKPT\n" + struct.pack("<9Q", 2, 2, 3, 4, 16, 0, 0, 7, 8))):
        write(corpus / "checkpoint", str(number), seed)
    for number, seed in enumerate((b"run2-gen5-step10-of8-3-a-b-c.rank7", b"run1-gen1-step0-of1-2-0-1-2.replicated",
                                   b"DDLPART2" + struct.pack("<4Q", 2, 1, 7, 0) + b"/a\0b", bytes(400),
                                   struct.pack("<3Q2s", 1, 5, 2, b"ab"), struct.pack("<2Q9s", 7, 2, b"a/.x./bcd"))):
        write(corpus / "checkpoint", f"snapshot{number}", seed)
    for number, seed in enumerate((struct.pack("<5Q2d", 3, 16, 0, 25, 1, 1, 2), struct.pack("<cQc", b"e", 1, b"?"),
                                   struct.pack("<5Q2s", 4, 1, 0, 0, 0, b"ab"),
                                   struct.pack("<cQ2sQ2s", b"v", 2, b"ab", 2, b"cd"))):
        write(corpus / "collective", str(number), seed)
    shard = struct.pack("<Q3s15Q", 3, b"F32", 4, 1, 2, 8, 6, 2, 4, 0, 2, 4, 6, 2, 1, 0, 16)
    write(corpus / "pieces", "table", struct.pack("<2Qc", 2, 1, b"a") + shard + struct.pack("<Qc", 1, b"b") + shard)
    write(corpus / "pieces", "python", b"if a:  # b\r\n\tc(1e-3, \\\n f'\\N{DASH}{d['#']!r:>{e}}', r'''\n''')\nf")
    write(corpus / "pieces", "part", struct.pack("<6Q2s", 32, 50, 0, 8, 1, 1, b"ab"))
    write(corpus / "pieces", "request", struct.pack("<5Q", 2, 64, 65536, 2**64 - 1, 96))
    write(corpus / "pieces", "holders", struct.pack("<13Q", 1, 0, 2, 0, 1, 4, 1, 4, 7, 7, 80, 0, 0))
    for number, seed in enumerate(mpi_seeds()):
        write(corpus / "mpi", str(number), seed)
    write(corpus / "symbols", "file", elf_file())
    write(corpus / "symbols", "map", b"55d0c8a00000-55d0c8a21000 r-xp 00001000 fe:00 1835 /usr/bin/train\n")
    for number, message in enumerate(worker_messages()):
        write(corpus / "worker_message", str(number), message)


if __name__ == "__main__":
    main()
