"""What a launcher makes of a line, and where two launchers differ in it.

An outcome maps aspects to values. "start" says whether workers are started, and "reason" why not. A job on this host
has "nodes", "workers", "grace", "log directory" and those of MEETING. It has a list with a value for each worker under
"arguments", "to files", "teed" and each variable that the launcher sets. A job that is sent to other hosts has "hosts"
and "arguments". A real run adds "console" and "exit".
"""
from dataclasses import dataclass

STARTS, STARTS_STEP, REFUSES = "starts", "starts a Slurm step", "starts nothing"
FREE, GENERATED, SOME_FILE = "<a free port>", "<a generated id>", "<a file>"
UNKNOWN = "<not known before the start>"
PYTHON = "<the environment's Python>"

MEETING = ("backend", "endpoint", "node rank", "join timeout", "last call")
# What must differ if the key does. Nothing else goes uncompared.
FOLLOWS = {
    "nodes": {*MEETING, "RANK", "WORLD_SIZE", "GROUP_RANK", "GROUP_WORLD_SIZE", "ROLE_RANK", "ROLE_WORLD_SIZE",
              "CROSS_RANK", "CROSS_SIZE", "MASTER_ADDR", "MASTER_PORT", "TORCHELASTIC_USE_AGENT_STORE"},
    "workers": {"WORLD_SIZE", "LOCAL_WORLD_SIZE", "ROLE_WORLD_SIZE", "LOCAL_SIZE", "OMP_NUM_THREADS", "console"},
    "backend": {"node rank", "join timeout", "last call", "MASTER_ADDR", "MASTER_PORT"},
}


@dataclass(frozen=True)
class Finding:
    """One aspect in which the outcomes of a line differ; for a worker's aspect, at one worker."""
    line: object
    aspect: str
    there: object
    here: object
    theirs: dict
    ours: dict

    @property
    def given(self):
        """The flags and variables as the original's parser read them, by its names."""
        return self.theirs["given"]

    def __str__(self):
        reason = self.ours.get("reason") or self.theirs.get("reason")
        return f"{self.line}\n    {self.aspect}: {self.there!r} there, {self.here!r} here" + (
            f"\n    {reason}" if reason else "")


def is_per_worker(aspect):
    return aspect.isupper() or aspect in ("to files", "teed")


def findings(line, theirs, ours):
    if theirs["start"] != ours["start"]:
        return [Finding(line, "start", theirs["start"], ours["start"], theirs, ours)]
    if ("hosts" in theirs) != ("hosts" in ours):
        return [Finding(line, "hosts", theirs.get("hosts"), ours.get("hosts"), theirs, ours)]
    aspects = {*theirs, *ours} - {"given", "reason", "flags"}
    for aspect, followers in FOLLOWS.items():
        if theirs.get(aspect) != ours.get(aspect):
            aspects -= followers
    found = []
    if "arguments" in aspects:  # two aspects, so that a difference in one does not hide the other
        aspects.add("program")
    for aspect in sorted(aspects):
        pairs = [(theirs.get(aspect), ours.get(aspect))]
        if aspect in ("program", "arguments"):
            part = 0 if aspect == "program" else slice(1, None)
            pairs = [(there[part], here[part]) for there,
                     here in zip(theirs["arguments"], ours["arguments"], strict=False)]
        elif is_per_worker(aspect):
            inherited = line.environment().get(aspect)
            pairs = zip(*(side.get(aspect, [inherited] * side.get("workers", 1)) for side in (theirs, ours)),
                        strict=False)
        found += [Finding(line, aspect, there, here, theirs, ours) for there, here in pairs
                  if there != here and UNKNOWN not in (there, here)]
    return found
