#include "state/io/threads.hpp"

#include <sched.h>
#include <sys/resource.h>

#include <algorithm>
#include <atomic>
#include <exception>
#include <thread>
#include <vector>

#include "worker/quiet_thread.hpp"

namespace ddl::state {
namespace {

// Under `ulimit -v`, the stacks and heaps of further threads would take addresses that the program may need.
std::size_t usable_threads() {
    if (rlimit addresses{}; ::getrlimit(RLIMIT_AS, &addresses) == 0 && addresses.rlim_cur != RLIM_INFINITY) {
        return 1;
    }
    // This call fails only on a machine with more CPUs than the set can hold.
    cpu_set_t cpus;
    return ::sched_getaffinity(0, sizeof cpus, &cpus) == 0 ? static_cast<std::size_t>(CPU_COUNT(&cpus)) : CPU_SETSIZE;
}

}  // namespace

void share_tasks(std::size_t tasks, std::size_t max_threads, const std::function<void(const NextTask&)>& work) {
    std::atomic<std::size_t> taken = 0;
    std::atomic<bool> has_failed = false;
    std::exception_ptr failure;
    const NextTask next = [tasks, &taken, &has_failed] {
        const std::size_t task = taken++;
        return task < tasks && !has_failed ? std::optional(task) : std::nullopt;
    };
    const auto take_part = [&work, &next, &has_failed, &failure] {
        try {
            work(next);
        } catch (...) {
            if (!has_failed.exchange(true)) {
                failure = std::current_exception();
            }
        }
    };
    const std::size_t count = std::min({tasks, max_threads, usable_threads()});
    std::vector<std::thread> threads;
    threads.reserve(count);
    try {
        while (threads.size() + 1 < count) {
            threads.push_back(worker::start_quiet_thread(take_part));
        }
    } catch (const std::exception&) {  // NOLINT(bugprone-empty-catch): the other threads take all tasks
    }
    take_part();
    std::ranges::for_each(threads, &std::thread::join);
    if (failure) {
        std::rethrow_exception(failure);
    }
}

}  // namespace ddl::state
