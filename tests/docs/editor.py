"""editor.py PORT…: attaches to debugpy at each port as an editor does, stops at the last line of train.py, and goes on.

It speaks the Debug Adapter Protocol, and fails if a program ends without reaching the breakpoint.
"""
import itertools
import json
import socket
import sys
import time
from pathlib import Path


class Session:
    def __init__(self, port):
        self.numbers = itertools.count(1)
        connection = socket.socket()
        while connection.connect_ex(("127.0.0.1", port)) != 0:
            time.sleep(0.1)
        self.stream = connection.makefile("rwb")

    def request(self, command, **arguments):
        message = {"seq": next(self.numbers), "type": "request", "command": command, "arguments": arguments}
        body = json.dumps(message).encode()
        self.stream.write(b"Content-Length: %d\r\n\r\n%s" % (len(body), body))
        self.stream.flush()

    def wait_for(self, name):
        """Returns the body of the next event of that name, or of the answer to the request of that name."""
        while header := self.stream.readline():
            self.stream.readline()
            message = json.loads(self.stream.read(int(header.split()[1])))
            if name in (message.get("event"), message.get("command")):
                return message.get("body")
        sys.exit(f"debugpy closed the connection before it sent '{name}'")


def debug(port, script):
    session = Session(port)
    session.request("initialize", adapterID="debugpy", pathFormat="path", linesStartAt1=True)
    session.wait_for("initialize")
    session.request("attach", connect={"host": "localhost", "port": port})
    session.wait_for("initialized")
    last_line = len(script.read_text().splitlines())
    session.request("setBreakpoints", source={"path": str(script)}, breakpoints=[{"line": last_line}])
    session.wait_for("setBreakpoints")
    session.request("configurationDone")
    stopped = session.wait_for("stopped")
    assert stopped["reason"] == "breakpoint", stopped
    session.request("continue", threadId=stopped["threadId"])
    session.wait_for("terminated")


if __name__ == "__main__":
    for argument in sys.argv[1:]:
        debug(int(argument), Path("train.py").absolute())
