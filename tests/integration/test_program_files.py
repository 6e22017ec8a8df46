"""Which files a program reports as its own, and which as its output."""
import os
import py_compile
import subprocess
from pathlib import Path

import pytest
from harness.fixtures import PYTHON, python_package

pytestmark = pytest.mark.release_only  # a sanitized program gets no shim

START = """
import os, runpy, subprocess, sys, threading
from ddlaunch._program_facts import describe_files
def read(*names):
    for name in names:
        open(os.path.expanduser(name)).close()
def open_training():
    return describe_files(lambda fact, value: print(fact.name, os.path.relpath(value.rpartition("=")[2])))
"""


def write(folder, files):
    for name, text in files.items():
        (folder / name).parent.mkdir(parents=True, exist_ok=True)
        (folder / name).write_text(text)


def reported(project, program, **variables):
    write(project, {"train.py": START + program})
    env = {"PATH": os.environ["PATH"], "PYTHONPATH": python_package(), **variables}
    done = subprocess.run([PYTHON, "train.py"], cwd=project, env=env, text=True, stdout=subprocess.PIPE, check=True)
    return set(done.stdout.splitlines()) - {"MODULE train.py"}


def test_modules_count_however_they_are_run(tmp_path):
    write(tmp_path, dict.fromkeys(["plain.py", "run.py", "text.py", "late.py", "early_code.py", "late_code.py"], ""))
    for name in ("early_code", "late_code"):
        py_compile.compile(tmp_path / f"{name}.py", tmp_path / f"{name}.pyc")
        (tmp_path / f"{name}.py").unlink()
    program = ("import plain, early_code; runpy.run_path('run.py'); exec(open('text.py').read())\n"
               "open_training(); import late, late_code")
    names = ("plain.py", "run.py", "text.py", "late.py", "early_code.pyc", "late_code.pyc")
    for _ in ("from source", "from cached bytecode"):
        assert reported(tmp_path, program) == {f"MODULE {name}" for name in names}


def test_only_a_record_makes_a_file_installed(tmp_path):
    write(tmp_path, {"deps/bars.py": "", "deps/a,b.txt": "", "deps/site-packages/mine.py": "",
                     "deps/bars-1.dist-info/RECORD": 'bars.py,sha256=x,0\r\n"a,b.txt",,\r\n'})
    program = "sys.path += ['deps', 'deps/site-packages']; import bars, mine; read('deps/a,b.txt'); open_training()"
    assert reported(tmp_path, program) == {"MODULE deps/site-packages/mine.py"}


def test_places_for_caches_are_left_out_but_hide_no_project(tmp_path):
    names = ["rates", ".hidden/rates.xml", ".git/HEAD", "hub/config.json", "../other.json", "../../.netrc"]
    project = tmp_path / ".cache/project"
    write(project, dict.fromkeys(names, ""))
    found = reported(project, f"read(*{names}, '/etc/passwd', '/proc/self/stat'); open_training()",
                     HOME=str(tmp_path), HF_HOME=str(project / "hub"))
    assert found == {"SETTINGS rates", "SETTINGS .hidden/rates.xml"}


GENERATES = """
subprocess.run("sleep 0.05; touch by_child.json ../generated.py", shell=True)
open("written.py", "w").close()
sys.path.append("..")
import generated, written
read("by_child.json", "cache.json", "log")
describe_pending = open_training()
open("new", "w").close()
os.replace("new", "cache.json")
thread = threading.Thread(target=lambda: open("log", "a").close())
thread.start()
thread.join()
describe_pending()
"""


def test_what_the_job_writes_is_output(tmp_path):
    write(tmp_path / "project", {"cache.json": "", "log": ""})
    assert reported(tmp_path / "project", GENERATES) == {
        "SETTINGS cache.json", "SETTINGS log", "OUTPUT cache.json", "OUTPUT log", "OUTPUT new", "OUTPUT written.py",
        "OUTPUT by_child.json"}


NATIVE = """
#include <dlfcn.h>
#include <fcntl.h>
#include <cstdio>
#include <fstream>
int main() {
    std::ifstream("stream"), std::fopen("stdio", "r"), open("plain", O_RDONLY), openat(AT_FDCWD, "log", O_RDONLY);
    std::fopen("missing", "r"), std::fopen("/etc/passwd", "r");
    std::fopen("log", "a"), open("new", O_CREAT | O_WRONLY, 0600), std::rename("new", "renamed");
    const auto file_at = reinterpret_cast<const char* (*)(std::size_t, int*)>(dlsym(RTLD_DEFAULT, "ddl_shim_file"));
    for (int index = 0, is_written = 0; const char* path = file_at(index, &is_written); ++index) {
        std::printf("%s %d\\n", path, is_written);
    }
}
"""


def test_the_shim_lists_the_files_of_an_executable(ddlaunch, tmp_path):
    write(tmp_path, {"probe.cpp": NATIVE, **dict.fromkeys(["stream", "stdio", "plain", "log"], "")})
    subprocess.run(["c++", "probe.cpp", "-o", "probe", "-ldl"], cwd=tmp_path, check=True)
    shim = Path(ddlaunch).with_name("ddlaunch-shim.so")
    listed = subprocess.check_output(["./probe"], cwd=tmp_path, env={"LD_PRELOAD": shim}, text=True)
    assert listed.splitlines() == [
        f"{tmp_path}/{entry}" for entry in ("stream 0", "stdio 0", "plain 0", "log 1", "new 1", "renamed 1")]
    assert (tmp_path / "renamed").stat().st_mode & 0o777 == 0o600
