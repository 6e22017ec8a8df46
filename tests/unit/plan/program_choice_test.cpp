// What is executed, and by which Python: the rules one by one, on a made-up file system.
#include "plan/program/program_choice.hpp"

#include <gmock/gmock.h>
#include <gtest/gtest.h>

#include <algorithm>

#include "support/messages.hpp"
#include "unit/plan/plan_fixture.hpp"

namespace ddl::plan::testing {
namespace {

using ::testing::ElementsAre;
using ::testing::HasSubstr;
using Words = std::vector<std::string>;

Program program_of(const Requested& requested, const HostFacts& host) {
    const Result<LaunchPlan> plan = make_plan(requested, host);
    EXPECT_TRUE(plan.has_value()) << plan.error().message;
    return plan ? plan->program : Program{};
}

TEST(ProgramChoice, APyFileGoesToPython) {
    const Program program = program_of(request({}, {"train.py", "--lr", "1", "--", "x"}), machine());
    EXPECT_THAT(program.argv, ElementsAre("/usr/bin/python3", "-u", "train.py", "--lr", "1", "--", "x"));
    EXPECT_EQ(program.python_source, "PATH");
}

TEST(ProgramChoice, APyFileGoesToPythonEvenIfItCouldBeExecuted) {
    const HostFacts host = machine({{"./run.py", executable_file("#!/u")}});
    EXPECT_THAT(program_of(request({}, {"./run.py"}), host).argv, ElementsAre("/usr/bin/python3", "-u", "./run.py"));
}

TEST(ProgramChoice, ProgramsAndScriptsThatMayBeExecutedAre) {
    const HostFacts host = machine({{"./digits", elf_file()}, {"./run.sh", executable_file("#!/b")}});
    EXPECT_THAT(program_of(request({}, {"./digits", "-x"}), host).argv, ElementsAre("./digits", "-x"));
    EXPECT_EQ(program_of(request({}, {"./digits"}), host).python_source, "");
    EXPECT_THAT(program_of(request({}, {"./run.sh"}), host).argv, ElementsAre("./run.sh"));
}

TEST(ProgramChoice, TheFileThatWasLookedAtIsTheOneThatRuns) {
    const HostFacts host = machine({{"digits", elf_file()}, {"/usr/bin/digits", elf_file()}});
    EXPECT_THAT(program_of(request({}, {"digits"}), host).argv, ElementsAre("./digits"));
}

TEST(ProgramChoice, EverythingElseGoesToPython) {
    const HostFacts host = machine({{"script", plain_file("#!/b")},
                                    {"data", executable_file("abcd")},
                                    {"empty", executable_file("")},
                                    {"package", {true, true, true, ""}},
                                    {"package/__main__.py", plain_file()}});
    for (const char* name : {"script", "data", "empty", "package"}) {
        EXPECT_THAT(program_of(request({}, {name}), host).argv, ElementsAre("/usr/bin/python3", "-u", name));
    }
}

TEST(ProgramChoice, ModulesNeedNoFile) {
    const Program program = program_of(request({{Flag::kModule, "1"}}, {"pkg.train", "-m"}), machine());
    EXPECT_THAT(program.argv, ElementsAre("/usr/bin/python3", "-u", "-m", "pkg.train", "-m"));
}

TEST(ProgramChoice, NoPythonLooksInPath) {
    const HostFacts host = machine({{"/usr/bin/echo", elf_file()}, {"./tool", executable_file("abcd")}});
    EXPECT_THAT(program_of(request({{Flag::kNoPython, "1"}}, {"echo", "hi"}), host).argv, ElementsAre("echo", "hi"));
    EXPECT_THAT(program_of(request({{Flag::kNoPython, "1"}}, {"./tool"}), host).argv, ElementsAre("./tool"));
}

TEST(ProgramChoice, RunPathGoesToPythonWhateverTheFileIs) {
    const HostFacts host = machine({{"./run", executable_file("#!/u")}});
    EXPECT_THAT(program_of(request({{Flag::kRunPath, "1"}}, {"./run"}), host).argv,
                ElementsAre("/usr/bin/python3", "-u", "./run"));
    EXPECT_THAT(program_of(request({{Flag::kRunPath, "1"}, {Flag::kNoPython, "1"}}, {"./run"}), host).argv,
                ElementsAre("/usr/bin/python3", "-u", "./run"));
}

TEST(ProgramChoice, RunPathGoesBeforeModuleAndTakesPythonsOptions) {
    EXPECT_THAT(program_of(request({{Flag::kRunPath, "1"}, {Flag::kModule, "1"}}), machine()).argv,
                ElementsAre("/usr/bin/python3", "-u", "train.py"));
    EXPECT_THAT(program_of(request({{Flag::kRunPath, "1"}}, {"-O", "train.py"}), machine()).argv,
                ElementsAre("/usr/bin/python3", "-u", "-O", "train.py"));
}

TEST(ProgramChoice, OnTorchrunsLineEveryPythonScriptGoesToTheEnvironmentsPython) {
    const HostFacts host =
        machine({{"./tool", executable_file("#!/opt/python3")}, {"./run.sh", executable_file("#!/bin/sh")}});
    Requested requested = request({}, {"./tool"});
    EXPECT_THAT(program_of(requested, host).argv, ElementsAre("./tool"));
    requested.says_torchrun = true;
    EXPECT_THAT(program_of(requested, host).argv, ElementsAre("/usr/bin/python3", "-u", "./tool"));
    requested.program = {"./run.sh"};
    EXPECT_THAT(program_of(requested, host).argv, ElementsAre("./run.sh"));
}

TEST(ProgramChoice, ANameWithTheMacroIsNotLookedFor) {
    EXPECT_THAT(program_of(request({}, {"train${local_rank}.py"}), machine()).argv,
                ElementsAre("/usr/bin/python3", "-u", "train${local_rank}.py"));
    EXPECT_THAT(program_of(request({{Flag::kNoPython, "1"}}, {"./w${local_rank}"}), machine()).argv,
                ElementsAre("./w${local_rank}"));
}

TEST(ProgramChoice, SaysWhatIsWrong) {
    struct Bad {
        std::vector<Given> given;
        Words program;
        std::string error;
    };
    const HostFacts host = machine({{"./digits", plain_file("\x7F"
                                                            "ELF")},
                                    {"./tool", plain_file("abcd")},
                                    {"./dir", {true, true, true, ""}}});
    const Bad table[] = {
        {{}, {}, "no program to run; try: ddlaunch --standalone --nproc-per-node 2 train.py"},
        {{}, {""}, "no program to run; try: ddlaunch --standalone --nproc-per-node 2 train.py"},
        {{},
         {"missing.py"},
         "\"missing.py\": no such file; for a Python module try -m, and put ddlaunch's own options before the script"},
        {{}, {"./digits"}, "\"./digits\": is a program, but is not executable; try chmod +x"},
        {{{Flag::kNoPython, "1"}}, {"./none"}, "\"./none\": no such file"},
        {{{Flag::kNoPython, "1"}}, {"./dir"}, "\"./dir\": is a directory"},
        {{{Flag::kNoPython, "1"}}, {"./tool"}, "\"./tool\": is not executable; try chmod +x"},
        {{{Flag::kNoPython, "1"}},
         {"digits"},
         "\"digits\": no such program in PATH; for one in this directory try ./digits"},
        {{{Flag::kNoPython, "1"}, {Flag::kModule, "1"}},
         {"m"},
         "--module: contradicts --no-python" + messages::kLeaveOneOut},
    };
    for (const Bad& bad : table) {
        Requested requested = request({}, bad.program);
        for (const Given& one : bad.given) {
            requested.set(one.flag, {one.text, spelling(one.flag), true});
        }
        EXPECT_EQ(error_of(requested, host), bad.error);
    }
}

TEST(ProgramChoice, WhatCannotBeStartedIsNotTried) {
    HostFacts host = machine({{"./old.sh", executable_file("#!/no/sh\n")},
                              {"./text", executable_file("text")},
                              {"/usr/bin/odd", executable_file("#!/no/sh\n")},
                              {"folder", {true, true, true, ""}}});
    host.refuses_to_execute = [](const std::string& /*path*/) {
        return true;
    };
    EXPECT_THAT(error_of(request({}, {"./old.sh"}), host), HasSubstr("\"./old.sh\": its first line names \"/no/sh\""));
    EXPECT_THAT(error_of(request({{Flag::kNoPython, "1"}}, {"./text"}), host), HasSubstr("neither a binary nor"));
    EXPECT_THAT(error_of(request({{Flag::kNoPython, "1"}}, {"odd"}), host), HasSubstr("\"odd\": its first line"));
    for (const Given& how : {Given{Flag::kQuiet, "1"}, Given{Flag::kRunPath, "1"}}) {
        EXPECT_THAT(error_of(request({how}, {"folder"}), host),
                    HasSubstr("\"folder\": is a directory without __main__.py"));
    }
}

TEST(ProgramChoice, AProgramIsLookedForInTheWorkersPath) {
    const HostFacts host = machine({{"/mine/tool", elf_file()}});
    Requested requested = request({{Flag::kNoPython, "1"}}, {"tool"});
    EXPECT_THAT(error_of(requested, host), HasSubstr("no such program in PATH"));
    requested.inherited.push_back({"PATH", "/mine", "--env"});
    EXPECT_EQ(error_of(requested, host), "no error");
}

// "python train.py" with ddlaunch in front.
TEST(ProgramChoice, APythonInFrontRunsTheRest) {
    const HostFacts host = machine({{"/opt/c/bin/python3.12", elf_file()}});
    const auto of = [&host](const Words& words) {
        return program_of(request({}, words), host).argv;
    };
    EXPECT_THAT(of({"python3", "train.py", "-x"}), ElementsAre("/usr/bin/python3", "-u", "train.py", "-x"));
    EXPECT_THAT(of({"/opt/c/bin/python3.12", "-O", "-m", "pkg"}),
                ElementsAre("/opt/c/bin/python3.12", "-u", "-O", "-m", "pkg"));
    EXPECT_THAT(of({"python3", "-uc", "pass"}), ElementsAre("/usr/bin/python3", "-uc", "pass"));
    EXPECT_EQ(program_of(request({}, {"python3", "train.py"}), host).python_source, "command line");
    EXPECT_EQ(command_digest(program_of(request({}, {"python3", "train.py"}), host)),
              command_digest(program_of(request({}, {"train.py"}), host)))
        << "one job, whoever types it";
    EXPECT_THAT(error_of(request({}, {"python3", "gone.py"}), host), HasSubstr("\"gone.py\": no such file"));
    EXPECT_THAT(error_of(request({}, {"python3.9", "train.py"}), host), HasSubstr("no such program in PATH"));
}

TEST(ProgramChoice, AFileCalledPythonGoesFirstIfItCanRun) {
    const FileFacts folder = {true, true, true, ""};
    EXPECT_THAT(program_of(request({}, {"python3", "train.py"}), machine({{"python3", folder}})).argv,
                ElementsAre("/usr/bin/python3", "-u", "train.py"));
    EXPECT_THAT(
        program_of(request({}, {"python3"}), machine({{"python3", folder}, {"python3/__main__.py", plain_file()}}))
            .argv,
        ElementsAre("/usr/bin/python3", "-u", "python3"));
    EXPECT_THAT(program_of(request({}, {"python3"}), machine({{"python3", elf_file()}})).argv,
                ElementsAre("./python3"));
}

TEST(ProgramChoice, RunsAProgramFromPathUnlessAFileHereHasItsName) {
    const HostFacts host = machine({{"/usr/bin/perf", elf_file()},
                                    {"perf", {true, true, true, ""}},
                                    {"/usr/bin/env", elf_file()},
                                    {"/usr/bin/run", elf_file()},
                                    {"run", plain_file()}});
    for (const Words& words : {Words{"perf", "stat", "./train"}, {"perf", "python3", "train.py"}, {"env", "./train"}}) {
        EXPECT_EQ(program_of(request({}, words), host).argv, words);
    }
    EXPECT_THAT(program_of(request({}, {"run"}), host).argv, ElementsAre("/usr/bin/python3", "-u", "run"));
    Requested separated = request({}, {"perf", "--", "./train"});
    separated.separator = 1;
    EXPECT_THAT(with_program_as_run(separated, host).program, ElementsAre("perf", "--", "./train"));
}

TEST(ProgramChoice, SaysWhatToTypeInstead) {
    const HostFacts host = machine({{"/usr/bin/nohup", elf_file()},
                                    {"/usr/bin/srun", elf_file()},
                                    {"/usr/bin/mpirun", elf_file()},
                                    {"/usr/bin/ps", elf_file()},
                                    {"/usr/bin/test", elf_file()}});
    const std::pair<Words, const char*> table[] = {
        {{"torchrun.exe"}, "did you mean torchrun?"},
        {{"A=1", "x.py"}, "for a variable try --env A=1"},
        {{"nproc_per_node=2", "x.py"}, "did you mean --nproc_per_node=2?"},
        {{"nohup", "-x", "torchrun", "x.py"}, "try nohup -x ddlaunch torchrun ..."},
        {{"srun", "./train"}, "put srun in front of ddlaunch"},
        {{"mpirun", "./train"}, "remove \"mpirun\""},
        {{"test"}, "ddlaunch test ..."},
        {{"uv", "run", "python3", "x.py"}, "try uv run ddlaunch python3 ..."},
        {{"torchrun --nnodes=1 x.py"}, "the quotes make it a single file name; remove them"},
        {{"python3 x.py"}, "remove them"},
        {{"train.py --lr 1"}, "remove them"},
        {{"ps"}, "`ddlaunch status`"},
        {{"kill"}, "`ddlaunch stop`"},
        {{"logs"}, "not one of the commands"},
        {{"my train.py"}, "for a Python module try -m"},
        {{"train.py\r"}, "has a carriage return"},
        {{"\u201Ctrain.py\u201D"}, "try train.py"},
    };
    for (const auto& [words, advice] : table) {
        EXPECT_THAT(error_of(request({}, words), host), HasSubstr(advice)) << words.front();
    }
    EXPECT_THAT(error_of(request({{Flag::kRunPath, "1"}}, {"python3", "x.py"}), host), HasSubstr("leave it out"));
}

TEST(PythonChoice, OneThatWasNamedMustBeThere) {
    EXPECT_EQ(error_of(request({{Flag::kPython, "/gone/python"}})), "--python (/gone/python): no such file");
    EXPECT_EQ(error_of(request({}), machine({}, {"PYTHON_EXEC=/gone/python"})),
              "PYTHON_EXEC (/gone/python): no such file");
    EXPECT_THAT(error_of(request({}), machine({}, {"PYTHON_EXEC=python9"})), HasSubstr("no such program in PATH"));
    EXPECT_EQ(error_of(request({}), machine({}, {"PYTHON_EXEC=python3"})), "no error") << "by PATH";
}

// Everything a Python can be found by, and then less and less of it.
TEST(PythonChoice, GoesThroughItsSourcesInOrder) {
    const Files files = {{"/opt/ddl/python3", elf_file()},
                         {"/opt/ddl/python", elf_file()},
                         {"/opt/ddl/../pyvenv.cfg", plain_file("home")},
                         {"/venv/bin/python", elf_file()},
                         {"/own/python", elf_file()}};
    HostFacts host = machine(files, {"PYTHON_EXEC=/own/python", "VIRTUAL_ENV=/venv"});
    EXPECT_EQ(program_of(request({{Flag::kPython, "/venv/bin/python"}}), host).argv.front(), "/venv/bin/python");
    EXPECT_EQ(program_of(request({{Flag::kPython, "python3"}}), host).argv.front(), "/usr/bin/python3");
    EXPECT_EQ(program_of(request({}), host).argv.front(), "/own/python");
    EXPECT_EQ(program_of(request({}), host).python_source, "PYTHON_EXEC");

    host = machine(files, {"PYTHON_EXEC=", "VIRTUAL_ENV=/venv"});
    EXPECT_EQ(program_of(request({}), host).argv.front(), "/opt/ddl/python3");
    EXPECT_EQ(program_of(request({}), host).python_source, "next to /opt/ddl/ddlaunch");

    Files fewer = files;
    fewer.erase("/opt/ddl/python3");
    host = machine(fewer, {"VIRTUAL_ENV=/venv"});
    EXPECT_EQ(program_of(request({}), host).argv.front(), "/opt/ddl/python");

    fewer.erase("/opt/ddl/python");
    host = machine(fewer, {"VIRTUAL_ENV=/venv", "PATH=/venv/bin/:/usr/bin"});
    EXPECT_EQ(program_of(request({}), host).argv.front(), "/venv/bin/python");
    EXPECT_EQ(program_of(request({}), host).python_source, "VIRTUAL_ENV");

    host = machine(fewer);
    EXPECT_EQ(program_of(request({}), host).argv.front(), "/usr/bin/python3");
    EXPECT_EQ(program_of(request({}), host).python_source, "PATH");

    host.environment = {"PATH=/old"};
    const auto probe = host.probe;
    host.probe = [probe](const std::string& path) {
        return path == "/old/python" ? elf_file() : probe(path);
    };
    EXPECT_EQ(program_of(request({}), host).argv.front(), "/old/python");
}

// The first Python in PATH is the active environment's, whatever made it active.
TEST(PythonChoice, APythonBesideUsInPathWaitsForItsTurn) {
    struct Row {
        const char* path;
        const char* environment;
        const char* python;
        const char* source;
        bool noted;
    };
    const Row table[] = {
        {"PATH=/venv/bin:/usr/bin", "VIRTUAL_ENV=/venv", "/venv/bin/python", "VIRTUAL_ENV", false},
        {"PATH=/conda/bin:/usr/bin", "CONDA_PREFIX=/conda", "/conda/bin/python3", "PATH", false},
        {"PATH=/conda/bin:/venv/bin:/usr/bin", "VIRTUAL_ENV=/venv", "/conda/bin/python3", "PATH", true},  // conda run
        {"PATH=/usr/bin", "VIRTUAL_ENV=/venv", "/usr/bin/python3", "PATH", true},  // sbatch from another shell
        {"PATH=/pyenv/shims:/usr/bin", "VIRTUAL_ENV=/venv", "/pyenv/shims/python", "PATH", false},
        {"PATH=/usr/bin", "VIRTUAL_ENV=/gone", "/usr/bin/python3", "PATH", false},
        {"PATH=/usr/bin", "VIRTUAL_ENV=", "/usr/bin/python3", "PATH", false},
    };
    for (const Row& row : table) {
        HostFacts host = machine({{"/venv/bin/python", elf_file()},
                                  {"/conda/bin/python3", elf_file()},
                                  {"/pyenv/shims/python", executable_file("#!/u")}},
                                 {row.path, row.environment});
        host.invoked_as = "/usr/bin/ddlaunch";
        const Result<LaunchPlan> plan = make_plan(request({}), host);
        ASSERT_TRUE(plan) << row.path;
        EXPECT_EQ(plan->program.argv.front(), row.python) << row.path;
        EXPECT_EQ(plan->program.python_source, row.source) << row.path;
        const auto note = std::string("VIRTUAL_ENV has no effect: ") + row.python +
                          " comes first in PATH; to use the virtual environment, try --python /venv/bin/python";
        EXPECT_EQ(std::count(plan->notes.begin(), plan->notes.end(), note), row.noted ? 1 : 0) << row.path;
    }
}

TEST(PythonChoice, ALauncherInAnEnvironmentMeansThatOneWhicheverIsActive) {
    HostFacts host = machine({{"env/bin/python3", elf_file()},
                              {"env/bin/../pyvenv.cfg", plain_file("home")},
                              {"/venv/bin/python", elf_file()}},
                             {"VIRTUAL_ENV=/venv"});
    host.invoked_as = "env/bin/ddlaunch";
    EXPECT_EQ(program_of(request({}), host).argv.front(), "env/bin/python3");
    EXPECT_EQ(program_of(request({}), host).python_source, "next to env/bin/ddlaunch");
}

TEST(PythonChoice, AnEnvironmentWithoutAPythonIsPassedOver) {
    HostFacts host = machine({{"/opt/ddl/../pyvenv.cfg", plain_file("home")}, {"/venv/bin/python", elf_file()}},
                             {"VIRTUAL_ENV=/venv", "PATH=/venv/bin"});
    EXPECT_EQ(program_of(request({}), host).argv.front(), "/venv/bin/python");
}

TEST(PythonChoice, ALauncherFoundInPathHasItsFolderToo) {
    HostFacts host = machine({{"/usr/local/bin/torchrun", elf_file()}, {"/usr/local/bin/python", elf_file()}});
    host.invoked_as = "torchrun";
    EXPECT_EQ(program_of(request({}), host).argv.front(), "/usr/local/bin/python");
    EXPECT_EQ(program_of(request({}), host).python_source, "PATH");
}

TEST(PythonChoice, ALauncherFoundInPathMayLieInAnEnvironment) {
    HostFacts host = machine({{"/e/bin/torchrun", elf_file()},
                              {"/e/bin/python", elf_file()},
                              {"/e/bin/../pyvenv.cfg", plain_file("home")},
                              {"/usr/bin/torchrun", elf_file()},
                              {"/venv/bin/python", elf_file()}});
    host.invoked_as = "torchrun";
    host.environment = {"VIRTUAL_ENV=/venv", "PATH=/none:/e/bin:/usr/bin"};
    EXPECT_EQ(program_of(request({}), host).argv.front(), "/e/bin/python");
    host.environment = {"PATH=/usr/bin:/e/bin"};  // the first one is the one that was called
    EXPECT_EQ(program_of(request({}), host).argv.front(), "/usr/bin/python3");
}

TEST(PythonChoice, ALauncherInTheRootOrInNoFolderAtAll) {
    HostFacts host = machine();
    host.invoked_as = "";
    EXPECT_EQ(program_of(request({}), host).argv.front(), "/usr/bin/python3");
    host.invoked_as = "not-in-path";
    EXPECT_EQ(program_of(request({}), host).python_source, "PATH");
    host = machine({{"ddlaunch", elf_file()}, {"./ddlaunch", elf_file()}, {"./python3", elf_file()}});
    host.invoked_as = "ddlaunch";
    host.environment = {"PATH=:/usr/bin"};  // an empty entry is the working directory
    EXPECT_EQ(program_of(request({}), host).argv.front(), "./python3");
}

TEST(PythonChoice, AFolderOrAFileWithoutRunBitIsNoPython) {
    const HostFacts host = machine({{"/opt/ddl/python3", {true, true, true, ""}}, {"/opt/ddl/python", plain_file()}});
    EXPECT_EQ(program_of(request({}), host).argv.front(), "/usr/bin/python3");
}

TEST(PythonChoice, NoneAtAllIsSaid) {
    HostFacts host = machine();
    host.environment = {"PATH=/nowhere"};
    EXPECT_EQ(error_of(request({}), host),
              "\"train.py\": no python3 or python in PATH to run it with; set PYTHON_EXEC, or try --no-python");
}

TEST(CommandDigest, LeavesTheInterpretersPathOut) {
    const Program here{{"/usr/bin/python3", "-u", "train.py", "a"}, "PATH"};
    const Program there{{"/venv/bin/python", "-u", "train.py", "a"}, "VIRTUAL_ENV"};
    EXPECT_EQ(command_digest(here), command_digest(there));
}

TEST(CommandDigest, TellsProgramsArgumentsAndTheirBoundsApart) {
    const auto digest_of = [](const Words& argv) {
        return command_digest(Program{argv, ""});
    };
    EXPECT_NE(digest_of({"a", "b"}), digest_of({"a", "c"}));
    EXPECT_NE(digest_of({"a", "b"}), digest_of({"c", "b"}));
    EXPECT_NE(digest_of({"a", "bc"}), digest_of({"ab", "c"}));
    EXPECT_NE(digest_of({"a", ""}), digest_of({"a"}));
    EXPECT_EQ(digest_of({"a", "b"}).size(), 16U);
}

TEST(CommandDigest, IsInThePlan) {
    const Result<LaunchPlan> plan = make_plan(request({}, {"train.py", "x"}), machine());
    ASSERT_TRUE(plan.has_value());
    EXPECT_EQ(plan->rendezvous.command_digest, command_digest(plan->program));
}

}  // namespace
}  // namespace ddl::plan::testing
