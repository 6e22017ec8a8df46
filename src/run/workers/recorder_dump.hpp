// Asks one worker to dump PyTorch's flight recorder, its log of recent collectives. The request goes to a thread that
// python/preload/recorder.py starts in the worker.
//
// Tracer owns this object while it examines a hung round. It never blocks.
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
    // Requests a dump from process `pid`. Returns null if the process has no recorder thread. Otherwise the event loop
    // calls `done` once, when the dump is finished or has timed out.
    [[nodiscard]] static std::unique_ptr<RecorderDump> ask(net::Loop& loop, pid_t pid, std::function<void()> done);
    RecorderDump(net::Loop& loop, os::Fd socket, std::function<void()> done);

    [[nodiscard]] bool is_open() const {
        return done_ != nullptr;
    }
    // Returns the path of the dump without the rank at its end, or "" if there is no dump.
    [[nodiscard]] std::string path() const;

private:
    void finish();

    std::function<void()> done_;
    std::string answer_;
    net::Timer limit_;
    net::Stream stream_;
};

}  // namespace ddl::run
