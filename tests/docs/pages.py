"""The manual's pages as data: prose, headings and fenced blocks.

Words after a block's language, such as `sh with=ssh ranks=4`, say how it is tested; tests/README.md lists them.
"""
import re
from dataclasses import dataclass
from pathlib import Path

ROOT = Path(__file__).resolve().parents[2]
FENCED = re.compile(r"^ *(```+|~~~+)(.*)\n((?:.*\n)*?) *\1$", re.MULTILINE)


@dataclass
class Block:
    where: str  # page:line
    language: str
    options: dict[str, str]
    text: str

    def commands(self) -> list[str]:
        """One for each line, without comments; continued lines are joined."""
        lines = re.sub(r"\s*\\\n\s*", " ", self.text).splitlines()
        return [command for line in lines if (command := re.sub(r"(^|\s)#.*", "", line).strip())]


class Page:
    def __init__(self, path: Path, text: str | None = None):
        self.path = path
        text = path.read_text(encoding="utf-8") if text is None else text
        self.prose = FENCED.sub("", text)
        self.blocks = []
        for found in FENCED.finditer(text):
            language, *words = found[2].split() or [""]
            line = text.count("\n", 0, found.start()) + 1
            options = dict(word.partition("=")[::2] for word in words)
            self.blocks.append(Block(f"{path.name}:{line}", language, options, found[3]))

    def anchors(self) -> set[str]:
        headings = re.findall(r"^#+ (.*)", self.prose, re.MULTILINE)
        return {re.sub(r"[^\w -]", "", heading.lower()).replace(" ", "-") for heading in headings}

    def links(self) -> list[tuple[Path, str]]:
        """(file, anchor) of each link into the repository."""
        targets = [target.partition("#") for target in re.findall(r"\]\(([^):\s]+)\)", self.prose)]
        return [((self.path.parent / file).resolve() if file else self.path, anchor) for file, _, anchor in targets]

    def code_spans(self) -> list[str]:
        return re.findall(r"`([^`\n]+)`", self.prose)


def pages_matching(*patterns: str) -> list[Page]:
    return [Page(path) for pattern in patterns for path in sorted(ROOT.glob(pattern))]


def all_pages() -> list[Page]:
    """The manual, which is installed."""
    return pages_matching("*.md", "docs/**/*.md", "examples/**/*.md")


def pages_for_users() -> list[Page]:
    """The manual without its pages for those who work on ddlaunch."""
    return [page for page in all_pages() if not (page.path.match("internals/*") or page.path.match("CONTRIBUTING.md"))]


def notes_beside_code() -> list[Page]:
    return pages_matching("cmake/**/README.md", "src/**/README.md", "tests/**/README.md")


def named_block(page: str, name: str) -> Block:
    """For the test that a block's `by=` names."""
    (block,) = (block for block in Page(ROOT / page).blocks if block.options.get("name") == name)
    return block
