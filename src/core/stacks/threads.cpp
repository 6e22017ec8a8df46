#include "core/stacks/threads.hpp"

#include <algorithm>
#include <array>
#include <functional>
#include <span>

#include "base/text.hpp"
#include "core/stacks/waits.hpp"

namespace ddl::core {
namespace {

// Whether the frame is in Python's threading, queue or thread pool code. For Python's standard library, `file` holds
// only the last part of the path.
bool is_thread_machinery(const wire::Frame& frame) {
    return frame.file == "threading.py" || frame.file == "queue.py" ||
           (frame.file == "thread.py" && (bare_function(frame) == "_worker" || bare_function(frame) == "run"));
}

// Whether the Python thread waits for another thread to end, or for the result of a future.
bool joins(const wire::Frames& frames) {
    const auto caller =
        std::ranges::find_if(frames, [](const wire::Frame& frame) { return frame.file != "threading.py"; });
    return caller != frames.begin() &&
           ((caller != frames.end() && caller->file == "_base.py") || bare_function(*std::prev(caller)) == "join" ||
            bare_function(*std::prev(caller)) == "_shutdown");
}

bool is_working_python_main(const wire::Stack& stack) {
    return stack.thread.empty() && is_python_stack(stack.frames) && !joins(stack.frames);
}

bool has_native_call(const wire::Stack& stack, std::initializer_list<std::string_view> parts) {
    return std::ranges::any_of(stack.frames, [parts](const wire::Frame& frame) {
        return !frame.is_python() && std::ranges::any_of(parts, [&frame](std::string_view part) {
            return frame.function.find(part) != std::string::npos;
        });
    });
}

bool takes_lock(const wire::Stack& stack) {
    return has_native_call(stack, {"pthread_mutex_lock", "pthread_rwlock_", "GOMP_critical", "omp_set_"});
}

// Whether the thread waits for other threads of its process, either for work or at a barrier. Waiting for a lock does
// not count: a lock is normally held only for a moment, so such a wait may be a deadlock.
bool waits_for_threads(const wire::Stack& stack) {
    const wire::Frames& frames = stack.frames;
    if (!frames.empty() && frames.front().is_python()) {
        return is_thread_machinery(frames.front());
    }
    return !frames.empty() && !takes_lock(stack) &&
           (frames.front().function == kFutexFrame || starts_with_any(frames.front().module, {"libgomp", "libomp"}));
}

bool is_at_barrier(const wire::Stack& stack) {
    return std::ranges::any_of(stack.frames, [](const wire::Frame& frame) {
        return starts_with_any(frame.function, {"pthread_barrier_wait", "std::barrier<", "boost::barrier::"}) ||
               starts_with_any(frame.module, {"libgomp", "libomp"});
    });
}

// How well a thread shows what its rank is doing, from the worst to the best.
enum ThreadPriority : std::uint8_t {
    kIdleThread,      // a library's helper, or a thread that waits for work
    kJoiningMain,     // the main thread, while it waits for another thread to end
    kSleepingThread,  // a thread that sleeps or polls, as loggers and monitors do
    kWaitingMain,     // the main thread, while it waits for a result
    kUnknownThread,
    kIdleTrainer,
    kAwaitedThread,  // a thread that most likely holds up the main thread
    kWaitingTrainer,
    kStuckTrainer
};

// Returns the priority of a thread whose kind has not been seen to wait for other ranks.
ThreadPriority priority_outside_training(const wire::Stack& stack, bool is_rare) {
    if (stack.thread.empty() && waits_for_threads(stack)) {
        const bool awaits_result = has_native_call(stack, {"pthread_cond_", "condition_variable", "__atomic_futex"});
        return awaits_result ? kWaitingMain : kJoiningMain;
    }
    if (waits_for_threads(stack) || (!stack.thread.empty() && is_harmless_thread(stack.frames))) {
        return kIdleThread;
    }
    if (!stack.thread.empty() && has_native_call(stack, {"sleep", "poll"})) {
        return kSleepingThread;
    }
    return is_rare && takes_lock(stack) ? kAwaitedThread : kUnknownThread;
}

std::size_t count_ranks(const std::vector<wire::Trace>& traces) {
    std::set<int> ranks;
    for (const wire::Trace& trace : traces) {
        ranks.insert(trace.ranks.begin(), trace.ranks.end());
    }
    return ranks.size();
}

// Whether every rank has this stack, and the stack is not a wait for other ranks.
bool is_common(const wire::Trace& trace, std::size_t ranks) {
    return ranks > 1 && trace.ranks.size() == ranks && wait_in(trace.stack.frames) == Wait::kNone;
}

// Removes the background threads of Python programs, which log, load or poll. A thread is kept if some thread of its
// kind waits for other ranks, or if the rank's main thread only waits for other threads.
void drop_background_threads(std::vector<wire::Trace>& traces) {
    std::set<std::string> training;
    std::set<int> working;
    for (const wire::Trace& trace : traces) {
        if (wait_in(trace.stack.frames) != Wait::kNone) {
            training.insert(trace.stack.thread);
        }
        if (is_working_python_main(trace.stack)) {
            working.insert(trace.ranks.begin(), trace.ranks.end());
        }
    }
    for (auto trace = traces.begin(); trace != traces.end();) {
        const bool is_background = !trace->stack.thread.empty() && !training.contains(trace->stack.thread);
        const std::size_t dropped =
            std::erase_if(trace->ranks, [&](int rank) { return is_background && working.contains(rank); });
        trace = dropped > 0 && trace->ranks.empty() ? traces.erase(trace) : trace + 1;
    }
}

}  // namespace

bool is_of_a_helper(const wire::Frame& frame) {
    static constexpr auto kPackages = std::to_array<std::string_view>(
        {"torch.utils.data._utils.", "torch._inductor.compile_worker", "tqdm.", "tensorboard.", "wandb."});
    return frame.file == "resource_tracker.py" || frame.file == "resource_sharer.py" ||
           (frame.file == "queues.py" && bare_function(frame) == "_feed") ||
           std::ranges::any_of(kPackages, [&frame](std::string_view name) { return frame.module.starts_with(name); });
}

// A thread is harmless if the function that it was started with belongs to a helper, if it is a pool's thread without a
// task, or if it is a thread of PyTorch that waits for other ranks.
bool is_harmless_thread(const wire::Frames& frames) {
    const auto target = std::find_if(frames.rbegin(), frames.rend(),
                                     [](const wire::Frame& frame) { return frame.file != "threading.py"; });
    return frames.empty() || (target != frames.rend() && is_of_a_helper(*target)) ||
           (frames.front().file == "thread.py" && frames.front().function == "_worker") ||
           (wait_in(frames) == Wait::kForOthers && frames.back().module.starts_with("torch."));  // a thread of autograd
}

bool is_recorder_thread(const wire::Frames& frames) {
    return !frames.empty() && frames.back().function == "serve_quietly" && !frames.back().is_python();
}

std::vector<wire::Stack> python_stacks(std::vector<wire::Frames> threads) {
    std::vector<wire::Stack> stacks;
    for (wire::Frames& frames : threads) {
        const auto start = std::find_if_not(frames.rbegin(), frames.rend(), is_thread_machinery);
        if (stacks.empty()) {
            stacks.push_back({std::move(frames), "Python stack"});
        } else if (start != frames.rend()) {
            const bool is_foreign = start == frames.rbegin();  // native code has started this thread, not Python
            const auto caller = std::ranges::find_if(
                stacks, [](const wire::Stack& stack) { return wait_in(stack.frames) == Wait::kInBackward; });
            if (is_foreign && caller != stacks.end()) {
                caller->frames.insert(caller->frames.begin(), frames.begin(), frames.end());
            } else {
                stacks.push_back({frames, "Python stack", start->function});
            }
        }
    }
    return stacks;
}

bool leaves_work_to_threads(const wire::Frames& main) {
    return joins(main) || std::ranges::any_of(main, [](const wire::Frame& frame) {
               return frame.module.starts_with("torch.autograd") && wait_in({frame}) == Wait::kInBackward;
           });
}

wire::Stack& working_thread(std::vector<wire::Stack>& stacks, ThreadChoice& choice) {
    for (const wire::Stack& stack : stacks) {
        choice.observe(stack);
    }
    return *std::ranges::max_element(stacks, {},
                                     [&choice](const wire::Stack& stack) { return choice.priority(stack); });
}

// The thread's function name is checked as well as its module, because a statically linked library has no module name.
bool is_library_thread(const wire::Stack& stack) {
    return !stack.thread.empty() && !stack.frames.empty() &&
           (is_in_communication_library(stack.frames.back()) ||
            starts_with_any(stack.frames.back().module, {"libddlaunch", "libopen-", "libpmix", "libevent", "libuc",
                                                         "libfabric", "libibverbs", "libhsa-", "libcupti"}) ||
            starts_with_any(stack.thread, {"gloo::", "c10d::", "ddl::", "ddlaunch::", "ncclProxy", "ncclIb",
                                           "ncclAsync", "bootstrapRoot", "rasThreadMain", "persistentSocketThread"}));
}

// If the thread waits for other ranks, records its callers as training functions. The outermost function is left out
// unless it is the only caller, because it may be the loop of a thread pool, which idle threads share.
void ThreadChoice::observe(const wire::Stack& stack) {
    if (wait_in(stack.frames) == Wait::kNone) {
        return;
    }
    std::vector<std::string> callers;
    for (const wire::Frame& frame : std::span(stack.frames).subspan(1)) {
        if (!starts_with_any(frame.function, {"std::", "__", "0x"})) {
            callers.push_back(frame.function);
        }
    }
    training_functions_[stack.thread].insert(callers.begin(), callers.end() - (callers.size() > 1 ? 1 : 0));
}

// A training thread that waits for other threads may be missing its next batch, and then gets the top priority. It gets
// a lower one if it is more likely an idle member of a pool, a main thread in join(), or at a barrier behind a thread
// that waits for other ranks.
int ThreadChoice::priority(const wire::Stack& stack, bool is_rare) const {
    const auto kind = training_functions_.find(stack.thread);
    if (wait_in(stack.frames) != Wait::kNone) {
        return kWaitingTrainer;
    }
    if (is_working_python_main(stack)) {
        return kStuckTrainer;
    }
    if (kind == training_functions_.end()) {
        return priority_outside_training(stack, is_rare);
    }
    const bool is_training = is_rare || std::ranges::any_of(stack.frames, [&kind](const wire::Frame& frame) {
                                 return kind->second.contains(frame.function);
                             });
    return !waits_for_threads(stack) || (is_training && !stack.thread.empty() && !is_at_barrier(stack)) ? kStuckTrainer
                                                                                                        : kIdleTrainer;
}

void keep_likeliest_threads(std::vector<wire::Stack>& stacks, std::size_t count) {
    ThreadChoice choice;
    for (const wire::Stack& stack : stacks) {
        choice.observe(stack);
    }
    const auto others = stacks.begin() + (stacks.empty() ? 0 : 1);
    std::stable_sort(others, stacks.end(),
                     [&choice](const auto& a, const auto& b) { return choice.priority(a) > choice.priority(b); });
    stacks.resize(std::min(stacks.size(), count));
}

std::vector<wire::Trace> without_common_threads(std::vector<wire::Trace> traces) {
    drop_background_threads(traces);
    const std::size_t ranks = count_ranks(traces);
    std::set<int> with_others;
    for (const wire::Trace& trace : traces) {
        if (!is_common(trace, ranks)) {
            with_others.insert(trace.ranks.begin(), trace.ranks.end());
        }
    }
    std::erase_if(traces, [&](const wire::Trace& trace) {
        return is_common(trace, ranks) && trace.ranks.size() == with_others.size();
    });
    return traces;
}

// A stack that all ranks have is still present here if it is the only stack of some rank. It then most likely shows
// what the other ranks do, too, so it is preferred to a background thread such as a logger. If a Python rank has
// only one further thread left, its main thread must be waiting for that thread.
std::vector<wire::Trace> one_thread_per_rank(std::vector<wire::Trace> traces) {
    traces = without_common_threads(std::move(traces));
    ThreadChoice choice;
    std::map<int, int> further_threads;
    for (const wire::Trace& trace : traces) {
        choice.observe(trace.stack);
        for (const int rank : trace.ranks) {
            further_threads[rank] += trace.stack.thread.empty() ? 0 : 1;
        }
    }
    const std::size_t ranks = count_ranks(traces);
    std::ranges::stable_sort(traces, std::greater(), [&](const wire::Trace& trace) {
        const int priority = choice.priority(trace.stack, 2 * trace.ranks.size() <= ranks);
        const bool is_joined = !trace.stack.thread.empty() && is_python_stack(trace.stack.frames) &&
                               !is_harmless_thread(trace.stack.frames) && !trace.ranks.empty() &&
                               further_threads.at(trace.ranks.front()) == 1;
        const ThreadPriority if_rare = is_joined ? kAwaitedThread : kIdleThread;
        const ThreadPriority least = is_common(trace, ranks) ? kIdleTrainer : if_rare;
        return std::pair(std::max<int>(priority, least), priority);
    });
    std::set<int> placed;
    std::vector<wire::Trace> chosen;
    for (wire::Trace& trace : traces) {
        const bool had_ranks = !trace.ranks.empty();
        std::erase_if(trace.ranks, [&placed](int rank) { return !placed.insert(rank).second; });
        if (!had_ranks || !trace.ranks.empty()) {
            chosen.push_back(std::move(trace));
        }
    }
    return chosen;
}

}  // namespace ddl::core
