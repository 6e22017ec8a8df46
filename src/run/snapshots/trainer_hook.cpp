#include "run/snapshots/trainer_hook.hpp"

#include <algorithm>
#include <filesystem>
#include <iterator>
#include <string>
#include <vector>

#include "os/own_program.hpp"
#include "plan/launchers/ft_launcher_line.hpp"
#include "plan/worker_environment.hpp"
#include "run/workers/crash_catcher.hpp"

namespace ddl::run {
namespace {

// Lists the folders that may hold the Python package, given the launcher's folder `bin`. They cover a build tree, `pip
// install --target`, a regular installation, and an installed wheel.
std::vector<std::filesystem::path> package_places(const std::filesystem::path& bin) {
    std::vector<std::filesystem::path> places = {bin / "python", bin / "..", bin / DDLAUNCH_PYTHON_PATH};
    for (const char* const libraries : {"../lib", "../lib64"}) {
        std::error_code error;
        for (std::filesystem::directory_iterator entry(bin / libraries, error), end; !error && entry != end;
             entry.increment(error)) {
            if (entry->path().filename().string().starts_with("python")) {
                places.push_back(entry->path() / "site-packages");
                places.push_back(entry->path() / "dist-packages");
            }
        }
    }
    return places;
}

// Whether the job was started with an ft_launcher command line, which sets kFtTimeoutsVariable. An agent that was
// started through a hostfile finds that variable in its own environment, not in its plan.
bool is_ft_launcher_job(const plan::LaunchPlan& plan, const plan::HostFacts& host) {
    return std::ranges::count(plan.fixed_environment, plan::kFtTimeoutsVariable, &plan::Variable::name) > 0 ||
           (host.by_starter && plan::lookup(host.environment, plan::kFtTimeoutsVariable).found);
}

std::string value_in(const std::vector<plan::Variable>& variables, const char* name) {
    const auto found = std::ranges::find(variables, name, &plan::Variable::name);
    return found == variables.end() ? "" : found->value;
}

}  // namespace

Result<std::string> find_hook_folder() {
    std::error_code error;
    const std::filesystem::path launcher = os::own_program();
    for (const std::filesystem::path& place : package_places(launcher.parent_path())) {
        const std::string folder = (place / "ddlaunch/_hook").lexically_normal();
        if (!std::filesystem::exists(folder + "/sitecustomize.py", error)) {
            continue;
        }
        if (folder.find(':') != std::string::npos) {
            return fail("PYTHONPATH cannot name " + folder + "; install ddlaunch in a path without ':'");
        }
        return folder;
    }
    return fail("the Python package is not installed with " + launcher.string() + "; install all of ddlaunch");
}

std::vector<plan::Variable> variables_for_hook(const plan::LaunchPlan& plan, const std::vector<std::string>& inherited,
                                               const std::string& folder, const std::string& cause) {
    const std::vector<plan::Variable> given = plan::worker_environment(plan, {}, inherited);
    std::vector<plan::Variable> variables{{"DDLAUNCH_HOOK", folder, cause}};
    const std::string library = preloadable_path("ddlaunch-hook.so");
    if (const std::string others = value_in(given, "LD_PRELOAD"); !library.empty()) {
        variables.push_back({"LD_PRELOAD", others.empty() ? library : others + ":" + library, cause});
    }
    // A wrapper script may behave differently if PYTHONPATH is set. So if the variable is unset and the program is not
    // Python, ddlaunch-hook.so sets it later, only for the Python that the wrapper starts.
    if (const std::string others = value_in(given, "PYTHONPATH"); !others.empty()) {
        variables.push_back({"PYTHONPATH", folder + ":" + others, cause});
    } else if (library.empty() || !plan.program.python_source.empty()) {
        variables.push_back({"PYTHONPATH", folder, cause});
    }
    return variables;
}

Result<plan::LaunchPlan> with_trainer_hook(plan::LaunchPlan plan, const plan::HostFacts& host) {
    if (!(plan.job.snapshots || is_ft_launcher_job(plan, host)) || plan.test.when == plan::NodeTest::kOnly) {
        return plan;
    }
    const std::string cause = plan.job.snapshots ? "--snapshots" : "ft_launcher";
    const Result<std::string> folder = find_hook_folder();
    if (!folder) {
        return fail(cause + ": " + folder.error().message + ", or drop " + cause);
    }
    const std::vector<plan::Variable> given = plan::worker_environment(plan, {}, host.environment);
    const auto set = [&plan, &cause](const char* name, const std::string& value) {
        plan.fixed_environment.push_back({name, value, cause});
    };
    std::ranges::copy(variables_for_hook(plan, host.environment, *folder, cause),
                      std::back_inserter(plan.fixed_environment));
    if (!plan.job.snapshots) {
        // The hook then only provides ft_launcher's RankMonitorClient, and does not add snapshots to trainers.
        set("DDLAUNCH_FT_CLIENT", "only");
    } else if (!value_in(given, "DDLAUNCH_FT_CLIENT").empty()) {
        set("DDLAUNCH_FT_CLIENT", "");  // Clear the value that was inherited from an enclosing job.
    }
    if (plan.worker_variables == plan::WorkerVariables::kUnlessAlone && plan.workers == 1) {
        // Tell ddlaunch's library that this worker is the job's only process. The worker gets no RANK or related
        // variables, because with them the program would form a process group.
        set("DDLAUNCH_LONE_WORKER", "1");
    }
    return plan;
}

}  // namespace ddl::run
