// Signals as readable events (signalfd).
#pragma once

#include <optional>
#include <string>
#include <vector>

#include "base/result.hpp"
#include "os/fd.hpp"

namespace ddl::os {

struct CaughtSignal {
    int number = 0;
    bool reached_group = false;  // it was sent to all of this process group, as by Ctrl-C in a terminal
    int sender = 0;              // the sender's pid; 0 for the kernel
};

class SignalSource {
public:
    // Blocks `signals` in this thread (call it before any thread starts) and opens a descriptor for them.
    [[nodiscard]] static Result<SignalSource> open(const std::vector<int>& signals);

    [[nodiscard]] int fd() const {
        return fd_.get();
    }
    [[nodiscard]] std::optional<CaughtSignal> next();  // nullopt: none pending

private:
    explicit SignalSource(Fd fd) : fd_(std::move(fd)) {
    }
    Fd fd_;
};

}  // namespace ddl::os
