"""The wording of a message is pinned in one test file, so that rewording it changes one test.

A message is a string literal in src/ or include/. A test pins it with a literal that repeats five of its words in a
row and does not go on differently. Expected values often stand in tables, far from their assertion, so every literal
of a test's code counts, except docstrings and the explanation of a failed Python assertion. Recorded files,
transcripts and the manual are not read.
"""

import ast
import re
from collections import defaultdict
from collections.abc import Iterator
from pathlib import Path
from typing import NamedTuple

import tree

RUN_LENGTH = 5
# What other programs write. src/ looks for these, and tests feed them in.
FOREIGN_TEXTS = ("Traceback (most recent call last)", "revision of auth store is old", "revision in header is old",
                 "During handling of the above exception", "an illegal memory access was encountered",
                 "The above exception was the direct cause", "No space left on device")
ADVICE = "keep it in the lowest test; see CONTRIBUTING.md, Messages in tests"

_WORD = r"-{0,2}[A-Za-z](?:[\w'-]*\w)?"
_NO_MESSAGE = re.compile("|".join([*map(re.escape, FOREIGN_TEXTS), r"\\[A-Za-z]"]))  # the last: an escape, or a class
_RUN = re.compile(rf"""(?<![\w-]){_WORD}(?:[\\"'`),:;.?]* [\\"'`(]*{_WORD}){{{RUN_LENGTH - 1},}}""")

Words = tuple[str, ...]


class Place(NamedTuple):
    name: Path
    line: int

    def __str__(self) -> str:
        return f"{self.name}:{self.line}"


def python_literals(text: str) -> Iterator[tuple[int, str]]:
    pending: list[ast.AST] = [ast.parse(text)]
    while pending:
        node = pending.pop()
        if isinstance(node, ast.Constant) and isinstance(node.value, str | bytes):
            yield node.lineno, node.value if isinstance(node.value, str) else node.value.decode("latin-1")
        elif isinstance(node, ast.Assert):
            pending.append(node.test)
        elif not (isinstance(node, ast.Expr) and isinstance(node.value, ast.Constant)):
            pending.extend(ast.iter_child_nodes(node))


def runs(top: Path, *folders: str) -> Iterator[tuple[Place, Words]]:
    """Every run of words in the literals of these folders."""
    for name in tree.files(top):
        if name.parts[0] not in folders or name.is_relative_to("tests/data"):
            continue
        if name.suffix == ".py" or name.suffix in tree.CODE_SUFFIXES:
            literals = python_literals if name.suffix == ".py" else tree.literals
            for line, text in literals(tree.read(top, name)):
                if text.count(" ") >= RUN_LENGTH - 1:
                    for run in _RUN.findall(_NO_MESSAGE.sub("\n", text)):
                        yield Place(name, line), tuple(re.findall(_WORD, run))


def phrases(words: Words) -> list[Words]:
    return [words[start:start + RUN_LENGTH] for start in range(len(words) - RUN_LENGTH + 1)]


def agree(one: Words, at: int, other: Words, other_at: int) -> bool:
    """Laid over each other at these positions, the two have the same words wherever both have any."""
    back = min(at, other_at)
    return all(a == b for a, b in zip(one[at - back:], other[other_at - back:], strict=False))


def pins(top: Path) -> dict[tuple[tuple[Place, ...], Words], set[Place]]:
    """For each phrase of a message, the tests that repeat it. Messages that fit equally well count as one."""
    messages: dict[Words, list[tuple[Place, Words, int]]] = defaultdict(list)
    for place, words in runs(top, "src", "include"):
        for at, phrase in enumerate(phrases(words)):
            messages[phrase].append((place, words, at))
    found: dict[tuple[tuple[Place, ...], Words], set[Place]] = defaultdict(set)
    for place, words in runs(top, "tests"):
        shared: dict[Place, set[Words]] = defaultdict(set)
        for at, phrase in enumerate(phrases(words)):
            for message, its_words, its_at in messages.get(phrase, ()):
                if agree(words, at, its_words, its_at):
                    shared[message].add(phrase)
        for repeated in shared.values():
            if not any(repeated < more for more in shared.values()):
                meant = tuple(message for message, same in shared.items() if same == repeated)
                for phrase in repeated:
                    found[meant, phrase].add(place)
    return found


def main() -> None:
    findings: dict[str, str] = {}
    for (messages, phrase), places in sorted(pins(tree.root()).items()):
        if len({place.name for place in places}) > 1:
            tests = ", ".join(map(str, sorted(places)))
            findings.setdefault(tests, f'{messages[0]}: "{" ".join(phrase)}" is pinned in {tests}: {ADVICE}')
    tree.finish(list(findings.values()))


if __name__ == "__main__":
    main()
