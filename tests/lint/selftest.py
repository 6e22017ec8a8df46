"""The lint programs find what they are for, in small trees made for it, and stay silent otherwise."""

import os
import re
import subprocess
import sys
import tempfile
import unittest
from pathlib import Path
from unittest import mock

HERE = Path(__file__).resolve().parent
sys.path.insert(0, str(HERE))

import sizes  # noqa: E402
import tree  # noqa: E402


def write(folder: str, sources: dict[str, str]) -> None:
    for name, text in sources.items():
        path = Path(folder) / name
        path.parent.mkdir(parents=True, exist_ok=True)
        path.write_text(text, encoding="utf-8")


def git(folder: str, *words: str) -> None:
    subprocess.run(["git", "-C", folder, "-c", "user.name=a", "-c", "user.email=a@example.org", *words], check=True,
                   capture_output=True)


def run(rule: str, sources: dict[str, str], released: dict[str, str] | None = None) -> tuple[int, str]:
    """`released`: the tree as it was at the last release."""
    with tempfile.TemporaryDirectory() as folder:
        if released:
            write(folder, released)
            for words in (["init"], ["add", "."], ["commit", "-m", "release"], ["rm", "-r", "."]):
                git(folder, *words)
        write(folder, sources)
        if released:
            git(folder, "add", ".", ":!*untracked*")
        environment = {**os.environ, "GIT_CEILING_DIRECTORIES": "/", "DDLAUNCH_LINT_BASE": "HEAD"}
        done = subprocess.run([sys.executable, "-B", str(HERE / f"{rule}.py"), folder], capture_output=True, text=True,
                              env=environment, check=False)
        if done.returncode == 77:  # the rule's own test reports that, too
            raise unittest.SkipTest(done.stdout)
        return done.returncode, done.stdout + done.stderr


class PythonImports(unittest.TestCase):
    def findings(self, sources: dict[str, str]) -> str:
        return run("python_imports", {f"src/python/ddlaunch/{name}.py": text for name, text in sources.items()})[1]

    def test_circles(self):
        chain = {"__init__": "from . import a", "a": "from .sub.b import f", "sub/b": "import os"}
        self.assertEqual(self.findings(chain), "clean\n")
        for back in ("def f():\n    from .. import a", "import ddlaunch.a", "from .. import version"):
            self.assertIn("ddlaunch.a -> ddlaunch.sub.b", self.findings({**chain, "sub/b": back}))

    def test_layers(self):
        self.assertEqual(self.findings({"pytorch/training/a": "from ..state.b import f"}), "clean\n")
        self.assertIn("lower layer", self.findings({"pytorch/state/b": "from ..training.a import f"}))

    def test_the_stored_formats_have_one_entry(self):
        self.assertEqual(self.findings({"pytorch/trainers/a": "from ..stored_formats import f"}), "clean\n")
        self.assertIn("no entry", self.findings({"pytorch/trainers/a": "from ..stored_formats.b import f"}))


class PrivateNames(unittest.TestCase):
    def findings(self, **sources: str) -> str:
        files = {f"src/python/ddlaunch/pytorch/{name}.py": text for name, text in sources.items()}
        return run("private_names", files)[1]

    def test_each_kind_of_use_needs_a_check(self):
        for use in ("model._secret", "getattr(model, '_secret')", "f(_secret=1)", "from torch._secret import f"):
            self.assertIn("nothing checks _secret", self.findings(a=use))
            self.assertEqual(self.findings(a=use, needed_names="T = {'torch': '_other _secret'}"), "clean\n")

    def test_required_and_own_names(self):
        for other in ("require(model, 'a._secret')", "N = ('_secret',)\nrequire(model, *N)", "self._secret = 1"):
            self.assertEqual(self.findings(a="model._secret", b=other), "clean\n")


class IncludeRules(unittest.TestCase):
    def refused(self, name: str, *includes: str) -> str:
        status, out = run("include_rules", {name: "".join(f"#include {include}\n" for include in includes)})
        self.assertEqual(status, 1, out)
        return out

    def accepted(self, name: str, *includes: str) -> None:
        status, out = run("include_rules", {name: "".join(f"#include {include}\n" for include in includes)})
        self.assertEqual(status, 0, out)

    def test_layers(self):
        self.accepted("src/core/a.cpp", '"core/b.hpp"', '"wire/c.hpp"', "<vector>")
        self.accepted("src/net/a.cpp", '"os/fd.hpp"', "<asio.hpp>", "<sys/socket.h>")
        self.accepted("src/main.cpp", '"cli/options.hpp"', '"run/driver.hpp"', '"net/loop.hpp"')
        self.assertIn("main.cpp is free of the operating system", self.refused("src/main.cpp", "<net/if.h>"))
        self.assertIn("core must not include os", self.refused("src/core/a.cpp", '"os/fd.hpp"'))
        self.assertIn("net must not include os", self.refused("src/net/a.cpp", '"os/process.hpp"'))
        self.assertIn("net must not include plan", self.refused("src/net/a.cpp", '"plan/launch_plan.hpp"'))
        self.assertIn("cli must not include run", self.refused("src/cli/a.cpp", '"run/driver.hpp"'))
        self.assertIn("worker must not include state", self.refused("src/worker/a.cpp", '"state/io/io.hpp"'))
        self.assertIn("must not include state/checkpoints",
                      self.refused("src/state/api/a.cpp", '"state/checkpoints/a.hpp"'))
        self.assertIn("worker must not include core", self.refused("src/worker/a.cpp", '"core/agent/agent.hpp"'))
        self.assertIn("write the layer", self.refused("src/core/a.cpp", '"agent.hpp"'))
        self.assertIn("no such layer", self.refused("src/misc/a.cpp", "<vector>"))

    def test_operating_system(self):
        self.accepted("src/os/a.cpp", "<unistd.h>")
        self.assertIn("free of the operating system", self.refused("src/wire/a.cpp", "<unistd.h>"))
        self.assertIn("free of the operating system", self.refused("src/base/a.cpp", "<sys/types.h>"))

    def test_libraries(self):
        self.accepted("src/wire/agent_message.cpp", "<nlohmann/json.hpp>")
        self.assertIn("wire must not use nlohmann", self.refused("src/wire/other.cpp", "<nlohmann/json.hpp>"))
        self.assertIn("os must not use asio", self.refused("src/os/a.cpp", "<asio/io_context.hpp>"))
        self.assertIn("must not use spdlog", self.refused("src/net/a.cpp", "<spdlog/spdlog.h>"))
        self.assertIn("must not use gloo", self.refused("include/ddlaunch/store.hpp", "<gloo/context.h>"))
        self.accepted("include/ddlaunch/gloo.hpp", "<gloo/context.h>")
        self.accepted("include/ddlaunch/nccl_handle.hpp", "<cuda_runtime_api.h>")
        self.assertIn("must not use nccl", self.refused("include/ddlaunch/group.hpp", "<nccl.h>"))
        self.accepted("include/ddlaunch/detail/nccl_binding.h", "<nccl.h>")
        self.assertIn("free of the operating system", self.refused("include/ddlaunch/group.hpp", "<dlfcn.h>"))

    def test_one_file_only(self):
        one = {"src/cli/options.cpp": "#include <CLI/CLI.hpp>\n"}
        self.assertEqual(run("include_rules", one)[0], 0)
        status, out = run("include_rules", {**one, "src/cli/second.cpp": "#include <CLI/App.hpp>\n"})
        self.assertEqual(status, 1)
        self.assertIn("cli: CLI is used in 2 files", out)

    def test_pure(self):
        status, out = run("include_rules", {"src/core/a.cpp": "// steady_clock\nauto t = std::chrono::steady_clock::now();\n"})
        self.assertEqual(status, 1)
        self.assertIn("a.cpp:2: steady_clock", out)


class Sizes(unittest.TestCase):
    def lengths(self, code: str) -> list[tuple[int, int]]:
        return sizes.functions(tree.bare(code))

    def test_functions(self):
        self.assertEqual(self.lengths("namespace a {\nint f(int x)\n{\n  if (x) {\n  }\n  return 1;\n}\n}\n"), [(2, 6)])
        self.assertEqual(self.lengths("struct A {\n int f() {\n  return 1;\n }\n int b;\n};\nint g() { return 2; }\n"),
                         [(2, 3), (7, 1)])

    def test_initialiser_list_is_header(self):
        self.assertEqual(self.lengths("X::X()\n    : a_{1},\n      b_{2} {\n  run();\n}\nint h() {\n}\n"), [(1, 5), (6, 2)])

    def test_literals_are_not_code(self):
        self.assertEqual(self.lengths('void f() {\n  g("}{", \'{\', R"(}})", 1\'000);  // }\n}\n'), [(1, 3)])
        self.assertEqual(self.lengths("enum class E : int { kA };\nconst int t[] = {\n 1,\n 2};\nvoid f() {\n}\n"), [(5, 2)])

    def test_limits(self):
        body = "  x();\n"
        self.assertEqual(run("sizes", {"src/os/a.cpp": "void f() {\n" + body * 68 + "}\n"})[0], 0)
        self.assertIn("function of 71 lines", run("sizes", {"src/os/a.cpp": "void f() {\n" + body * 69 + "}\n"})[1])


class Texts(unittest.TestCase):
    def test_notes_and_paths(self):
        self.assertIn("README.md:2", run("texts", {"README.md": "fine\nTO" + "DO: later\n"})[1])
        self.assertIn("one machine", run("texts", {"tests/a.py": 'open("/ho' + 'me/me/x")\n'})[1])
        self.assertEqual(run("texts", {"tests/run": "d=$(mktemp -d /tmp/x.XXXXXX)\nls /usr/bin\n"})[0], 0)


class Headers(unittest.TestCase):
    @mock.patch.dict(os.environ, DDLAUNCH_TEST_TIER="release")
    def test_self_contained(self):
        self.assertEqual(run("headers", {"include/ddlaunch/a.hpp": "#pragma once\n#include <string>\nstd::string f();\n"})[0], 0)
        self.assertIn("does not compile alone as c++23",
                      run("headers", {"src/os/a.hpp": "#pragma once\nstd::string f();\n"})[1])

    def test_public_is_cxx17_and_c99(self):
        self.assertIn("as c++17", run("headers", {"include/ddlaunch/a.hpp": "#pragma once\n#include <concepts>\n"
                                                  "template <std::integral T> T f();\n"})[1])
        self.assertIn("as c99", run("headers", {"include/ddlaunch/d.h": "#ifndef D\n#define D\nint f(bool b);\n#endif\n"})[1])


def places(result: tuple[int, str]) -> list[str]:
    status, out = result
    found = re.findall(r"^(\S+:\d+): ", out, re.MULTILINE)
    assert status == (1 if found else 0), out
    return found


def ours(name: str) -> dict[str, str]:
    return {name: (tree.REPOSITORY / name).read_text()}


class Artefacts(unittest.TestCase):
    def test_by_name_and_by_content(self):
        files = {"q.data": "", "src/q.data.old": "", "notes": "PERFILE2h", "core": "\x7fELF", "iris.data": "5.1,3.5"}
        self.assertEqual(places(run("artefacts", files)), ["core:1", "notes:1", "q.data:1", "src/q.data.old:1"])


class Wording(unittest.TestCase):
    PINNED = {"src/a.cpp": 'fail(name + " has run out of "\n     "purple ink; try a pencil");\n',
              "tests/unit/a_test.cpp": '\nEXPECT_EQ(why, "h0 has run out of purple ink; try a pencil");\n'}

    def beside(self, name: str, text: str) -> tuple[int, str]:
        return run("wording", self.PINNED | {name: text})

    def test_a_second_pin_is_named_with_the_first(self):
        for name, text in (("tests/b.py", 'assert "run out of purple ink" in err'),
                           ("tests/b.py", r'ROWS = [(1, rf"{node} \w+ out of purple " "ink; try")]'),
                           ("tests/b.cpp", 'Row row = {R"(run out of purple ink)"};')):
            result = self.beside(name, text)
            self.assertEqual(places(result), ["src/a.cpp:1"], text)
            self.assertIn(f"is pinned in {name}:1, tests/unit/a_test.cpp:2: ", result[1])

    def test_what_is_no_second_pin(self):
        for name, text in (("tests/b.py", 'assert "out of purple ink" in err'),
                           ("tests/b.py", 'def test():\n    """run out of purple ink"""'),
                           ("tests/b.py", 'assert code == 2, "run out of purple ink"'),
                           ("tests/b.py", 'say("squids never run out of purple ink")'),
                           ("tests/b.cpp", '// "run out of purple ink"'),
                           ("tests/data/b.py", 'say("run out of purple ink")'),
                           ("tests/scenario/b.txt", '"run out of purple ink"'),
                           ("tests/unit/a_test.cpp", 'f("run out of purple ink");\ng("run out of purple ink");')):
            self.assertEqual(places(self.beside(name, text)), [], text)

    def test_messages_with_a_phrase_in_common(self):
        files = {"src/b.cpp": 'fail("run out of purple ink twice");',
                 "tests/b.cpp": 'f("run out of purple ink twice");'}
        self.assertEqual(places(run("wording", self.PINNED | files)), [])

    def test_foreign_text(self):
        files = dict.fromkeys(("src/a.cpp", "tests/a.cpp", "tests/b.cpp"), 'f("Traceback (most recent call last)");')
        self.assertEqual(places(run("wording", files)), [])


class ClangTidy(unittest.TestCase):
    PROJECT = {**ours(".clang-tidy"), "src/a.hpp": "#pragma once\n",
               "CMakeLists.txt": "cmake_minimum_required(VERSION 4.4)\nproject(a CXX)\nfile(GLOB all src/*.cpp)\n"
                                 "add_library(a ${all})\n"}
    FAULTY = "bool same(int a) { return a == a; }\n"
    OLD = FAULTY + "".join(f"int number{index}();\n" for index in range(9))

    def setUp(self):
        folder = tempfile.TemporaryDirectory()
        self.addCleanup(folder.cleanup)
        self.cache = Path(folder.name)
        variables = mock.patch.dict(os.environ, DDLAUNCH_LINT_CACHE=folder.name)
        variables.start()
        self.addCleanup(variables.stop)

    def after(self, files: dict[str, str]) -> tuple[int, str]:
        return run("clang_tidy", self.PROJECT | files, self.PROJECT | {"src/old.cpp": self.OLD})

    def test_moves_comments_and_includes_are_no_changes(self):
        moved = '#include "a.hpp"\n' + self.OLD.replace("}", "}  // always")
        self.assertEqual(self.after({"src/moved.cpp": moved}), (0, "0 changed files\nclean\n"))

    def test_changed_lines_alone(self):
        result = self.after({"src/moved.cpp": self.OLD + self.FAULTY.replace("same", "too"),
                             "src/untracked.cpp": '#include "b.hpp"\n' + self.FAULTY,
                             "src/a.hpp": "#pragma once\ninline " + self.FAULTY,
                             "src/b.hpp": "int defined_in_a_header = 1;\n"})
        self.assertEqual(places(result), ["src/a.hpp:2", "src/b.hpp:1", "src/moved.cpp:11", "src/untracked.cpp:2"])

    def test_a_finding_in_a_unity_batch_names_its_file(self):
        batched = self.PROJECT["CMakeLists.txt"] + "set_target_properties(a PROPERTIES UNITY_BUILD ON)\n"
        result = self.after({"CMakeLists.txt": batched, "src/old.cpp": self.OLD,
                             "src/new.cpp": "int first = number0();\n", "src/a.cpp": "int number0();\n",
                             "src/other.cpp": self.FAULTY.replace("same", "too")})
        self.assertEqual(places(result), ["src/other.cpp:1"])

    @mock.patch.dict(os.environ, DDLAUNCH_TEST_TIER="full")
    def test_findings_are_kept_until_an_included_file_changes(self):
        files = {"src/new.cpp": '#include "b.hpp"\n' + self.FAULTY, "src/b.hpp": '#include "c.hpp"\n', "src/c.hpp": ""}
        self.assertEqual(places(self.after(files)), ["src/new.cpp:2"])
        (entry,) = self.cache.iterdir()
        written = entry.stat().st_mtime_ns
        self.assertEqual(places(self.after(files)), ["src/new.cpp:2"])
        self.assertEqual(entry.stat().st_mtime_ns, written)
        files["src/c.hpp"] = "int defined_in_a_header = 1;\n"
        self.assertEqual(places(self.after(files)), ["src/c.hpp:1", "src/new.cpp:2"])

    def test_an_error_counts_in_any_line(self):
        self.assertEqual(places(self.after({"src/old.cpp": "int same;\n" + self.OLD})), ["src/old.cpp:2"])


class Python(unittest.TestCase):
    def test_style(self):
        old = ours("pyproject.toml") | {"a.py": "import os\n\nf = lambda: 1\nprint(os.sep)\n"}
        self.assertEqual(places(run("python_style", old, old)), [])
        new = old | {"a.py": "import os\n\nf = lambda: 1\ng = lambda: 2\n"}
        self.assertEqual(places(run("python_style", new, old)), ["a.py:1", "a.py:4"])

    def test_types(self):
        old = "def old(a): ...\nnumber: int = ''\n"
        new = old + "def new(a): ...\ndef typed(a: int) -> None: ...\n"
        result = run("python_types", {"src/a.py": new}, {"src/a.py": old})
        self.assertEqual(places(result), ["src/a.py:2", "src/a.py:3"])


if __name__ == "__main__":
    unittest.main(verbosity=2)
