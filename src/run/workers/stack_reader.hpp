// Requests stack traces of native code from the stack reader, a helper process (stacks/stack_service.hpp).
//
// Driver owns this object. The helper is started on first use, and is killed when it is idle or does not answer. This
// class never blocks.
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
    using Pending = std::shared_ptr<Done>;  // A handle for an open request. Dropping the handle cancels the callback.

    // `warn` is called at most once, with the first error that prevented reading a stack.
    StackReader(Children& children, std::function<void(const std::string&)> warn);

    // Sends a request. The event loop calls `done` once; the answer has no threads if the helper has failed. Returns
    // null if the helper cannot be started or reached.
    [[nodiscard]] Pending ask(const stacks::StackRequest& request, Done done);
    // Returns a socket to the helper on which StackSampler's thread may block, or null if the helper cannot be started.
    [[nodiscard]] std::shared_ptr<const os::Fd> sampler_socket();
    // Returns the socket for os::SpawnRequest::tracer, or -1 if the helper cannot be started. After this call the
    // helper traces workers, so it is no longer killed for being idle.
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
