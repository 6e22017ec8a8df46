// The workers' states in memory (docs/library/python.md): descriptors that the agent holds until it ends.
//
// Owned by WorkerChannel. Never reads, maps or copies a state. One that is replaced goes back to the worker, since
// whoever closes it last waits while the kernel frees its pages.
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
    // `passed` came with the request, and `generation` is the current one. The caller then closes the connection.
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

    std::map<std::uint64_t, os::Fd> states_;  // by name
};

}  // namespace ddl::run
