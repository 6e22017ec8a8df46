"""The programs in the last release's manual, which must go on working. They are read from that release's commit.

An example that still stands in today's manual is tested there, so only the others are returned. Without the history,
nothing is returned, and test_released_manual.py is skipped.
"""
import functools
import re
import subprocess
from pathlib import PurePath

from harness.releases import NEWEST_RELEASE
from pages import ROOT, Page, all_pages

# What this version has given up because its users gain by that. Each key is the name under which the changelog shows
# the upgrade step, and each value is a regular expression that finds the programs that need it.
GIVEN_UP = {}


def git(*arguments):
    return subprocess.run(["git", *arguments], cwd=ROOT, capture_output=True, encoding="utf-8", check=False).stdout


def released_names(*paths):
    return git("ls-tree", "-r", "--name-only", NEWEST_RELEASE, *paths).splitlines()


def released_text(name):
    return git("show", f"{NEWEST_RELEASE}:{name}")


def is_given_up(text):
    return any(re.search(pattern, text) for pattern in GIVEN_UP.values())


@functools.cache
def released_pages():
    """The pages for users. Each block's place begins with the release's commit."""
    names = released_names("README.md", "docs/guide", "docs/library", "docs/reference", "examples")
    pages = [Page(ROOT / name, released_text(name)) for name in names if PurePath(name).suffix == ".md"]
    for page in pages:
        for block in page.blocks:
            block.where = f"{NEWEST_RELEASE}/{block.where}"
    return pages


def with_its_files(page, block):
    """The block's text, followed by those of the page's files that it names."""
    files = [one for one in page.blocks if "file" in one.options and one.options["file"] in block.text]
    return "".join(one.text for one in [block, *files])


def changed_examples():
    today = {with_its_files(page, block) for page in all_pages() for block in page.blocks}
    examples = [(page, block, with_its_files(page, block)) for page in released_pages() for block in page.blocks]
    return [(page, block) for page, block, text in examples if text not in today and not is_given_up(text)]


def released_commands():
    return [(page, block) for page, block in changed_examples() if block.language == "sh"]


def released_blocks():
    return [block for _, block in changed_examples()]
