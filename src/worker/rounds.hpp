// Declares the internal types that run_elastic shares with other parts of the library.
//
// RoundLimits is implemented in progress.cpp, together with the heartbeats and timed sections that it ends.
#pragma once

#include <cstddef>
#include <exception>
#include <utility>

#include "ddlaunch/elastic.hpp"
#include "wire/worker_message.hpp"
#include "worker/process_wide.hpp"

namespace ddlaunch::detail {

// Gives the library its own versions of Round::broken() and Round::check(). Unlike those, they do not count as the
// program's checks for an abort (see nccl/result_checks.hpp).
class RoundAccess {
public:
    [[nodiscard]] static bool is_broken(const Round& round);
    [[nodiscard]] static bool is_in_its_thread(const Round& round);
    static void throw_if_broken(const Round& round);
};

}  // namespace ddlaunch::detail

namespace ddl::worker {

// Confines hang timeouts to one round. The object lives in the training function's thread while that function runs. Its
// destructor stops the heartbeat and section timeouts of all threads, except for sections that enclose run_elastic. A
// heartbeat timeout that was set before run_elastic applies again from the next heartbeat.
class DDL_PROCESS_WIDE RoundLimits {
public:
    RoundLimits() noexcept;
    ~RoundLimits();
    RoundLimits(const RoundLimits&) = delete;
    RoundLimits& operator=(const RoundLimits&) = delete;

    // Records that no further round follows. The process then waits for no other rank, so the timeouts that were set
    // before run_elastic continue without a pause.
    void training_is_done() noexcept {
        done_ = true;
    }

private:
    std::size_t outer_sections_;
    bool done_ = false;
};

// The library throws this internally when a training function in C returns an error. A program never sees it.
struct TrainFailed : std::exception {
    explicit TrainFailed(wire::Raised said) : raised(std::move(said)) {
    }
    [[nodiscard]] const char* what() const noexcept override {
        return raised.error.empty() ? "the training function has failed" : raised.error.c_str();
    }

    wire::Raised raised;
};

}  // namespace ddl::worker
