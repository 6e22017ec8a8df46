// Defines the errors of ddlaunch::nccl. This header does not include NCCL's headers, because the worker library, which
// is built without them, throws these errors too. Programs include <ddlaunch/nccl.hpp>.
#pragma once

#include <stdexcept>
#include <string>

#include <ddlaunch/export.hpp>

namespace ddlaunch::nccl {

enum class Errc {
    kTimeout,      // a deadline passed; if a communicator was being created, the message names the missing ranks
    kNccl,         // NCCL reported an error, from a call or asynchronously
    kCuda,         // the CUDA runtime reported an error
    kAborted,      // abort() was called, the round broke, or another communicator of the process failed
    kInvalid,      // the options conflict with each other or with this machine; nothing was started
    kUnsupported,  // the NCCL library at run time is too old for what the options ask for
};

class DDLAUNCH_API Error : public std::runtime_error {
public:
    Error(Errc code, const std::string& message) : std::runtime_error(message), code_(code) {
    }

    [[nodiscard]] Errc code() const noexcept {
        return code_;
    }

private:
    Errc code_;
};

}  // namespace ddlaunch::nccl
