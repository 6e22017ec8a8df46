"""Lets one process play many launches, since importing a framework takes longer than a small training.

A round never continues a training that it has opened. The library knows those from its notes with the agent.
"""
import os
import re
import socket
import struct

import ddlaunch

PUT, LIST = 2, 3  # NoteRequest::Action in wire/job_note.hpp


def request(action, key):
    """The note has no text."""
    path, generation = os.environ["DDLAUNCH_AGENT_SOCKET"], int(os.environ["DDLAUNCH_GENERATION"])
    with socket.socket(socket.AF_UNIX) as agent:
        agent.connect(path if os.path.exists(path) else "\0" + path)
        agent.sendall(b"DDLNOTE1" + struct.pack(f"<QQ{len(key)}sQQQQ", action, len(key), key, 0, generation, 0, 0))
        return agent.makefile("rb").read()


def begin():
    """All ranks call it."""
    if os.environ["RANK"] == "0":
        answer = request(LIST, b"opened/")
        for found in re.finditer(rb"(.)\0{7}(opened/\d+)", answer, re.DOTALL):
            request(PUT, found[2][:ord(found[1])])
    ddlaunch.barrier()
