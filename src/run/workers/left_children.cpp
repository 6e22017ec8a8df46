#include "run/workers/left_children.hpp"

#include <algorithm>
#include <array>

#include "base/secrets.hpp"
#include "os/bounded_read.hpp"
#include "os/procfs.hpp"
#include "plan/quoted.hpp"

namespace ddl::run {
namespace {

// Substrings of the names or command lines of Python's and PyTorch's helper processes. These helpers exit by themselves
// within a few seconds of their worker, so they are not reported.
constexpr std::array kWorkersHelpers = {".resource_tracker import", "multiprocessing.forkserver import",
                                        "pt_data_worker", "torch_shm_manager", "_inductor/compile_worker"};

std::string shown_command_of(pid_t pid) {
    const std::string text = os::read_whole("/proc/" + std::to_string(pid) + "/cmdline").value_or("");
    const std::vector<std::string_view> arguments = split(text, '\0');
    return std::string(trim(join(without_secrets({arguments.begin(), arguments.end()}), " ")));
}

}  // namespace

std::string name_left_children(const std::vector<os::Member>& members) {
    constexpr std::size_t kMaxNamed = 8;
    std::vector<std::string> names;
    for (const os::Member& member : members) {
        const std::string command = os::bounded_read(member.pid, shown_command_of).value_or(member.command);
        const std::optional<os::ProcessFacts> facts = os::read_process(member.pid);
        const bool is_helper = std::ranges::any_of(kWorkersHelpers, [&member, &command](std::string_view part) {
            return member.command == part || command.find(part) != std::string::npos;
        });
        const bool is_child_of_member = facts && std::ranges::count(members, facts->parent, &os::Member::pid) > 0;
        if (!facts || facts->exiting || is_helper || is_child_of_member) {
            continue;
        }
        if (names.size() == kMaxNamed) {
            return join(names, ", ") + " and more";
        }
        names.push_back(plan::quoted(command) + " (pid " + std::to_string(member.pid) + ")");
    }
    return join(names, ", ");
}

}  // namespace ddl::run
