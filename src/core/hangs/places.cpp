#include "core/hangs/places.hpp"

#include <algorithm>
#include <array>
#include <map>

#include "base/text.hpp"
#include "core/stacks/threads.hpp"
#include "core/stacks/traces.hpp"
#include "core/stacks/waits.hpp"

namespace ddl::core {
namespace {

using FrameIterator = wire::Frames::const_iterator;

// Whether the frame belongs to Python's standard library. Such a frame carries only a bare file name, just as a user's
// script does, so it is recognized by a list of the library's files in which threads wait.
bool is_of_python_library(const wire::Frame& frame) {
    static constexpr auto kFiles = std::to_array<std::string_view>(
        {"threading.py", "queue.py", "queues.py", "connection.py", "selectors.py", "socket.py", "ssl.py", "client.py",
         "request.py", "subprocess.py", "_base.py", "synchronize.py", "popen_fork.py", "process.py", "pool.py",
         "base_events.py", "runners.py", "contextlib.py", "thread.py"});
    const bool is_installed = frame.module.find('.') != std::string::npos;
    const bool runs_finalizers =
        frame.file == "util.py" && (frame.function == "Finalize.__call__" || frame.function == "_run_finalizers" ||
                                    frame.function == "_exit_function");
    return frame.file.starts_with("<frozen") || runs_finalizers ||
           (!is_installed && std::ranges::count(kFiles, frame.file) > 0);
}

bool is_of_runtime(const wire::Frame& frame) {
    if (frame.is_python()) {
        return is_of_python_library(frame);
    }
    return !shows_program({frame}) || starts_with_any(frame.module, {"libc.", "libstdc++", "libpthread"}) ||
           starts_with_any(frame.function, {"std::", "__"}) || is_of_python_library(frame);
}

bool is_of_users_program(const wire::Frame& frame) {
    const bool is_of_package = frame.module.find('.') != std::string::npos || frame.file == "__init__.py";
    return !is_of_runtime(frame) && !(frame.is_python() && is_of_package);
}

// Whether this is a Python stack. A script without a suffix, or the text of `python -c`, has no frame in a .py file, so
// an outermost frame named "<module>" counts too.
bool is_of_python(const wire::Frames& frames) {
    return is_python_stack(frames) || (!frames.empty() && frames.back().function == "<module>");
}

// Returns the outermost frame of the wait, or the end if the stack does not wait.
FrameIterator outermost_wait(const wire::Frames& frames) {
    if (wait_in(frames) == Wait::kNone) {
        return frames.end();
    }
    const auto found = std::find_if(frames.rbegin(), frames.rend(),
                                    [](const wire::Frame& frame) { return wait_in({frame}) == Wait::kForOthers; });
    return found == frames.rend() ? frames.begin() : std::prev(found.base());
}

bool has_function(const wire::Frames& frames, std::initializer_list<std::string_view> prefixes) {
    return std::ranges::any_of(frames, [prefixes](const wire::Frame& frame) {
        return starts_with_any(frame.is_python() ? bare_function(frame) : frame.function, prefixes);
    });
}

wire::Frames call_and_own_line(const wire::Frames& frames) {
    auto call = outermost_wait(frames);
    const bool waits = call != frames.end();
    if (!waits) {
        call = std::ranges::find_if_not(frames, is_of_runtime);
    }
    if (call == frames.end() && is_python_stack(frames)) {  // as in an exit handler of Python's own library
        call = std::ranges::find_if(frames, [](const wire::Frame& frame) { return frame.file != "threading.py"; });
    }
    if (call == frames.end()) {
        return frames.empty() ? wire::Frames() : wire::Frames{frames.back()};
    }
    const auto own = std::find_if(waits ? call + 1 : call, frames.end(), is_of_users_program);
    return own == frames.end() || own == call ? wire::Frames{*call} : wire::Frames{*call, *own};
}

}  // namespace

wire::Stack place_in_program(const wire::Stack& thread, const std::vector<wire::Stack>& threads) {
    wire::Frames frames = thread.frames;
    const wire::Frames& main = threads.empty() ? thread.frames : threads.front().frames;
    if (!thread.thread.empty() && is_python_stack(main) && wait_in(main) == Wait::kNone) {
        frames.insert(frames.end(), main.begin(), main.end());
    }
    return {call_and_own_line(frames), "", thread.thread};
}

// A rank with only one thread to choose from has sent only its place, which is enough to compare the others with.
void choose_places(wire::JobStatus& status) {
    std::map<int, wire::Activity*> undecided;
    std::vector<wire::Trace> traces;
    for (wire::NodeStatus& node : status.nodes) {
        for (wire::RankStatus& rank : node.ranks) {
            if (rank.activity && !rank.activity->threads.empty()) {
                undecided[rank.rank] = &*rank.activity;
                for (const wire::Stack& stack : rank.activity->threads) {
                    merge(traces, {{rank.rank}, stack});
                }
            } else if (rank.activity && !rank.activity->place.frames.empty()) {
                merge(traces, {{rank.rank}, rank.activity->place});
            }
        }
    }
    for (const wire::Trace& trace : one_thread_per_rank(std::move(traces))) {
        for (const int rank : trace.ranks) {
            if (const auto found = undecided.find(rank); found != undecided.end()) {
                found->second->place = place_in_program(trace.stack, found->second->threads);
            }
        }
    }
}

// A forked worker still has its parent's frames below its loop, and they are left out. If a thread prefetches the
// batches, the main thread waits for that thread's queue, and so for the worker too.
bool add_loader_worker(std::vector<wire::Stack>& threads, const wire::Frames& child) {
    const auto loop = std::ranges::find(child, "_worker_loop", &wire::Frame::function);
    const auto waiting = std::ranges::find_if(threads, polls_its_loader, &wire::Stack::frames);
    if (loop == child.end() || polls_its_loader(child) || waiting == threads.end()) {
        return false;
    }
    wire::Frames& main = threads.front().frames;
    const bool awaits_batch = std::ranges::find(main, "queue.py", &wire::Frame::file) != main.end();
    wire::Frames& frames = awaits_batch ? main : waiting->frames;
    frames.insert(frames.begin(), child.begin(), loop + 1);
    return true;
}

wire::Frames callers_of_wait(const wire::Frames& frames) {
    const auto wait = outermost_wait(frames);
    const auto first = wait == frames.end() ? frames.begin() : wait + 1;
    if (is_of_python(frames)) {
        return {first, frames.end()};
    }
    const auto own = std::find_if_not(first, frames.end(), is_of_runtime);
    return own == frames.end() ? wire::Frames() : wire::Frames{*own};
}

bool waits_in_call(const wire::Frames& frames, std::initializer_list<std::string_view> parts) {
    const auto call = outermost_wait(frames);
    return call != frames.end() && std::ranges::any_of(parts, [call](std::string_view part) {
               return call->function.find(part) != std::string::npos;
           });
}

// Programs call _new_process_group_helper themselves to form a group with processes outside the job.
bool connects_to_ranks(const wire::Frames& frames) {
    return waits_in_call(frames, {"_new_process_group_helper"}) ||
           has_function(frames, {"init_process_group", "ncclCommInit", "pncclCommInit", "MPI_Init", "PMPI_Init"});
}

bool polls_for_others(const wire::Frames& frames) {
    if (frames.empty()) {
        return false;
    }
    const std::string& function = frames.front().function;
    const auto has = [&function](std::string_view part) {
        return function.find(part) != std::string::npos;
    };
    const bool asks_for_state = has("Query") || has("GetAsyncError") || has("MPI_Test") || has("MPI_Iprobe");
    return has("sched_yield") || (asks_for_state && wait_in({frames.front()}) != Wait::kNone);
}

bool polls_its_loader(const wire::Frames& frames) {
    const auto caller = std::ranges::find_if_not(frames, is_of_python_library);
    if (caller == frames.end() || caller == frames.begin()) {
        return false;
    }
    return (bare_function(*caller) == "_try_get_data" && caller->file.ends_with("dataloader.py")) ||
           (caller->function == "_worker_loop" && caller->file.ends_with("worker.py"));
}

// Matches functions and not only file names, because a program that was started by `python -m pdb` has bdb.py on its
// stack all the time.
bool waits_in_debugger(const wire::Frames& frames) {
    return std::ranges::any_of(frames, [](const wire::Frame& frame) {
        const std::string_view function = bare_function(frame);
        return (frame.file == "bdb.py" && function.starts_with("dispatch_")) ||
               (frame.file == "pdb.py" && function == "interaction") ||
               (frame.file.starts_with("pydevd") &&
                starts_with_any(function, {"do_wait_suspend", "wait_for_ready_to_run", "_wait_for_attach"}));
    });
}

// A wait inside wandb or TensorBoard counts as a wait for a socket. Their upload threads are ignored as helpers, so the
// wait would otherwise look like a deadlock. A wait for a key in PyTorch's store also counts as a wait for a socket,
// because a process outside the job may set the key.
std::optional<wire::WaitKind> wait_on_outside(const wire::Frames& frames) {
    const auto has_module = [&frames](std::initializer_list<std::string_view> prefixes) {
        return std::ranges::any_of(
            frames, [prefixes](const wire::Frame& one) { return starts_with_any(one.module, prefixes); });
    };
    if (has_module({"ddlaunch._snapshots"}) ||
        has_function(frames, {"ddlaunch::Snapshots::", "ddlaunch::Training::", "ddlaunch::Checkpoints::",
                              "ddl_snapshots_", "ddl_training_", "ddl_checkpoints_"})) {
        return wire::WaitKind::kSnapshots;
    }
    if (has_function(frames, {"MPI_File_", "PMPI_File_"})) {
        return wire::WaitKind::kFile;
    }
    const bool awaits_key = !frames.empty() && frames.front().function.starts_with("c10d::") &&
                            frames.front().function.find("Store::") != std::string::npos;
    if (awaits_key || has_module({"wandb.", "tensorboard."})) {
        return wire::WaitKind::kSocket;
    }
    return std::nullopt;
}

}  // namespace ddl::core
