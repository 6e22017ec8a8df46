// Picks the thread of a program that best shows what its rank is doing. Reports of hangs, `status --stacks` and the
// stack sampler use this. It does no I/O.
//
// Training may run in any thread, or in one thread per GPU, beside data loaders, loggers and the threads of libraries.
// Threads are of the same "kind" if they began in the same function (wire::Stack::thread). A kind counts as training if
// one of its threads has been seen to wait for other ranks.
#pragma once

#include <map>
#include <set>
#include <string>
#include <vector>

#include "wire/death.hpp"

namespace ddl::core {

// The name of the innermost frame of a thread that waits for another thread of its process.
inline constexpr std::string_view kFutexFrame = "futex";

// Whether NCCL, CUDA, MPI, Gloo or ddlaunch's worker library has started this thread for its own use.
[[nodiscard]] bool is_library_thread(const wire::Stack& stack);

// Whether the frame belongs to a helper thread or process that Python libraries run beside a training, such as a data
// loader, a progress bar or an experiment tracker. Such helpers write no checkpoint.
[[nodiscard]] bool is_of_a_helper(const wire::Frame& frame);
// Whether a Python thread cannot be saving a checkpoint, because it is a helper (see is_of_a_helper()) or is idle.
[[nodiscard]] bool is_harmless_thread(const wire::Frames& frames);
// Whether a Python thread is ddlaunch's own, from src/python/preload/recorder.py.
[[nodiscard]] bool is_recorder_thread(const wire::Frames& frames);

// Turns the frames of a Python process's threads, with the main thread first, into named stacks. On a GPU, backward()
// runs the program's code in a separate autograd thread. That thread's frames are put on top of the stack that called
// backward(), where they would be on a CPU.
[[nodiscard]] std::vector<wire::Stack> python_stacks(std::vector<wire::Frames> threads);
// Whether Python's main thread only waits for another thread, as in join() or backward().
[[nodiscard]] bool leaves_work_to_threads(const wire::Frames& main);

class ThreadChoice {
public:
    void observe(const wire::Stack& stack);
    // Returns how well this thread shows what its rank is doing; the thread with the highest priority is chosen.
    // `is_rare` says that at most half of the ranks have a thread with this stack.
    [[nodiscard]] int priority(const wire::Stack& stack, bool is_rare = false) const;

private:
    // For each kind of thread, the functions that have been on its stack during a wait for other ranks.
    std::map<std::string, std::set<std::string>> training_functions_;
};

// Returns the thread with the highest ThreadChoice::priority(). `stacks` must not be empty.
[[nodiscard]] wire::Stack& working_thread(std::vector<wire::Stack>& stacks, ThreadChoice& choice);
// Reduces one rank's threads to the `count` with the highest priority. The first thread is always kept.
void keep_likeliest_threads(std::vector<wire::Stack>& stacks, std::size_t count = 6);
// Removes the stacks that every rank has, such as a main thread in join(). Such a stack is kept if it is a wait for
// other ranks, or if some rank has no other stack.
[[nodiscard]] std::vector<wire::Trace> without_common_threads(std::vector<wire::Trace> traces);
// Keeps each rank only in the one trace that best shows what it is doing, and drops the traces that become empty.
[[nodiscard]] std::vector<wire::Trace> one_thread_per_rank(std::vector<wire::Trace> traces);

}  // namespace ddl::core
