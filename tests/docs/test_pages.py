"""What the manual names exists, and none of its examples escapes the tests."""
import os
import re
import subprocess
from functools import cache
from pathlib import Path

import pytest
from pages import ROOT, Page, all_pages, notes_beside_code, pages_for_users

SHELL_OPTIONS = {"ranks", "nodes", "with", "exit", "server", "setup", "program", "slow"}
COMMAND = re.compile(r"^ *(\$ |(\S*/)?(ddlaunch|srun|sbatch|mpirun|pip|cmake|ctest) +(-|install|.*\.py))", re.MULTILINE)
PATH = re.compile(r"(src|include|tests|examples|docs|cmake)/[\w./-]*")
LAUNCHERS = {"torchrun", "deepspeed", "accelerate", "horovodrun", "ft_launcher"}
SOURCES = ("src", "include", "tests", "examples", "cmake", "CMakeLists.txt")


def each_of(pages):
    return pytest.mark.parametrize("page", pages, ids=lambda page: str(page.path.relative_to(ROOT)))


@cache
def texts_under(*names):
    paths = [path for name in names for path in (ROOT / name, *(ROOT / name).rglob("*"))]
    return [path.read_text(errors="replace") for path in paths if path.is_file() and path.suffix not in (".md", ".pyc")]


@pytest.fixture(scope="module")
def known(ddlaunch):
    """Text with every flag and variable, also those whose names the launcher puts together."""
    return "".join(texts_under(*SOURCES)) + subprocess.check_output([ddlaunch, "--print-compatibility"], text=True)


def is_run_elsewhere(page, block):
    """By a test, or as lines of another page's blocks, which are checked in their turn."""
    names = block.options["by"].split(",")
    others = [Page(ROOT / name) for name in names if name.endswith(".md") and ROOT / name != page.path]
    blocks = [one for other in others for one in other.blocks if one.language == block.language]
    texts = texts_under(*names) + [one.text for one in blocks]
    if "name" in block.options:
        return any(page.path.name in text and f'"{block.options["name"]}"' in text for text in texts)
    if block.language == "bash":  # a batch script, whose comments are options
        return block.text in texts
    return all(any(command.removeprefix("./") in text for text in texts) for command in block.commands())


def is_tested(page, block):
    if "by" in block.options:
        return is_run_elsewhere(page, block)
    if block.language == "sh":
        return block.options.keys() <= SHELL_OPTIONS
    run_here = [one for one in page.blocks if one.language == "sh" and "by" not in one.options]
    if "file" in block.options:
        return any(block.options["file"] in one.text for one in run_here)
    if "output" in block.options:
        return page.blocks[page.blocks.index(block) - 1] in run_here
    is_illustration = block.language in ("text", "json", "mermaid", "diff") and not COMMAND.search(block.text)
    return not block.options and (block.language == "cpp" or is_illustration)


def broken_links(page):
    return [f"{file.name}#{anchor}" for file, anchor in page.links()
            if not file.exists() or (anchor and anchor not in Page(file).anchors())]


def pointers_into_sources(page):
    return re.findall(r"\bsrc/[\w./-]*", page.prose)


def commands_in_prose(page):
    indented = [line for line in page.prose.splitlines() if line.startswith("    ") and COMMAND.match(line)]
    return indented + [span for span in page.code_spans() if re.search(r"ddlaunch .*(\.py|\./\w+)", span)]


@cache
def subcommand_flags():
    """The flags of each subcommand, from the launcher's help.

    `ddlaunch help NAME` is not used, because it also explains the launch's flag of that name."""
    launcher = os.environ.get("DDLAUNCH_BIN") or ROOT / "build/ddlaunch"

    def help_of(*words):
        return subprocess.check_output([launcher, *words, "--help"], text=True)

    flags_in = re.compile(r"--[\w-]+").findall
    main_help = help_of()
    listed = main_help.partition("\nSubcommands\n")[2]
    texts = {name: help_of(name) for name in re.findall(r"^  ddlaunch ([\w-]+)", listed, re.MULTILINE)}
    flags = {name: set(flags_in(text + main_help if "The usual flags" in text else text))
             for name, text in texts.items()}
    flags["help"].update(flags_in(main_help))
    return flags


def wrong_subcommands(page):
    """Commands in the prose, which no test runs, whose subcommand or one of whose flags does not exist."""
    wrong = []
    for span in page.code_spans():
        found = re.match(r"(ddlaunch )?([a-z][\w-]*)( |$)", span)
        is_wrapper = " ddlaunch" in span  # as in `env NAME=1 ddlaunch`
        if not found or is_wrapper or found[2] in {"ddlaunch", *LAUNCHERS}:
            continue
        flags = subcommand_flags().get(found[2])
        is_unknown = flags is None and found[1]
        if is_unknown or (flags is not None and not flags.issuperset(re.findall(r"--[\w-]+", span))):
            wrong.append(span)
    return wrong


def examples_in_commands(page):
    return [path for block in page.blocks if block.language == "sh"
            for path in re.findall(r"(?<![\w/])examples/[\w./-]+", block.text)]


@each_of(all_pages())
def test_every_example_is_tested(page):
    assert not [block.where for block in page.blocks if not is_tested(page, block)], "see tests/README.md"
    assert not commands_in_prose(page), "put them into a block"


@each_of(all_pages() + notes_beside_code())
def test_links_and_names_exist(page, known):
    assert not broken_links(page)
    paths = [span for span in page.code_spans() if PATH.fullmatch(span)]
    assert not [path for path in paths if not (ROOT / path).exists()]
    variables = re.findall(r"\b(?:DDLAUNCH|DDL|PET)_\w+", page.prose)
    # An upgrade step may name a variable in order to say that it no longer exists.
    assert not [name for name in variables if (name in known) == (f"`{name}` is gone" in page.prose)]
    known = known.replace("_", "-")
    assert not [flag for flag in re.findall(r"`(--[\w-]+)", page.prose) if flag.replace("_", "-") not in known]


@pytest.mark.usefixtures("ddlaunch")
@each_of(all_pages())
def test_subcommands_in_the_prose_exist_with_their_flags(page):
    assert not wrong_subcommands(page)


@each_of(pages_for_users())
def test_no_page_for_users_points_into_the_sources(page):
    assert not pointers_into_sources(page), "src/ is not installed, so state the fact in the manual"


@pytest.mark.release_only
def test_the_installed_manual_has_what_its_links_and_commands_name(ddlaunch, tmp_path):
    subprocess.run(["cmake", "--install", Path(ddlaunch).parent, "--prefix", tmp_path, "--component", "launcher"],
                   check=True, capture_output=True)
    manual = tmp_path / "share/doc/ddlaunch"
    for source in all_pages():
        page = Page(manual / source.path.relative_to(ROOT))
        assert page.blocks == source.blocks, "the commands that are tested are those that are installed"
        assert not broken_links(page), page.path
        assert not [path for path in examples_in_commands(page) if not (manual / path).exists()], page.path


def test_readme_links_to_every_page():
    readme = Page(ROOT / "README.md")
    assert not {page.path for page in all_pages()} - {readme.path, *(file for file, _ in readme.links())}


def test_every_picture_is_shown():
    shown = {file for page in all_pages() for file, _ in page.links()}
    assert not set(ROOT.glob("docs/images/*")) - shown


def test_pages_that_the_sources_name_exist():
    named = re.findall(r"\b((?:docs|src|tests)/[\w/-]+\.md)(?:#([\w-]+))?", "".join(texts_under(*SOURCES)))
    for name, anchor in set(named):
        assert anchor in {"", *Page(ROOT / name).anchors()}, name


@pytest.mark.usefixtures("ddlaunch")
@pytest.mark.parametrize("text", [
    "```\nls\n```", "```bash\nls\n```", "```sh rank=2\nls\n```", "```sh by=.ci/run\nnobody runs this\n```",
    "```sh by=.ci/run name=unknown\nls\n```", "```text\nddlaunch --nnodes=2 x\n```", "```python\nprint()\n```",
    "```yaml file=unused\na: 1\n```", "```text output\nof nothing\n```", "Run `ddlaunch train.py`.",
    "    ddlaunch train.py", "[a](missing.md)", "# Here\n[a](#there)", "See `src/README.md`.",
    "```bash by=docs/guide/schedulers.md\n#SBATCH --nodes=9\nsrun ddlaunch ./train\n```",
    "Run `ddlaunch halt`.", "Run `ddlaunch stop --json`.", "Run `status --quickly`."])
def test_a_bad_page_is_noticed(text, tmp_path):
    (tmp_path / "page.md").write_text(text + "\n")
    page = Page(tmp_path / "page.md")
    untested = [block for block in page.blocks if not is_tested(page, block)]
    checks = (broken_links, pointers_into_sources, commands_in_prose, wrong_subcommands)
    assert untested or any(check(page) for check in checks)
