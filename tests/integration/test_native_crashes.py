"""Where an unmodified native program has crashed, that catching it changes nothing else, and that its lines arrive."""
import json
import os
import re
import shutil
import signal
import subprocess
from pathlib import Path

import pytest
from harness.fixtures import need
from harness.launching import agent, launch_on
from harness.native import place
from harness.procfs import assert_nothing_left
from harness.waiting import TIME_SCALE, wait_until

SOURCE = "crash_probe.cpp"
OPTIMISED = "c++ -O2 -g"
STATIC = "c++ -O1 -g -static"
SEGFAULT = 128 + signal.SIGSEGV
ABORT = 128 + signal.SIGABRT
DECODE = place("trainer::decode_sample", SOURCE, "segfault")
RECURSE = place("trainer::recurse", SOURCE, "overflow")
TRACE = "--crash-stacks=trace"


@pytest.fixture
def probe(build_native):
    return build_native(SOURCE, OPTIMISED)


@pytest.fixture
def launch(run, ddlaunch):
    return lambda words, *flags, **more: run(agent(ddlaunch, ["--no-python", *words], *flags, workers_here=1), **more)


@pytest.mark.parametrize(("fault", "code", "text"), [
    ("segfault", SEGFAULT, DECODE),
    ("overflow", SEGFAULT, RECURSE),
    ("abort", ABORT, place("trainer::abort_training", SOURCE, "abort")),
    ("throw", ABORT, place("trainer::open_shard", SOURCE, "throw")),
    ("assert", ABORT, place("trainer::check_shape", SOURCE, "assert")),
    ("null_call", SEGFAULT, place("trainer::call_hook", SOURCE, "null_call")),
    ("thread", SEGFAULT, "(thread trainer::loader)"),
    ("handler_that_raises", SEGFAULT, DECODE),
    ("printf", 1, "CUDA error: out of memory"),
])
def test_both_hosts_name_rank_and_place(fault, code, text, cluster, ddlaunch, probe, mark):
    for launcher in launch_on(cluster(2), ddlaunch, [probe, fault], "--tee=3", "--log-dir=logs", env={"CULPRIT": "3"}):
        report = launcher.expect(code).err.partition("first failure: rank 3 on h1")[2]
        assert text in report, launcher.describe()
        assert "PYTHON" not in report
    assert_nothing_left(mark)


@pytest.mark.parametrize("command", ["c++ -O0 -g -no-pie", "clang++ -O2 -g", "c++ -O2 -g -gz -gdwarf-4"])
@pytest.mark.tier("release")
def test_other_compilers(command, launch, build_native):
    assert DECODE in launch([build_native(SOURCE, command), "segfault"]).expect(SEGFAULT).err


def test_stripped_code_can_be_looked_up(launch, build_native, tmp_path):
    probe = build_native(SOURCE, f"{OPTIMISED} -Wl,--build-id")
    subprocess.run(["strip", "-o", tmp_path / "train", probe], check=True)
    launch(["./train", "segfault"], "--result-file=result").expect(SEGFAULT)
    stack = json.loads((tmp_path / "result").read_text())["deaths"][0]["stack"]
    offset, build_id = re.match(r"(0x\w+) \(train, build id (\w+)\)", stack).groups()
    assert f"Build ID: {build_id}\n" in subprocess.check_output(["readelf", "-n", probe], text=True)
    assert "decode_sample" in subprocess.check_output(["addr2line", "-fe", probe, offset], text=True)


@pytest.mark.parametrize("wrapper", [["bash", "-c", '"$@" || exit 3', "-"],
                                     ["sh", "-c", 'timeout 60 env nice "$@"; exit 3', "-"]])
def test_behind_a_script(wrapper, launch, probe):
    assert DECODE in launch([*wrapper, probe, "segfault"]).expect(3).err


def test_behind_long_arguments_and_in_the_folder_of_a_sweep(launch, probe, tmp_path):
    (tmp_path / "lr=1").mkdir()
    copy = shutil.copy(probe, tmp_path / "lr=1")
    assert DECODE in launch(["env", "A=" + 5000 * "x", "nice", copy, "segfault"]).expect(128 + signal.SIGSEGV).err


@pytest.fixture
def profiler(build_native):
    return build_native("profiler.c", "cc")


@pytest.mark.parametrize("how", ["fork", "helper"])
def test_behind_a_tool(how, launch, profiler, probe):
    assert DECODE in launch(["timeout", "60", profiler, how, probe, "segfault"]).expect(SEGFAULT).err
    assert launch([profiler, how, probe, "print_and_die"], "--tee=3").expect(137).out.count("step ") == 50


def test_the_stack_behind_a_tool_is_the_programs(launch, run, ddlaunch, profiler, probe, mark):
    launch([profiler, "fork", probe, "wait_for_events"], f"--rdzv-id={mark}").wait_for_text("waiting", stream="out")
    assert "crash_probe.cpp" in run([ddlaunch, "status", "--stacks", mark]).expect(0).out


def test_a_crash_that_a_tool_hides_gets_a_warning(launch, profiler, probe):
    report = launch([profiler, "hide", probe, "segfault"]).expect(0).err
    assert re.search(r"warning: rank 0 exited with code 0 .*decode_sample", report), report


def test_a_program_that_the_arguments_do_not_name_gets_no_shim(launch, profiler):
    assert launch([profiler, "own", "--verbose", "true"]).expect(1).out == "0\n"


@pytest.mark.parametrize(("tool", "text"), [
    ("strace -o /dev/null", DECODE),
    ("numactl --localalloc", DECODE),
    ("valgrind -q", "decode_sample (crash_probe.cpp:"),
    ("gdb -batch -ex run --args", "in trainer::decode_sample"),
])
@pytest.mark.tier("release")
def test_behind_real_tools(tool, text, run, ddlaunch, probe):
    need(tool.split()[0])
    crashing, printing = (run([ddlaunch, "--tee=3", *tool.split(), probe, fault])
                          for fault in ("segfault", "print_and_die"))
    is_gdb = tool.startswith("gdb")
    assert text in crashing.expect(0 if is_gdb else SEGFAULT, 60).out + crashing.err
    assert printing.expect(0 if is_gdb else 137, 60).out.count("step ") == 50


def test_before_a_restart(launch, probe):
    assert launch([probe, "segfault"], "--max-restarts=1").expect(SEGFAULT).err.count(DECODE) == 2


def test_it_needs_no_ptrace(run, ddlaunch, probe, without_ptrace):
    env = {"LSAN_OPTIONS": "detect_leaks=0"}  # LeakSanitizer does need it
    assert DECODE in run([without_ptrace, ddlaunch, probe, "segfault"], env=env).expect(SEGFAULT).err
    launcher = run([without_ptrace, ddlaunch, TRACE, probe, "segfault"], env=env)
    assert launcher.expect(SEGFAULT).err.count("ptrace is forbidden") == 1


@pytest.mark.parametrize(("command", "words", "text"), [
    (STATIC, ["{}", "segfault"], DECODE),
    (OPTIMISED, ["{}", "thread_overflow"], RECURSE),
    (OPTIMISED, ["/usr/bin/python3", "-c", "import os; os.execv('{}', ['-', 'segfault'])"], DECODE),
])
def test_the_report_names_the_flag_for_the_rest(command, words, text, launch, build_native, mark):
    program = [word.format(build_native(SOURCE, command)) for word in words]
    assert TRACE in launch(program).expect(SEGFAULT).err
    assert text in launch(program, TRACE).expect(SEGFAULT).err
    assert_nothing_left(mark)


@pytest.mark.parametrize("flag", ["--crash-stacks=auto", TRACE])
def test_the_programs_own_handler_wins(flag, launch, probe):
    assert "crashed" not in launch([probe, "own_handler"], flag).expect(42).err


@pytest.mark.parametrize("fault", ["cancelled", "small_stack", "large_handler"])
def test_the_exit_status_is_the_one_without_the_shim(fault, launch, probe):
    launch([probe, fault]).expect(launch([probe, fault], "--crash-stacks=off").wait())


def test_slow_debug_information_costs_only_the_lines(launch, probe, tmp_path):
    shutil.copy(probe, tmp_path / "train.debug")
    subprocess.run(["objcopy", "--strip-debug", "--add-gnu-debuglink=train.debug", probe, "train"], cwd=tmp_path,
                   check=True)
    assert DECODE in launch(["./train", "segfault"]).expect(SEGFAULT).err
    (tmp_path / "train.debug").unlink()
    os.mkfifo(tmp_path / "train.debug")
    assert "trainer::segfault (train)" in launch(["./train", "segfault"]).expect(SEGFAULT).err


@pytest.mark.parametrize("wrapper", [[], ["env"]])
@pytest.mark.parametrize("preload", [{}, {"LD_PRELOAD": ""}, {"LD_PRELOAD": "libm.so.6"}])
@pytest.mark.release_only
def test_children_get_the_users_environment(preload, wrapper, launch, probe):
    lines = launch([*wrapper, probe, "child"], env=preload).expect(0).out.splitlines()
    assert [line for line in lines if "PRELOAD" in line or "SHIM" in line] == [f"{k}={v}" for k, v in preload.items()]


@pytest.mark.parametrize("wrapper", [[], ["env"]])
@pytest.mark.release_only
def test_the_auxiliary_vector_follows_the_environment(wrapper, launch, run, tmp_path):
    (tmp_path / "auxv.c").write_text("""#include <sys/auxv.h>
int main(int count, char** arguments, char** variables) {
    while (*variables++) {}
    unsigned long* pair = (unsigned long*)variables;
    while (pair[0] != AT_NULL && pair[0] != AT_PAGESZ) pair += 2;
    return pair[1] != getauxval(AT_PAGESZ);
}""")
    run(["cc", "-o", "auxv", "auxv.c"]).expect(0)
    launch([*wrapper, "./auxv"]).expect(0)


@pytest.mark.parametrize("wrapper", [[], ["sh", "-c", '"$@"', "-"]])
@pytest.mark.tier("full")
def test_a_sanitizer_reports_by_itself(wrapper, launch, build_native):
    program = build_native(SOURCE, "c++ -g -fsanitize=address")
    launcher = launch([*wrapper, program, "segfault"], env={"ASAN_OPTIONS": "exitcode=7"})
    assert "AddressSanitizer: SEGV" in launcher.expect(7).err


@pytest.mark.tier("full")
def test_the_core_dump_shows_the_fault(launch, run, ddlaunch, probe, tmp_path):
    if not Path("/proc/sys/kernel/core_pattern").read_text().startswith("core"):
        pytest.xfail("this machine keeps core dumps elsewhere")
    report = launch(["bash", "-c", 'ulimit -c unlimited; exec "$@"', "-", probe, "segfault"]).expect(SEGFAULT).err
    assert f"{tmp_path}/core" in report and "ulimit" not in report, report
    wait_until(lambda: f"{tmp_path}/core" in run([ddlaunch, "status"]).expect(1).err, "the record names the core dump")
    notes = subprocess.check_output(["eu-readelf", "-n", *tmp_path.glob("core*")], text=True)
    assert re.search(r"si_signo: 11, si_errno: 0, si_code: 1\s+fault address: 0\n", notes), notes
    stack = subprocess.check_output(["eu-stack", "-e", probe, "--core", *tmp_path.glob("core*")], text=True)
    assert re.search(r"#0 .*segfault", stack), stack


@pytest.mark.tier("full")
def test_a_debugger_can_attach_and_samples_cut_no_wait_short(launch, run, ddlaunch, probe, tmp_path, mark):
    launcher = launch([probe, "wait_for_events"], f"--rdzv-id={mark}")
    launcher.wait_for_text("waiting", stream="out")
    status = json.loads(run([ddlaunch, "status", "--sample=2", "--json", mark]).expect(0).out)
    (rank,) = status["nodes"][0]["ranks"]
    assert rank["state"] == "running"
    assert all("wait_for_events" in one["stack"] or "main" in one["stack"] for one in rank["profile"]["places"])
    assert rank["profile"]["with_stack"] > 10
    assert launcher.running, launcher.describe()
    wait_until(lambda: "wait_for_events" in subprocess.getoutput(f"eu-stack -p {rank['pid']}"), "a debugger attaches")


def test_without_the_module(run, ddlaunch, probe, tmp_path):
    shutil.copy(Path(ddlaunch).with_name("ddlaunch-shim.so"), tmp_path)
    launcher = run([ddlaunch, probe, "segfault"], env={"DDLAUNCH_MODULE_DIR": str(tmp_path)}).expect(SEGFAULT)
    assert launcher.err.count("ddlaunch-unwind.so") == 1, launcher.describe()


def printed(is_terminal):
    return b"".join(b"step %d\r\t\xff terminal %d\n" % (step, is_terminal) for step in range(50))


@pytest.mark.parametrize("flag", ["--tee=3", "--redirects=3"])
@pytest.mark.parametrize(("command", "wrapper"), [(OPTIMISED, []), (OPTIMISED, ["bash", "-c", '"$@"; exit', "-"]),
                                                  (STATIC, [])])
def test_printed_lines_outlive_a_kill(command, wrapper, flag, launch, build_native, tmp_path):
    launcher = launch([*wrapper, build_native(SOURCE, command), "print_and_die"], flag, "--log-dir=logs").expect(137)
    (log,) = tmp_path.glob("logs/**/stdout.log")
    assert log.read_bytes() == printed(command == STATIC)
    assert wrapper or "on stdout:" in launcher.err, launcher.describe()  # the shell says "Killed" on stderr


@pytest.mark.parametrize("command", [OPTIMISED, STATIC])
@pytest.mark.parametrize("redirection", ["> log 2>&1", "2>&1 | cat > log"])
def test_so_do_those_on_the_console(redirection, command, run, ddlaunch, build_native, tmp_path):
    run(["sh", "-c", f'"$@" {redirection}', "-", ddlaunch, build_native(SOURCE, command), "print_and_die"]).wait()
    log = (tmp_path / "log").read_bytes()
    assert log.startswith(printed(command == STATIC))
    assert re.search(rb"^ddlaunch: .* terminal \d$", log, re.MULTILINE), log


@pytest.mark.parametrize("command", [OPTIMISED, STATIC])
def test_printed_lines_count_as_activity(command, launch, build_native):
    launch([build_native(SOURCE, command), "print_slowly"], f"--hang-timeout={min(3, 1.5 * TIME_SCALE):g}").expect(0)


def test_the_shells_own_pipe_is_left_alone(run, ddlaunch, probe):
    shell = run(["sh", "-c", '"$@" | wc -c', "-", ddlaunch, probe, "print_and_die"]).expect(0)
    assert shell.out == "0\n" and "SIGKILL" in shell.err, shell.describe()


def test_off_loads_nothing(launch):
    program = ["grep", "-c", "ddlaunch-shim", "/proc/self/maps"]
    launch(program).expect(0)
    launch(program, "--crash-stacks=off").expect(1)
