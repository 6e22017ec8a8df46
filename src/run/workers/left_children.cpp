#include "run/workers/left_children.hpp"

#include <unistd.h>

#include <algorithm>
#include <array>
#include <csignal>

#include "base/secrets.hpp"
#include "os/bounded_read.hpp"
#include "os/clock.hpp"
#include "os/process_counters.hpp"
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

// Returns a list such as `"rsync -a out store:" (pid 7)`, or "". It leaves out processes whose parent is also in
// `members`, processes that are exiting, and the helpers of Python and PyTorch.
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

bool holds_a_gpu(pid_t pid) {
    return std::ranges::any_of(os::descriptor_targets(pid),
                               [](const auto& descriptor) { return os::is_gpu_device(descriptor.second); });
}

// When the first process of a container exits, the kernel kills all others without warning.
bool ends_its_container() {
    return ::getpid() == 1;
}

}  // namespace

bool LeftChildren::may_run_on(pid_t pid) const {
    return !ends_its_container() && (keeps_gpu_users_ || !holds_a_gpu(pid));
}

// The decision is put off for a moment, since a process such as `tee` is just ending by itself.
std::vector<os::Member> LeftChildren::sweep(os::FamilyQuery query, int signal, std::vector<os::Member>* out_of_reach) {
    constexpr auto kTimeToEnd = std::chrono::milliseconds(100);
    if (!has_announced_) {
        announce_at_ = announce_at_.value_or(os::now() + kTimeToEnd);
        std::vector<os::Member> members = os::sweep(query, 0);
        if (signal != SIGKILL && os::now() < *announce_at_ && !name_left_children(members).empty()) {
            return members;
        }
        announce(members);
        signal = signal == 0 ? SIGTERM : signal;
    }
    if (do_any_run_on_) {
        query.runs_on = std::bind_front(&LeftChildren::may_run_on, this);
    }
    return os::sweep(query, signal, out_of_reach);
}

void LeftChildren::announce(const std::vector<os::Member>& members) {
    has_announced_ = true;
    std::vector<os::Member> staying;
    std::vector<os::Member> ending;
    for (const os::Member& member : members) {
        (may_run_on(member.pid) ? staying : ending).push_back(member);
    }
    if (const std::string names = name_left_children(staying); !names.empty()) {
        do_any_run_on_ = true;
        warn_("the workers have left processes that keep running: " + names);
    }
    if (const std::string names = name_left_children(ending); !names.empty()) {
        warn_("stopping what the workers left running: " + names +
              (ends_its_container() ? "; the container ends with ddlaunch, so the program must wait for it"
                                    : "; it holds a GPU, so pass --keep-children to let it outlive the job"));
    }
}

}  // namespace ddl::run
