// Has one worker dump PyTorch's flight recorder, through the thread that python/preload/recorder.py starts.
//
// Owned by Tracer while a round hangs. Never blocks.
#pragma once

#include <sys/types.h>

#include <functional>
#include <memory>
#include <string>

#include "net/stream.hpp"
#include "net/timer.hpp"

namespace ddl::run {

class RecorderDump {
public:
    // Null: the process has no such thread. `done` runs once, from the loop.
    [[nodiscard]] static std::unique_ptr<RecorderDump> ask(net::Loop& loop, pid_t pid, std::function<void()> done);
    RecorderDump(net::Loop& loop, os::Fd socket, std::function<void()> done);

    [[nodiscard]] bool is_open() const {
        return done_ != nullptr;
    }
    [[nodiscard]] std::string path() const;  // without the rank at its end; empty: there is no dump

private:
    void finish();

    std::function<void()> done_;
    std::string answer_;
    net::Timer limit_;
    net::Stream stream_;
};

}  // namespace ddl::run
