"""No output of profilers and compilers is committed, under whatever name: it holds paths of somebody's machine."""

import tree

BEGINNINGS = {
    b"PERFILE2": "a profile of perf",
    b"# callgrind format": "a profile of callgrind",
    b"gmon\x01": "a profile of gprof",
    b"\x7fELF": "compiled code or a core dump",
    b"!<arch>\n": "a library or a package",
}
NAMES = ("q.data*", "perf.data*", "*.data.old", "*grind.out*", "massif.out*", "*.profraw", "*.gcda")


def main() -> None:
    top = tree.root()
    findings = []
    for name in tree.files(top):
        with (top / name).open("rb") as file:
            head = file.read(32)
        kind = next((what for beginning, what in BEGINNINGS.items() if head.startswith(beginning)), None)
        if kind or any(name.match(pattern) for pattern in NAMES):
            findings.append(f"{name}:1: {kind or 'a profile'}: remove it")
    tree.finish(findings)


if __name__ == "__main__":
    main()
