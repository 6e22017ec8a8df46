#include "plan/launchers/launcher_line.hpp"

#include <algorithm>
#include <array>

#include "base/text.hpp"
#include "plan/program/python_call.hpp"
#include "plan/typed_text.hpp"

namespace ddl::plan {

namespace {

constexpr std::string_view kShort = "ds";  // DeepSpeed's; without a folder it may be any program

struct Name {
    std::string_view name;
    Launcher launcher;
};

constexpr std::array kPrograms = {Name{"torchrun", Launcher::kTorchrun},
                                  Name{"deepspeed", Launcher::kDeepspeed},
                                  Name{kShort, Launcher::kDeepspeed},
                                  Name{"accelerate", Launcher::kAccelerate},
                                  Name{"accelerate-launch", Launcher::kAccelerateLaunch},
                                  Name{"horovodrun", Launcher::kHorovodrun},
                                  Name{"ft_launcher", Launcher::kFtLauncher}};

constexpr std::array kModules = {Name{"torch.distributed.run", Launcher::kTorchrun},
                                 Name{"torch.distributed.launch", Launcher::kTorchLaunch},
                                 Name{"deepspeed.launcher.runner", Launcher::kDeepspeed},
                                 Name{"accelerate.commands.accelerate_cli", Launcher::kAccelerate},
                                 Name{"accelerate.commands.launch", Launcher::kAccelerateLaunch},
                                 Name{"horovod.runner.launch", Launcher::kHorovodrun},
                                 Name{"nvidia_resiliency_ext.fault_tolerance.launcher", Launcher::kFtLauncher}};

// These programs start workers too, but ddlaunch does not translate their command lines.
constexpr std::array<std::string_view, 3> kUnreadLaunchers = {"ddlaunch", "mpirun", "mpiexec"};

// Started by DeepSpeed's launcher on each host, with an encoded list of hosts.
constexpr std::string_view kDeepspeedInner = "deepspeed.launcher.launch";

std::optional<Launcher> launcher_of(const auto& table, std::string_view name) {
    const auto* const found =
        std::find_if(table.begin(), table.end(), [name](const Name& known) { return known.name == name; });
    return found == table.end() ? std::nullopt : std::optional(found->launcher);
}

// "/usr/lib/python3/site-packages/torch/distributed/run.py" is that module.
std::string module_of_file(std::string_view path) {
    if (!path.ends_with(".py") || path.find('/') == std::string_view::npos) {
        return "";
    }
    std::string dotted(path.substr(0, path.size() - 3));
    std::replace(dotted.begin(), dotted.end(), '/', '.');
    for (const Name& module : kModules) {
        if (dotted.ends_with("." + std::string(module.name))) {
            return std::string(module.name);
        }
    }
    return "";
}

std::vector<std::string> rest(const std::vector<std::string>& words, std::size_t from) {
    return {words.begin() + static_cast<std::ptrdiff_t>(std::min(from, words.size())), words.end()};
}

Result<std::optional<LauncherLine>> behind_python(const std::vector<std::string>& words) {
    const PythonCall call = read_python_call(words);
    std::optional<Launcher> launcher;
    if (call.kind == PythonCall::Kind::kModule) {
        if (call.target == kDeepspeedInner) {
            return fail(call.target + ": is internal to DeepSpeed's launcher; try ddlaunch deepspeed");
        }
        launcher = launcher_of(kModules, call.target);
    } else if (call.kind == PythonCall::Kind::kScript) {
        launcher = launcher_of_file(call.target);
    }
    return launcher ? std::optional(LauncherLine{*launcher, words.front(), rest(words, call.behind)}) : std::nullopt;
}

}  // namespace

std::optional<Launcher> launcher_of_file(std::string_view path) {
    if (const std::string module = module_of_file(path); !module.empty()) {
        return launcher_of(kModules, module);
    }
    return launcher_of(kPrograms, path.substr(path.rfind('/') + 1));  // npos + 1 is 0
}

Result<std::optional<LauncherLine>> find_launcher_line(const std::vector<std::string>& words, bool as_module) {
    if (words.empty()) {
        return std::nullopt;
    }
    const std::string& first = words.front();
    if (const std::optional<Launcher> launcher = launcher_of(kModules, first)) {
        return LauncherLine{*launcher, "", rest(words, 1)};
    }
    if (as_module) {
        return std::nullopt;
    }
    if (is_python_name(first)) {
        return behind_python(words);
    }
    const bool bare = first.find('/') == std::string::npos;
    const std::optional<Launcher> launcher = bare && first == kShort ? std::nullopt : launcher_of_file(first);
    return launcher ? std::optional(LauncherLine{*launcher, bare ? "" : first, rest(words, 1)}) : std::nullopt;
}

std::string launcher_in_program(const std::vector<std::string>& words, bool as_module) {
    const std::optional<LauncherLine> line = find_launcher_line(words, as_module).value_or(std::nullopt);
    if (!line) {
        const std::string path = words.empty() || as_module ? "" : words.front();
        return std::ranges::count(kUnreadLaunchers, path.substr(path.rfind('/') + 1)) > 0 ? path : "";
    }
    const std::string name = join({words.begin(), words.end() - std::ssize(line->words)}, " ");
    if (line->launcher != Launcher::kAccelerate) {
        return name;
    }
    // "launch" need not be the first argument, since `ddlaunch deepspeed` inserts --local_rank there.
    return std::ranges::count(line->words, "launch") > 0 ? name + " launch" : "";
}

std::optional<std::string> nearest_launcher(std::string_view word) {
    word.remove_prefix(word.rfind('/') + 1);  // npos + 1 is 0
    const std::string name = lower_case(word.substr(0, word.ends_with(".exe") ? word.size() - 4 : word.size()));
    if (name == kShort) {
        return "deepspeed";
    }
    std::vector<std::string> known = {"python"};
    for (const Name& program : kPrograms) {
        if (program.name != kShort) {
            known.emplace_back(program.name);
        }
    }
    return nearest_name(name, known);
}

}  // namespace ddl::plan
