"""Exchanges notes with the agent (wire/job_note.hpp), for the code that runs before the C library is loaded.

_hook/sitecustomize.py loads this module without the rest of the package.
"""
from __future__ import annotations

import _socket
import os

WARN, PUT, LIST = 1, 2, 3  # These values must match NoteRequest::Action.
_WORD_BYTES = 8
_MAX_TEXT_BYTES = 1000
_AGENT_TIMEOUT_SECONDS = 60


def ask_agent(action: int, key: str = "", text: str = "") -> str:
    """Sends a NoteRequest. Returns the text of the first note in the answer, or "" if there is none or no agent."""
    return ask_agent_for_bytes(action, key, text).decode(errors="replace")


def ask_agent_for_bytes(action: int, key: str = "", text: str = "") -> bytes:
    generation = os.environ.get("DDLAUNCH_GENERATION", "")
    request = b"DDLNOTE1" + _word(action)
    for field in (key, text):
        encoded = field.encode(errors="replace")[:_MAX_TEXT_BYTES]
        request += _word(len(encoded)) + encoded
    # The last two words are the note's sequence number and the length of its remedy.
    request += _word(int(generation) if generation.isdigit() else 0) + _word(0) + _word(0)
    rest = _exchange(request)[_WORD_BYTES:]  # The answer begins with the number of its notes.
    _, rest = _take_text(rest)
    return _take_text(rest)[0]


def _word(number: int) -> bytes:
    return number.to_bytes(_WORD_BYTES, "little")


def _take_text(encoded: bytes) -> tuple[bytes, bytes]:
    end = _WORD_BYTES + int.from_bytes(encoded[:_WORD_BYTES], "little")
    return encoded[_WORD_BYTES:end], encoded[end:]


def _exchange(request: bytes) -> bytes:
    path = os.environ.get("DDLAUNCH_AGENT_SOCKET", "")
    for address in (path, "\0" + path) if path else ():
        agent = _socket.socket(_socket.AF_UNIX)
        try:
            agent.settimeout(_AGENT_TIMEOUT_SECONDS)
            agent.connect(address)
            agent.sendall(request, _socket.MSG_NOSIGNAL)
            answer = b""
            while piece := agent.recv(1 << 16):
                answer += piece
            return answer
        except OSError:
            continue
        finally:
            agent.close()
    return b""
