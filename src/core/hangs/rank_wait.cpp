#include "core/hangs/rank_wait.hpp"

#include <algorithm>
#include <map>
#include <optional>

#include "base/text.hpp"
#include "core/hangs/places.hpp"
#include "core/stacks/threads.hpp"
#include "core/stacks/waits.hpp"

namespace ddl::core {
namespace {

using wire::WaitKind;

bool runs_python(const ProcessSnapshot& process) {
    return !process.python_threads.empty() && !process.python_threads.front().empty();
}

// Whether this is a library's background thread, which says nothing about the program's progress. Only known threads
// qualify. A thread named "pt_data_worker", for example, does not, because it runs the user's code.
bool is_helper(const ProcessSnapshot& process, const ThreadSnapshot& thread) {
    if (&thread == &process.threads.front()) {
        return false;
    }
    if (!thread.python.empty()) {
        return is_recorder_thread(thread.python) || is_harmless_thread(thread.python);
    }
    return is_library_thread(thread.native) ||
           starts_with_any(thread.name, {"gloo_tcp_loop", "pt_gloo_runloop", "pt_nccl_", "pt_tcpstore", "cuda-Evt",
                                         "cuda0", "NCCL ", "jemalloc_bg"});
}

bool waits_in_native_code(const ThreadSnapshot& thread) {
    return !thread.native.frames.empty() && wait_in({thread.native.frames.front()}) != Wait::kNone;
}

// Whether the thread waits for other ranks. A thread in backward() counts only while it is blocked, because backward()
// computes the gradients before it waits for the other ranks.
bool waits_for_others(const ThreadSnapshot& thread) {
    const Wait in_python = wait_in(thread.python);
    return in_python == Wait::kForOthers || waits_in_native_code(thread) ||
           (in_python == Wait::kInBackward && thread.wait != WaitKind::kUnknown);
}

// Returns the stacks of the program's own threads, with the main thread first. A Python stack is topped by the native
// call in which it waits, if there is one.
std::vector<wire::Stack> own_stacks(const ProcessSnapshot& process) {
    std::vector<wire::Stack> stacks;
    if (!runs_python(process)) {
        for (const ThreadSnapshot& thread : process.threads) {
            if (!thread.native.frames.empty() && !is_helper(process, thread) &&
                std::ranges::count(stacks, thread.native) == 0) {
                stacks.push_back(thread.native);
            }
        }
        return stacks;
    }
    std::vector<wire::Frames> threads = process.python_threads;
    std::erase_if(threads, is_recorder_thread);
    stacks = python_stacks(std::move(threads));
    ThreadChoice choice;
    wire::Frames& frames = working_thread(stacks, choice).frames;
    const bool is_left_to_threads = leaves_work_to_threads(process.python_threads.front());
    for (const ThreadSnapshot& thread : process.threads) {
        const bool may_be_it = is_left_to_threads || &thread == &process.threads.front();
        if (may_be_it && wait_in(frames) == Wait::kNone) {
            const wire::Frames wait = wait_below_python(thread.native);
            frames.insert(frames.begin(), wait.begin(), wait.end());
        }
    }
    return stacks;
}

// Returns the stack by which the process's wait is classified. The place that users see is chosen by choose_places().
wire::Frames telling_stack(const ProcessSnapshot& process) {
    std::vector<wire::Stack> stacks = own_stacks(process);
    ThreadChoice choice;
    return stacks.empty() ? wire::Frames() : working_thread(stacks, choice).frames;
}

// Returns the rank's first process that waits for other ranks or a GPU, or else its main program. The main program may
// be only a wrapper that starts the process that trains.
const ProcessSnapshot& training_process(const RankSnapshot& rank) {
    const auto waiting = std::ranges::find_if(
        rank, [](const ProcessSnapshot& process) { return wait_in(telling_stack(process)) != Wait::kNone; });
    return waiting == rank.end() ? rank.front() : *waiting;
}

// Whether the thread waits for something within the job: a lock, its data loader or other ranks. A collective that is
// blocked on a file system, as with PyTorch's FileStore, does not count.
bool waits_inside_job(const ThreadSnapshot& thread) {
    return thread.wait == WaitKind::kLock || polls_its_loader(thread.python) ||
           (waits_for_others(thread) && thread.wait != WaitKind::kFile);
}

// Sets the rank's place, and the threads among which the coordinator chooses it again when it knows all ranks.
void add_place(const RankSnapshot& rank, RankWait& wait) {
    std::vector<wire::Stack> stacks = own_stacks(training_process(rank));
    for (const ProcessSnapshot& child : rank) {
        if (&child != &rank.front() && add_loader_worker(stacks, child.threads.front().python)) {
            break;
        }
    }
    keep_likeliest_threads(stacks);
    std::vector<wire::Trace> traces;
    for (wire::Stack& stack : stacks) {
        stack.source.clear();
        traces.push_back({{0}, stack});
    }
    traces = without_common_threads(std::move(traces));
    for (const wire::Trace& trace : traces.size() > 1 ? traces : std::vector<wire::Trace>()) {
        wait.threads.push_back(trace.stack);
    }
    if (!traces.empty()) {
        wait.place = place_in_program(one_thread_per_rank(std::move(traces)).front().stack, stacks);
    }
}

wire::OpenWait open_wait_of(const RankSnapshot& rank, const ProcessSnapshot& process, const ThreadSnapshot& thread) {
    // python_stacks() names the thread. The empty stack stands for the main thread.
    const wire::Stack stack = thread.python.empty() ? thread.native : python_stacks({{}, thread.python}).back();
    wire::OpenWait open{thread.wait, place_in_program(stack, {})};
    if (&thread != &process.threads.front()) {
        open.place.thread = "thread " + (stack.thread.empty() ? thread.name : stack.thread);
    } else if (&process != &rank.front()) {
        open.place.thread = "process " + thread.name;
    } else {
        open.place = {};  // the rank's own place says it all
    }
    return open;
}

// Finds a thread that something outside the job could wake. Of the background threads, one that waits for an answer is
// preferred to one that only sleeps. With `only_collective`, just the main thread and the autograd threads count, which
// run a Python program's collectives. Python runs no signal handler until its main thread has left the collective.
std::optional<wire::OpenWait> find_open_wait(const RankSnapshot& rank, bool only_collective) {
    const ThreadSnapshot& main = rank.front().threads.front();
    std::optional<wire::OpenWait> sleeper;
    for (const ProcessSnapshot& process : rank) {
        for (const ThreadSnapshot& thread : process.threads) {
            const bool matters = only_collective ? &thread == &main || thread.name.starts_with("pt_autograd")
                                                 : !is_helper(process, thread);
            if (thread.wait != WaitKind::kSuspended && (!matters || waits_inside_job(thread))) {
                continue;
            }
            if (&thread == &main || thread.wait != WaitKind::kTimer) {
                return open_wait_of(rank, process, thread);
            }
            sleeper = sleeper ? sleeper : open_wait_of(rank, process, thread);
        }
    }
    const bool may_be_signalled = !only_collective && std::ranges::any_of(rank, &ProcessSnapshot::has_own_handler);
    return sleeper || !may_be_signalled ? sleeper : wire::OpenWait{WaitKind::kHandler};
}

// Whether the program has started a Python thread, which could call a collective beside the main thread.
bool has_own_python_thread(const ProcessSnapshot& process) {
    return std::any_of(
        process.python_threads.begin() + 1, process.python_threads.end(),
        [](const wire::Frames& frames) { return !is_recorder_thread(frames) && !is_harmless_thread(frames); });
}

bool is_debugged(const ProcessSnapshot& process) {
    return std::ranges::any_of(process.python_threads, waits_in_debugger) ||
           std::ranges::count(process.threads, WaitKind::kDebugger, &ThreadSnapshot::wait) > 0;
}

// Classifies a wait in a communication call. An NCCL collective runs as a GPU kernel, so a rank that uses NCCL is taken
// to wait for its GPU, unless the GPU is known to be idle.
WaitKind kind_of_communication(const wire::Frames& telling, RankDevices devices) {
    if (connects_to_ranks(telling)) {
        return WaitKind::kRendezvous;
    }
    const bool may_run_kernel = devices.has_nccl && devices.gpu != GpuState::kIdle;
    return may_run_kernel || waits_for_device(telling) ? WaitKind::kGpu : WaitKind::kRanks;
}

// Whether the GPU's state is consistent with a deadlock. A wait for the GPU qualifies only if the rank uses NCCL and
// the GPU could be read, because it may otherwise be a wait for a kernel that computes. Any other wait, except a
// rendezvous, requires that the GPU is absent or known to be idle.
bool devices_allow_deadlock(WaitKind kind, RankDevices devices) {
    if (kind == WaitKind::kGpu) {
        return devices.has_nccl && devices.gpu != GpuState::kUnread;
    }
    return kind == WaitKind::kRendezvous || devices.gpu == GpuState::kNone || devices.gpu == GpuState::kIdle;
}

// Returns, for each snapshot, the stack of the thread that best shows what the program is doing. In a native program
// this must be the same thread each time, so a snapshot that lacks its stack gives an empty one.
std::vector<wire::Frames> stacks_of_telling_thread(const std::vector<RankSnapshot>& snapshots,
                                                   const ProcessSnapshot& program) {
    const wire::Frames telling = telling_stack(program);
    const auto thread = std::ranges::find_if(
        program.threads, [&telling](const ThreadSnapshot& one) { return one.native.frames == telling; });
    std::vector<wire::Frames> stacks;
    for (const RankSnapshot& rank : snapshots) {
        const std::vector<ThreadSnapshot>& threads = rank.front().threads;
        if (runs_python(program)) {
            stacks.push_back(telling_stack(rank.front()));
        } else if (thread != program.threads.end()) {
            const auto same = std::ranges::find(threads, thread->id, &ThreadSnapshot::id);
            stacks.push_back(same == threads.end() ? wire::Frames() : same->native.frames);
        }
    }
    return stacks;
}

// Whether the stacks show that the thread has got past a wait. One of them must be in a blocking call, because a
// polling loop also gives different stacks, although it makes no progress.
bool has_moved(const std::vector<wire::Frames>& stacks) {
    const auto blocks = [](const wire::Frames& frames) {
        return wait_in(frames) != Wait::kNone && !polls_for_others(frames);
    };
    std::set<wire::Frames> callers;
    for (const wire::Frames& frames : stacks) {
        callers.insert(callers_of_wait(frames));
    }
    callers.erase(wire::Frames());
    return callers.size() > 1 && std::ranges::any_of(stacks, blocks);
}

// Combines all snapshots of one thread, to tell whether the thread computes or waits.
class ThreadUse {
public:
    void add(const ThreadSnapshot& thread) {
        const wire::Frames& native = thread.native.frames;
        const wire::Frames callers = callers_of_wait(native);
        const std::string function = callers.empty() ? "" : callers.front().function;
        if (polls_for_others(native)) {
            polling_functions_.insert(function);
        } else if (waits_for_others(thread)) {
            has_waited_ = true;
        } else if (shows_program(native)) {
            other_functions_.insert(function);
        } else if (!thread.python.empty()) {
            python_stacks_.insert(thread.python);
        }
    }
    [[nodiscard]] bool computes() const {
        return python_stacks_.size() > 1 || !std::ranges::includes(polling_functions_, other_functions_);
    }
    [[nodiscard]] bool waits() const {
        return has_waited_ || !polling_functions_.empty();
    }

private:
    bool has_waited_ = false;
    std::set<std::string> polling_functions_;
    std::set<std::string> other_functions_;
    std::set<wire::Frames> python_stacks_;
};

void sort_threads(const std::vector<RankSnapshot>& snapshots, RankWait& wait) {
    std::map<int, ThreadUse> uses;
    for (const RankSnapshot& rank : snapshots) {
        for (const ProcessSnapshot& process : rank) {
            for (const ThreadSnapshot& thread : process.threads) {
                if (is_helper(process, thread)) {
                    wait.waiting_threads.insert(thread.id);
                } else {
                    uses[thread.id].add(thread);
                }
            }
        }
    }
    for (const auto& [id, use] : uses) {
        if (use.computes() && !wait.waiting_threads.contains(id)) {
            wait.computing_threads.insert(id);
        } else if (use.waits()) {
            wait.waiting_threads.insert(id);
        }
    }
}

// Returns the last snapshot, with each thread's native stack taken from the best snapshot that has one. The stack of a
// polling thread can be read only now and then, so the newest stack that shows a wait is preferred.
RankSnapshot with_earlier_native_stacks(const std::vector<RankSnapshot>& snapshots) {
    std::map<int, ThreadSnapshot> best;
    for (const RankSnapshot& rank : snapshots) {
        for (const ProcessSnapshot& process : rank) {
            for (const ThreadSnapshot& thread : process.threads) {
                ThreadSnapshot& known = best[thread.id];
                if (!thread.native.frames.empty() && (waits_in_native_code(thread) || !waits_in_native_code(known))) {
                    known = thread;
                }
            }
        }
    }
    RankSnapshot last = snapshots.back();
    for (ProcessSnapshot& process : last) {
        for (ThreadSnapshot& thread : process.threads) {
            thread.native = best[thread.id].native;
        }
    }
    return last;
}

}  // namespace

RankWait find_rank_wait(const std::vector<RankSnapshot>& snapshots, RankDevices devices) {
    const auto is_unread = [](const RankSnapshot& rank) {
        return rank.empty() || std::ranges::any_of(rank, [](const auto& process) { return process.threads.empty(); });
    };
    if (snapshots.empty() || std::ranges::any_of(snapshots, is_unread)) {
        return {};
    }
    const RankSnapshot rank = with_earlier_native_stacks(snapshots);
    const wire::Frames telling = telling_stack(training_process(rank));
    RankWait wait;
    add_place(rank, wait);
    sort_threads(snapshots, wait);
    wait.has_moved = has_moved(stacks_of_telling_thread(snapshots, rank.front()));
    const std::optional<WaitKind> hidden = wait_on_outside(telling);
    const bool is_in_collective =
        runs_python(rank.front()) && waits_for_others(rank.front().threads.front()) && wait_in(telling) != Wait::kNone;
    wait.open_wait = hidden ? wire::OpenWait{*hidden} : find_open_wait(rank, is_in_collective);
    if (std::ranges::any_of(rank, is_debugged)) {
        wait.kind = WaitKind::kDebugger;
    } else if (wait_in(telling) != Wait::kNone && !hidden) {
        wait.kind = kind_of_communication(telling, devices);
    } else {
        wait.kind = wait.open_wait ? wait.open_wait->kind : WaitKind::kLock;
    }
    wait.only_ranks_can_end =
        !wait.open_wait && wait.kind != WaitKind::kDebugger && devices_allow_deadlock(wait.kind, devices);
    if (wait.only_ranks_can_end && is_in_collective && has_own_python_thread(rank.front())) {
        wait.open_wait = find_open_wait(rank, false);
    }
    return wait;
}

bool needs_native_stack(const ProcessSnapshot& process, const ThreadSnapshot& thread, bool is_busy) {
    if (is_helper(process, thread) || wait_in(thread.python) == Wait::kForOthers) {
        return false;
    }
    if (!is_busy && wait_in(process.threads.front().python) == Wait::kForOthers) {
        return false;
    }
    const bool is_idle_in_python = runs_python(process) && thread.wait == WaitKind::kLock;
    return is_busy || !is_idle_in_python || &thread == &process.threads.front();
}

}  // namespace ddl::core
