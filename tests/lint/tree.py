"""What the lint programs share: which files there are, C++ text without comments and literals, and how to report.

Each program is one CTest: it prints one line per finding, `path:line: what is wrong and what to do`, and exits 1 when
there was any. Only the Python standard library is used. The root of the tree is the first argument (for the selftest),
else the repository this file lies in.
"""

import re
import subprocess
import sys
from pathlib import Path
from typing import NoReturn

REPOSITORY = Path(__file__).resolve().parents[2]
CODE_SUFFIXES = {".cpp", ".hpp", ".c", ".h"}
TEXT_SUFFIXES = CODE_SUFFIXES | {".py", ".sh", ".md", ".txt", ".toml", ".json", ".cmake", ".yml", ".yaml", ".in", ""}


def root() -> Path:
    return Path(sys.argv[1]).resolve() if len(sys.argv) > 1 and Path(sys.argv[1]).is_dir() else REPOSITORY


def files(top: Path) -> list[Path]:
    """Files of the project, relative to top: what git tracks or would track, else everything outside build folders."""
    try:
        listed = subprocess.run(["git", "-C", str(top), "ls-files", "-coz", "--exclude-standard"],
                                capture_output=True, check=True).stdout.decode().split("\0")
        names = [Path(name) for name in listed if name]
    except (OSError, subprocess.CalledProcessError):
        names = [path.relative_to(top) for path in top.rglob("*") if path.is_file()]
        names = [name for name in names if not re.match(r"(build|\.)", name.parts[0]) and "__pycache__" not in name.parts]
    return sorted(name for name in set(names) if (top / name).is_file())


def needs_libtorch(name: Path) -> bool:
    """No build has flags for these; tests/interop/test_libtorch*.py compile them, with warnings as errors."""
    return name.name.startswith(("c10d", "libtorch")) or name.parent == Path("examples/libtorch")


def code_files(top: Path, *folders: str) -> list[Path]:
    return [name for name in files(top) if name.suffix in CODE_SUFFIXES and name.parts[0] in folders]


def read(top: Path, name: Path) -> str:
    return (top / name).read_text(encoding="utf-8", errors="replace")


_NOT_CODE = re.compile(
    r'//[^\n]*|/\*.*?\*/'                          # comments
    r'|R"(?P<tag>[^()\s\\]{0,16})\(.*?\)(?P=tag)"'  # raw literals
    r'|"(?:\\.|[^"\\\n])*"'                        # texts
    r"|(?<![0-9a-fA-F])'(?:\\.|[^'\\\n])+'",       # characters, but not digit separators
    re.DOTALL)


def bare(text: str) -> str:
    """The code with comments, literals and preprocessor lines blanked out; line numbers stay."""
    def blank(match: re.Match) -> str:
        return re.sub(r"[^\n]", " ", match.group(0))

    text = _NOT_CODE.sub(blank, text)
    return re.sub(r"^[ \t]*#(?:[^\n]*\\\n)*[^\n]*", blank, text, flags=re.MULTILINE)


def without_comments(text: str) -> str:
    return _NOT_CODE.sub(lambda match: " " if match[0].startswith("/") else match[0], text)


def literals(text: str) -> list[tuple[int, str]]:
    """(line, content) of every string literal. Adjacent literals are one, as for the compiler."""
    found: list[tuple[int, str]] = []
    line, counted, end = 1, 0, 0
    for match in _NOT_CODE.finditer(text):
        if match[0][0] in "/'":
            continue
        if match["tag"] is None:
            content = re.sub(r"\\[nrt]", "\n", match[0][1:-1])
        else:
            content = match[0][len(match["tag"]) + 3:-len(match["tag"]) - 2]
        if found and text[end:match.start()].isspace():
            found[-1] = (found[-1][0], found[-1][1] + content)
        else:
            line += text.count("\n", counted, match.start())
            counted = match.start()
            found.append((line, content))
        end = match.end()
    return found


def line_of(text: str, offset: int) -> int:
    return text.count("\n", 0, offset) + 1


def run_python_tool(top: Path, name: str, *words: str | Path) -> subprocess.CompletedProcess:
    program = REPOSITORY / ".venvs/lint/bin" / name
    if not program.exists():
        skip(f"{name} is missing: tests/run installs tests/lint/requirements.txt into .venvs/lint")
    return subprocess.run([program, *words], cwd=top, capture_output=True, text=True, check=False)


def skip(reason: str) -> NoReturn:
    print(f"SKIP: {reason}")
    sys.exit(77)


def finish(findings: list[str]) -> None:
    for finding in findings:
        print(finding)
    print(f"{len(findings)} findings" if findings else "clean")
    sys.exit(1 if findings else 0)
