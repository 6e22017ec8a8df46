"""Who may include whom: the table of layers in docs/internals/design.md, as data.

A new dependency between layers is a decision: change the table here and in docs/internals/design.md together.
"""

import re
from dataclasses import dataclass, field
from fnmatch import fnmatch
from pathlib import Path

import tree

# Headers of the operating system; `base`, `wire`, `plan` and `core` are pure and use none of them.
POSIX = re.compile(r"(sys|netinet|arpa|net|linux|asm)/.+|(unistd|fcntl|poll|pthread|signal|sched|dirent|netdb|ifaddrs|"
                   r"pwd|grp|termios|dlfcn|spawn|syslog|wait|sysexits)\.h")
THIRD_PARTY = re.compile(r"(asio|CLI|spdlog|fmt|nlohmann|yaml-cpp|gloo|nccl|cuda_runtime_api|cuda|gtest|gmock|"
                         r"benchmark|curl|openssl|hwloc|elfutils|dwarf|torch|sanitizer)(/|\.h)|nccl\.h|asio\.hpp")


@dataclass
class Layer:
    layers: set[str] = field(default_factory=set)        # folders whose headers may be included, its own is implied
    headers: set[str] = field(default_factory=set)      # single headers of other layers
    posix: bool = False
    libraries: set[str] = field(default_factory=set)    # "asio", or "nlohmann@files" for some files, "@*1" for any one


# The parts of os and net that are linked into the library too.
LIBRARY_HEADERS = {"os/fd.hpp", "os/clock.hpp", "os/shared_memory.hpp", "os/unix_socket.hpp", "os/write_all.hpp",
                   "os/renaming.hpp", "net/socket.hpp", "net/tls.hpp"}
# A folder of src/state includes only those before it. So nothing but its public headers leads into `checkpoints`.
STATE_FOLDERS = ["format", "io", "memory", "pieces", "peers", "engine", "check", "training", "api", "checkpoints"]

LAYERS = {
    # A pipe without a writer can be told only by what POSIX has.
    "base": Layer(headers={header + "@small_file.cpp" for header in ("fcntl.h", "poll.h", "sys/stat.h", "unistd.h")}),
    "wire": Layer({"base"}, {"ddlaunch/version.h"},
                  libraries={"nlohmann@agent_message*", "nlohmann@etcd*", "nlohmann@json_text.*",
                             "nlohmann@json_reader.hpp"}),
    "plan": Layer({"base"}, libraries={"nlohmann@json_tree.cpp"}),
    "core": Layer({"base", "wire", "plan"}),
    "os": Layer({"base"}, posix=True, libraries={"sanitizer@process.cpp"}),
    "net": Layer({"base", "wire", "core"}, {"os/fd.hpp", "os/clock.hpp", "os/module.hpp", "os/tcp_sockets.hpp"},
                posix=True, libraries={"asio", "openssl@tls.cpp"}),
    "stacks": Layer({"base", "wire", "core", "os"}, {"worker/quiet_thread.hpp"}, posix=True),
    "run": Layer({"base", "wire", "plan", "core", "os", "net", "stacks", "ddlaunch"},
                {"state/engine/spare_server.hpp", "state/training/record_offer.hpp"}, posix=True,
                libraries={"nlohmann@event_log.cpp", "nlohmann@report*.cpp", "nlohmann@error_file.cpp",
                           "nlohmann@job_record.cpp", "nlohmann@result_merge.cpp",
                           "nlohmann@result_outcome.cpp", "spdlog@*1"}),
    "commands": Layer({"base", "wire", "plan", "core", "os", "net", "run", "ddlaunch"},
                      {"worker/store_service.hpp", "worker/tls_keys.hpp", "state/format/piece.hpp",
                       "state/pieces/part_file.hpp", "state/pieces/part_reader.hpp", "state/engine/round_trip.hpp",
                       "state/training/directory.hpp", "state/training/ownership.hpp"},
                      posix=True),
    "cli": Layer({"base", "plan"}, libraries={"CLI@*1"}),
    # Of net the store's server alone, which rank 0 serves where no launcher does.
    "worker": Layer({"ddlaunch", "base", "wire"}, LIBRARY_HEADERS | {"net/store_server.hpp"}, posix=True),
    "state": Layer({"ddlaunch", "base", "wire", "worker"},
                   LIBRARY_HEADERS | {"os/durable_file.hpp", "os/snapshot_directory.hpp"}, posix=True),
    "modules": Layer({"ddlaunch"},
                     headers={"net/http_abi.hpp", "os/topology_abi.hpp", "commands/training_test/training_abi.hpp",
                              "plan/config/yaml_abi.hpp", "stacks/unwind_abi.hpp", "stacks/crash_record.hpp",
                              "stacks/shim_passing.hpp"}, posix=True,
                     libraries={"curl@etcd_http.cpp", "hwloc@topology.cpp", "yaml-cpp@yaml.cpp",
                                "elfutils@unwind.cpp", "dwarf@unwind.cpp"}),
    "main.cpp": Layer({"base", "cli", "commands", "plan", "run", "net", "os"}),
    "ddlaunch": Layer(libraries={"nccl@nccl*", "cuda_runtime_api@nccl*", "gloo@gloo.hpp", "torch@c10d*.hpp",
                                 "torch@libtorch*.hpp"}),
}

# The core is told the time and draws no numbers; a log line there would be an effect nobody sees.
IMPURE = re.compile(r"\b(steady_clock|system_clock|high_resolution_clock|random_device|clock_gettime|gettimeofday|"
                    r"rand|srand|getenv|printf|fprintf)\b|\bstd::(cout|cerr|clog|time)\b")
PURE_LAYERS = {"core", "wire"}

INCLUDE = re.compile(r'^[ \t]*#[ \t]*include[ \t]*([<"])([^>"]+)[>"]', re.MULTILINE)


def layer_of(name: Path) -> str | None:
    if name.parts[:2] == ("include", "ddlaunch"):
        return "ddlaunch"
    if name.parts[0] == "src" and len(name.parts) > 1:
        return name.parts[1]
    return None


def library_of(header: str) -> str | None:
    found = THIRD_PARTY.match(header)
    return re.split(r"[/.]", header)[0] if found else None


def library_allowed(layer: Layer, library: str, name: Path, users: dict[str, set[Path]]) -> bool:
    for entry in layer.libraries:
        known, _, where = entry.partition("@")
        if known == library and where == "*1":
            users.setdefault(f"{name.parts[1]}: {library}", set()).add(name)
            return True
        if known == library and fnmatch(name.name, where or "*"):
            return True
    return False


def check_state_order(own: str, included: str) -> str | None:
    if own not in STATE_FOLDERS:
        return f"state/{own} has no place in the order of src/state/README.md"
    allowed = STATE_FOLDERS[:STATE_FOLDERS.index(own) + 1]
    return None if included in allowed else f"state/{own} must not include state/{included}"


def check_include(name: Path, layer_name: str, header: str, ours: bool, users: dict[str, set[Path]]) -> str | None:
    layer = LAYERS[layer_name]
    library = None if ours else library_of(header)
    if library:
        return None if library_allowed(layer, library, name, users) else f"{layer_name} must not use {library}"
    if not ours and POSIX.fullmatch(header):
        allowed = layer.posix or f"{header}@{name.name}" in layer.headers
        return None if allowed else f"{layer_name} is free of the operating system"
    folder, slash, _ = header.partition("/")
    if not slash:
        return "write the layer: \"layer/file.hpp\"" if ours else None  # <vector>, <stdint.h>
    if folder == layer_name == "state":
        return check_state_order(name.parts[2], header.split("/")[1])
    if folder == layer_name or folder in layer.layers or header in layer.headers:
        return None
    if folder in LAYERS:
        return f"{layer_name} must not include {folder}"
    return f"unknown library: add it to tests/lint/include_rules.py if {layer_name} may use it"


def main() -> None:
    top = tree.root()
    findings: list[str] = []
    users: dict[str, set[Path]] = {}
    for name in tree.code_files(top, "src", "include"):
        layer_name, text = layer_of(name), tree.read(top, name)
        if layer_name not in LAYERS:
            findings.append(f"{name}:1: no such layer in the table of docs/internals/design.md")
            continue
        for match in INCLUDE.finditer(text):
            problem = check_include(name, layer_name, match.group(2), match.group(1) == '"', users)
            if problem:
                findings.append(f"{name}:{tree.line_of(text, match.start())}: {match.group(2)}: {problem}")
        if layer_name in PURE_LAYERS:
            code = tree.bare(text)
            findings += [f"{name}:{tree.line_of(code, hit.start())}: {hit.group(0)}: {layer_name} decides from values "
                         f"only" for hit in IMPURE.finditer(code)]
    findings += [f"{what} is used in {len(names)} files, keep it in one: {', '.join(map(str, sorted(names)))}"
                 for what, names in users.items() if len(names) > 1]
    tree.finish(findings)


if __name__ == "__main__":
    main()
