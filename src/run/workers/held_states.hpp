// Holds the descriptors of the states that workers save in memory (docs/library/python.md), until the agent ends.
//
// WorkerChannel owns this object. It never reads, maps or copies a state. When a state is replaced, the old descriptor
// is sent back to the worker, because the process that closes it last must wait while the kernel frees its pages.
#pragma once

#include <cstdint>
#include <map>
#include <utility>

#include "os/fd.hpp"
#include "os/unix_socket.hpp"
#include "wire/state_request.hpp"

namespace ddl::run {

class HeldStates {
public:
    // Answers a request with the state that is held under the requested name, and stores `passed` in its place if the
    // request came with a descriptor. `generation` is the current round's. The caller closes the connection afterwards.
    void answer(int connection, const wire::StateRequest& request, os::Fd passed, std::uint64_t generation) {
        const auto held = states_.find(request.name);
        const bool known = held != states_.end();
        const bool is_full = request.name != wire::kLoadWarningName &&
                             states_.size() - states_.count(wire::kLoadWarningName) >= wire::kMaxHeldStates;
        if (request.generation != generation) {
            reply(connection, wire::StateAnswer::kOtherRound, -1);
        } else if (passed && !known && is_full) {
            reply(connection, wire::StateAnswer::kTooMany, -1);
        } else {
            reply(connection, wire::StateAnswer::kDone, known ? held->second.get() : -1);
            if (passed) {
                states_[request.name] = std::move(passed);
            }
        }
    }

private:
    static void reply(int connection, wire::StateAnswer answer, int state) {
        const char byte = static_cast<char>(answer);
        static_cast<void>(os::send_whole(connection, {&byte, 1}, state));
    }

    std::map<std::uint64_t, os::Fd> states_;  // The key is the state's name (StateRequest::name).
};

}  // namespace ddl::run
