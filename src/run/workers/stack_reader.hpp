// Asks the stack reader (stacks/stack_service.hpp) for stacks of native code.
//
// Owned by Driver. The process is started at first use, and ended when it is idle or does not answer. Never blocks.
#pragma once

#include <functional>
#include <memory>
#include <string>

#include "run/children/helper_process.hpp"
#include "stacks/stack_request.hpp"

namespace ddl::run {

class StackReader {
public:
    using Done = std::function<void(stacks::StackAnswer)>;
    using Pending = std::shared_ptr<Done>;  // dropping it cancels the call

    // `warn` gets the first reason why no stack can be read.
    StackReader(Children& children, std::function<void(const std::string&)> warn);

    // `done` runs once, from the loop, and without threads if the reader has failed. Null: it cannot be started.
    [[nodiscard]] Pending ask(const stacks::StackRequest& request, Done done);
    // For StackSampler's thread, which may block on it. Null as above.
    [[nodiscard]] std::shared_ptr<const os::Fd> sampler_socket();
    // For os::SpawnRequest::tracer; the reader then stays. -1 as above.
    [[nodiscard]] int spawn_socket();

private:
    [[nodiscard]] bool start();
    void limit();

    std::function<void(const std::string&)> warn_;
    HelperProcess helper_;
    std::shared_ptr<const os::Fd> sampler_;
    os::Fd spawns_;
    bool follows_workers_ = false;
    bool has_warned_ = false;
};

}  // namespace ddl::run
