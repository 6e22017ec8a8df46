// Another launcher's command line, in whatever spelling it stands behind ddlaunch.
//
// `torchrun ...`, `/opt/conda/bin/torchrun ...`, `python3 -u -m torch.distributed.run ...`, `accelerate launch ...` and
// the like. Which spelling means which launcher is written here only. Pure: a program's name is enough, no file is
// looked at. Called by cli, and for hints by choose_program().
#pragma once

#include <cstdint>
#include <optional>
#include <string>
#include <string_view>
#include <vector>

#include "base/result.hpp"

namespace ddl::plan {

enum class Launcher : std::uint8_t {
    kTorchrun,
    kTorchLaunch,  // torch.distributed.launch
    kOwnLaunch,    // `ddlaunch launch`: its flags under our own name
    kDeepspeed,
    kAccelerate,  // its first word is a command
    kAccelerateLaunch,
    kHorovodrun,
    kFtLauncher
};

struct LauncherLine {
    Launcher launcher{};
    std::string program;  // the Python, or the launcher's own file, that the line names by a path; else empty
    std::vector<std::string> words;  // behind the launcher's name
};

// By a file's name alone: "/opt/venv/bin/ds" is DeepSpeed's.
[[nodiscard]] std::optional<Launcher> launcher_of_file(std::string_view path);

// Nothing if `words` are a program of the user's. `as_module`: they stand behind -m.
[[nodiscard]] Result<std::optional<LauncherLine>> find_launcher_line(const std::vector<std::string>& words,
                                                                     bool as_module);

// If a worker's command is itself a launcher, returns its name as typed, such as "accelerate launch". Otherwise "".
[[nodiscard]] std::string launcher_in_program(const std::vector<std::string>& words, bool as_module);

// "torchrun", for a word close enough to a launcher's name: torchrun.exe, torch-run.
[[nodiscard]] std::optional<std::string> nearest_launcher(std::string_view word);

}  // namespace ddl::plan
