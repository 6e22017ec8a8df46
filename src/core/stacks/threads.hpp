// Picks, of a program's threads, the one that tells what its rank is doing.
//
// Training may run in any thread, or in one for each GPU, beside loaders, loggers and the threads of libraries. Threads
// are of one kind if they began in the same function (wire::Stack::thread), and a kind trains if one of its threads is
// seen to wait for other ranks. Used for hangs, `status --stacks` and samples. Pure.
#pragma once

#include <map>
#include <set>
#include <string>
#include <vector>

#include "wire/death.hpp"

namespace ddl::core {

// The innermost frame of a thread that waits for another thread of its process.
inline constexpr std::string_view kFutexFrame = "futex";

// Started by NCCL, CUDA, MPI, Gloo or the worker library for itself.
[[nodiscard]] bool is_library_thread(const wire::Stack& stack);

// Whether the frame belongs to the threads and processes that Python's libraries keep beside a training: loaders,
// progress bars and trackers. They write no checkpoint.
[[nodiscard]] bool is_of_a_helper(const wire::Frame& frame);
// Whether a Python thread is such a helper, or has nothing to do.
[[nodiscard]] bool is_harmless_thread(const wire::Frames& frames);
// Whether a Python thread is ddlaunch's own, from src/python/preload/recorder.py.
[[nodiscard]] bool is_recorder_thread(const wire::Frames& frames);

// Names the threads of a Python process, whose main thread comes first. On a GPU, backward() runs the program's code in
// a thread of autograd: its frames go on top of the caller's, where they are on a CPU.
[[nodiscard]] std::vector<wire::Stack> python_stacks(std::vector<wire::Frames> threads);
// Whether Python's main thread only waits for another thread, as in join() or backward().
[[nodiscard]] bool leaves_work_to_threads(const wire::Frames& main);

class ThreadChoice {
public:
    void observe(const wire::Stack& stack);
    // Of a rank's threads, the one with the highest priority matters. `is_rare`: at most half of the ranks have it.
    [[nodiscard]] int priority(const wire::Stack& stack, bool is_rare = false) const;

private:
    std::map<std::string, std::set<std::string>> training_functions_;  // by kind: those that have led to a wait
};

// The thread with the highest priority. `stacks` must not be empty.
[[nodiscard]] wire::Stack& working_thread(std::vector<wire::Stack>& stacks, ThreadChoice& choice);
// Of one rank's threads. The first one stays.
void keep_likeliest_threads(std::vector<wire::Stack>& stacks, std::size_t count);
// Leaves out what every rank has, such as a main thread that joins, unless it is a wait or all that some rank has.
[[nodiscard]] std::vector<wire::Trace> without_common_threads(std::vector<wire::Trace> traces);
// Leaves each rank in one trace.
[[nodiscard]] std::vector<wire::Trace> one_thread_per_rank(std::vector<wire::Trace> traces);

}  // namespace ddl::core
