#include "os/family.hpp"

#include <sys/resource.h>
#include <unistd.h>

#include <algorithm>
#include <array>
#include <cerrno>
#include <csignal>
#include <filesystem>

#include "base/text.hpp"
#include "os/bounded_read.hpp"
#include "os/family_members.hpp"
#include "os/fd.hpp"
#include "os/kernel.hpp"
#include "os/process.hpp"
#include "os/procfs.hpp"

namespace ddl::os {
namespace {

rlim_t own_mark() {
    return (rlim_t{1} << 62U) + static_cast<rlim_t>(::getpid());
}

bool is_marked(pid_t pid) {
    rlimit locks{};
    return ::prlimit(pid, RLIMIT_LOCKS, nullptr, &locks) == 0 && locks.rlim_cur == own_mark();
}

// No descendant of a subreaper can leave its tree, so that one needs not look at the rest of the machine.
std::vector<Candidate> look_around(const FamilyQuery& query) {
    const pid_t self = ::getpid();
    std::vector<Candidate> candidates;
    for (ProcessFacts& facts : is_subreaper() ? descendants_of(self, query.spared) : all_processes()) {
        constexpr pid_t kKernelThreads = 2;
        if (facts.pid == self || facts.pid == kKernelThreads || facts.parent == kKernelThreads) {
            continue;
        }
        Candidate candidate;
        if (!facts.ended) {
            candidate.serial = spawn_serial(bounded_read(facts.pid, settled_environment).value_or(""), query.nonce);
        }
        candidate.is_foreign = query.only_marked_strangers && !is_marked(facts.pid);
        candidate.facts = std::move(facts);
        candidates.push_back(std::move(candidate));
    }
    return candidates;
}

enum class Reach { kSignalled, kGone, kForbidden };

// It is pinned before the second look: what that confirms is what is signalled.
Reach signal_pinned(const ProcessFacts& facts, int signal, bool with_its_group) {
    const PinnedProcess pinned(facts.pid);
    const auto again = read_process(facts.pid);
    if (!again || again->ended || again->start_ticks != facts.start_ticks) {
        return Reach::kGone;
    }
    if ((with_its_group && again->group == facts.group && pinned.signal(0) && ::killpg(facts.group, signal) == 0) ||
        pinned.signal(signal)) {
        return Reach::kSignalled;
    }
    return errno == EPERM ? Reach::kForbidden : Reach::kGone;
}

// A second signal may interrupt what the first one has set off. What a shell starts in the background ignores SIGINT.
bool has_been_told(const ProcessFacts& facts, const std::vector<Told>& told) {
    return std::any_of(told.begin(), told.end(), [&](const Told& one) {
        const bool meant = one.group == facts.group || one.group == facts.pid;
        return meant && (facts.ignored_signals >> (one.signal - 1) & 1U) == 0;
    });
}

}  // namespace

void mark_descendants() {
    if (rlimit locks{}; ::getrlimit(RLIMIT_LOCKS, &locks) == 0) {
        locks.rlim_cur = own_mark();
        ::setrlimit(RLIMIT_LOCKS, &locks);
    }
}

std::vector<Member> sweep(const FamilyQuery& query, int signal, std::vector<Member>* out_of_reach) {
    const pid_t self = ::getpid();
    std::vector<Member> members;
    const std::vector<Candidate> seen = look_around(query);
    const std::vector<ProcessFacts> family = select_family(seen, query, self);
    // A look is always behind a family that goes on forking; no fork escapes a signal to its process group. Only a look
    // at the whole machine shows that a group has no stranger in it.
    const std::set<pid_t> groups = signal == SIGKILL && !query.spares_dumps && !query.runs_on && !is_subreaper()
                                       ? groups_of_members(seen, family, ::getpgrp())
                                       : std::set<pid_t>();
    for (const ProcessFacts& facts : family) {
        if (facts.ended || (query.runs_on && query.runs_on(facts.pid))) {
            continue;
        }
        const bool is_spared =
            signal == SIGKILL ? query.spares_dumps && dumps_core(facts.pid) : has_been_told(facts, query.told);
        const Reach reach = signal_pinned(facts, is_spared ? 0 : signal, groups.contains(facts.group));
        if (reach == Reach::kSignalled) {
            members.push_back(Member{facts.pid, facts.command});
        } else if (reach == Reach::kForbidden && out_of_reach != nullptr) {
            out_of_reach->push_back(Member{facts.pid, facts.command});
        }
    }
    return members;
}

bool any_descendant_dumps_core() {
    return std::ranges::any_of(descendants_of(::getpid(), {}), dumps_core, &ProcessFacts::pid);
}

void kill_group_but_dumps(pid_t group) {
    for (const ProcessFacts& facts : descendants_of(::getpid(), {})) {
        if (facts.group == group && !dumps_core(facts.pid)) {
            signal_pinned(facts, SIGKILL, false);
        }
    }
}

bool is_wrapper(pid_t pid) {
    constexpr auto kWrappers = std::to_array<std::string_view>({"sh", "bash", "dash", "ksh", "zsh", "time", "timeout"});
    const std::string command = read_process(pid).value_or(ProcessFacts()).command;
    std::error_code error;  // a script's process has the script's name
    const std::string file = std::filesystem::read_symlink("/proc/" + std::to_string(pid) + "/exe", error).filename();
    return std::ranges::count(kWrappers, command) + std::ranges::count(kWrappers, file) > 0;
}

// Of a pipeline such as `./train | tee log`, the largest process.
pid_t program_of(pid_t worker) {
    constexpr int kDeepest = 8;
    for (int depth = 0; depth < kDeepest; ++depth) {
        const std::vector<pid_t> children = is_wrapper(worker) ? children_of(worker) : std::vector<pid_t>();
        if (children.empty()) {
            break;
        }
        worker = std::ranges::max(
            children, {}, [](pid_t child) { return read_process(child).value_or(ProcessFacts()).resident_pages; });
    }
    return worker;
}

std::vector<std::string> what_it_does(pid_t pid) {
    std::vector<std::string> lines{doing(pid)};
    const std::string process = "/proc/" + std::to_string(pid);
    const std::string call = read_whole(process + "/syscall").value_or("");
    if (!call.empty() && call.front() >= '0' && call.front() <= '9') {
        lines.push_back("in system call " + call.substr(0, call.find(' ')));
    }
    const std::string stack = read_whole(process + "/stack").value_or("");
    for (const std::string_view line : split(stack, '\n')) {
        constexpr std::string_view kMark = "[<0>] ";  // then "do_nanosleep+0x60/0x1a0"
        if (line.starts_with(kMark)) {
            lines.push_back(std::string(line.substr(kMark.size(), line.find('+') - kMark.size())) + " (kernel)");
        }
    }
    return lines;
}

std::string doing(pid_t pid) {
    const auto facts = read_process(pid);
    if (!facts) {
        return "gone";
    }
    char state = facts->state;
    std::string wait_channel;
    if (const auto thread = uninterruptible_thread(pid)) {
        state = 'D';
        wait_channel = read_wait_channel(*thread);
    }
    return facts->command + ", state " + state + (wait_channel.empty() ? "" : " in " + wait_channel);
}

}  // namespace ddl::os
