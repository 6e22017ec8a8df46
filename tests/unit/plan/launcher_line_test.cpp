// Every spelling of a launcher's name, and what only looks like one.
#include "plan/launchers/launcher_line.hpp"

#include <gmock/gmock.h>
#include <gtest/gtest.h>

#include "plan/program/python_call.hpp"
#include "plan/shell_words.hpp"

namespace ddl::plan::testing {
namespace {

using ::testing::ElementsAre;
using ::testing::HasSubstr;

std::optional<LauncherLine> line_of(const std::string& words, bool as_module = false) {
    const auto line = find_launcher_line(*shell_split(words), as_module);
    EXPECT_TRUE(line.has_value()) << words;
    return line ? *line : std::nullopt;
}

TEST(LauncherLine, IsFoundInEverySpelling) {
    struct Row {
        const char* words;
        Launcher launcher;
        const char* program;
    };
    const Row table[] = {
        {"torchrun", Launcher::kTorchrun, ""},
        {"torch.distributed.run", Launcher::kTorchrun, ""},
        {"/opt/conda/bin/torchrun", Launcher::kTorchrun, "/opt/conda/bin/torchrun"},
        {"python -m torch.distributed.run", Launcher::kTorchrun, "python"},
        {"python3 -mtorch.distributed.run", Launcher::kTorchrun, "python3"},
        {"/usr/bin/python3.11 -u -W ignore -X dev -m torch.distributed.run", Launcher::kTorchrun,
         "/usr/bin/python3.11"},
        {"python3.13t -um torch.distributed.launch", Launcher::kTorchLaunch, "python3.13t"},
        {"python /x/site-packages/torch/distributed/launch.py", Launcher::kTorchLaunch, "python"},
        {"python -O /opt/conda/bin/torchrun", Launcher::kTorchrun, "python"},
        {"deepspeed", Launcher::kDeepspeed, ""},
        {"bin/ds", Launcher::kDeepspeed, "bin/ds"},
        {"python -m deepspeed.launcher.runner", Launcher::kDeepspeed, "python"},
        {"accelerate", Launcher::kAccelerate, ""},
        {"python -m accelerate.commands.accelerate_cli", Launcher::kAccelerate, "python"},
        {"accelerate-launch", Launcher::kAccelerateLaunch, ""},
        {"python -m accelerate.commands.launch", Launcher::kAccelerateLaunch, "python"},
    };
    for (const Row& row : table) {
        const std::optional<LauncherLine> line = line_of(std::string(row.words) + " --flag x.py -m y");
        ASSERT_TRUE(line) << row.words;
        EXPECT_EQ(line->launcher, row.launcher) << row.words;
        EXPECT_EQ(line->program, row.program) << row.words;
        EXPECT_THAT(line->words, ElementsAre("--flag", "x.py", "-m", "y")) << row.words;
    }
}

TEST(LauncherLine, ProgramsOfUsersAreNone) {
    for (const char* words :
         {"", "train.py", "python", "python train.py", "python -m pkg.train torchrun", "python -c torchrun",
          "python train.py -m torch.distributed.run", "ds x.py", "run.py", "launch.py x", "./run", "distributed/run.py",
          "python-config -m torch.distributed.run", "pythonic"}) {
        EXPECT_FALSE(line_of(words)) << words;
    }
}

TEST(LauncherLine, BehindMinusMStandModules) {
    EXPECT_TRUE(line_of("torch.distributed.run x.py", true));
    EXPECT_FALSE(line_of("torchrun x.py", true));
    EXPECT_FALSE(line_of("python -m torch.distributed.run", true));
}

TEST(LauncherLine, WhatDeepspeedStartsItselfIsRefused) {
    const auto line = find_launcher_line({"python", "-m", "deepspeed.launcher.launch", "--world_info=x"}, false);
    ASSERT_FALSE(line);
    EXPECT_THAT(line.error().message, HasSubstr("try ddlaunch deepspeed"));
}

TEST(LauncherLine, NamesTheNearest) {
    for (const char* word : {"torchrun.exe", "torch-run", "Torchrun", "torchrum", "/opt/bin/torchrunn"}) {
        EXPECT_EQ(nearest_launcher(word), "torchrun") << word;
    }
    EXPECT_EQ(nearest_launcher("ds"), "deepspeed");
    EXPECT_EQ(nearest_launcher("acelerate"), "accelerate");
    EXPECT_EQ(nearest_launcher("train"), std::nullopt);
}

TEST(PythonCall, KnowsPythonsNames) {
    for (const char* name : {"python", "python3", "python3.11", "/opt/conda/bin/python3.13t", "./python", "pypy3"}) {
        EXPECT_TRUE(is_python_name(name)) << name;
    }
    for (const char* name : {"", "python3.exe", "pythonw", "python3-config", "ipython", "python.py", "python/"}) {
        EXPECT_FALSE(is_python_name(name)) << name;
    }
}

TEST(PythonCall, FindsWhatRuns) {
    using Kind = PythonCall::Kind;
    struct Row {
        std::vector<std::string> words;
        Kind kind;
        const char* target;
        std::size_t behind;
        bool unbuffered;
    };
    const Row table[] = {
        {{"python"}, Kind::kNothing, "", 1, false},
        {{"python", "-"}, Kind::kScript, "-", 2, false},
        {{"python", "x.py", "-u"}, Kind::kScript, "x.py", 2, false},
        {{"python", "-Bu", "x.py", "a"}, Kind::kScript, "x.py", 3, true},
        {{"python", "-Wignore", "-X", "dev", "x.py"}, Kind::kScript, "x.py", 5, false},
        {{"python", "--check-hash-based-pycs", "never", "x.py"}, Kind::kScript, "x.py", 4, false},
        {{"python", "-m"}, Kind::kNothing, "", 2, false},
        {{"python", "-m", "pkg", "-u"}, Kind::kModule, "pkg", 3, false},
        {{"python", "-cprint()", "a"}, Kind::kCode, "print()", 2, false},
        {{"python", "--version"}, Kind::kNothing, "", 2, false},
    };
    for (const Row& row : table) {
        const PythonCall call = read_python_call(row.words);
        EXPECT_EQ(call.kind, row.kind) << command_line(row.words);
        EXPECT_EQ(call.target, row.target) << command_line(row.words);
        EXPECT_EQ(call.behind, row.behind) << command_line(row.words);
        EXPECT_EQ(call.unbuffered, row.unbuffered) << command_line(row.words);
    }
}

}  // namespace
}  // namespace ddl::plan::testing
