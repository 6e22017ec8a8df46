"""The manual stays short, each page of the guide begins with a command, and pages that a release names still exist."""
import pytest
from pages import ROOT, Page, pages_matching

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


@pytest.mark.parametrize("page", GUIDE, ids=lambda page: page.path.name)
def test_a_page_of_the_guide_begins_with_a_command_and_its_tested_output(page):
    command, output = page.blocks[:2]
    assert command.language == "sh"
    assert output.language == "text" and output.options.keys() & {"output", "by"}
    assert "\n## " not in page.path.read_text(encoding="utf-8").partition(output.text)[0]


@pytest.mark.parametrize("name, wanted", PAGES_NAMED_BY_RELEASES.items())
def test_a_page_that_a_release_names_has_its_subject(name, wanted):
    assert wanted in (ROOT / name).read_text(encoding="utf-8")


@pytest.mark.parametrize("flag", [
    "--ft-rank-heartbeat-timeout", "--ft-initial-rank-heartbeat-timeout", "--ft-rank-section-timeouts",
    "--ft-rank-out-of-section-timeout", "--ft-safety-factor", "--ft-max-no-progress-cycles",
    "--ft-node-health-check-endpoint", "--ft-enable-nic-healthcheck", "--ft-gpu-memory-reclaim-timeout",
    "--ft-cfg-path", "--enable-ft-package", "--calc-ft-timeouts"])
def test_a_flag_of_ft_launcher_is_rejected_and_the_guide_names_its_replacement(flag, run, ddlaunch):
    assert flag in run([ddlaunch, f"{flag}=1", "--no-python", "true"]).expect(2).err
    assert flag in Page(ROOT / "docs/guide/other-launchers.md").code_spans()
