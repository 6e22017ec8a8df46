"""The README and the manual stay short, each guide page begins with a command, and pages that releases name exist."""
import pytest
from pages import ROOT, pages_matching

GUIDE = pages_matching("docs/guide/*.md")

# Released versions send their users to these pages, in --help, in messages and in installed headers. So each page must
# stay, and must contain this text, which is its subject or a link to it.
PAGES_NAMED_BY_RELEASES = {
    "docs/guide/from-torchrun.md": "../reference/differences.md#torchrun",
    "docs/guide/other-launchers.md": "../reference/differences.md#deepspeed",
    "docs/library/cpp.md": "## libtorch",
    "docs/library/python.md": "run_elastic",
    "docs/reference/data.md": "Batches",
    "docs/reference/outputs.md": "## Exit codes",
    "docs/reference/trainings.md": "identity",
}


def words_in(*patterns):
    """As `wc -w` counts them, with code and the bars of tables."""
    return sum(len(page.path.read_text(encoding="utf-8").split()) for page in pages_matching(*patterns))


def test_the_readme_and_the_guide_are_short():
    assert words_in("README.md", "docs/guide/*.md") <= 10_000


def test_the_manual_and_each_of_its_pages_are_short():
    assert words_in("docs/**/*.md") <= 40_000
    pages = [str(path.relative_to(ROOT)) for path in ROOT.glob("docs/**/*.md")]
    assert not [page for page in pages if words_in(page) > 3_700]


@pytest.mark.parametrize("page", GUIDE, ids=lambda page: page.path.name)
def test_a_page_of_the_guide_begins_with_a_command_and_its_tested_output(page):
    """Only the program that the command starts, and its build, may come before."""
    first = next(index for index, block in enumerate(page.blocks) if block.language == "text")
    *program, command, output = page.blocks[:first + 1]
    assert command.language == "sh" and (not program or page.path.name == "cpp.md")
    assert output.options.keys() & {"output", "by"}
    assert "\n## " not in page.path.read_text(encoding="utf-8").partition(output.text)[0]


@pytest.mark.parametrize("name, wanted", PAGES_NAMED_BY_RELEASES.items())
def test_a_page_that_a_release_names_has_its_subject(name, wanted):
    assert wanted in (ROOT / name).read_text(encoding="utf-8")
