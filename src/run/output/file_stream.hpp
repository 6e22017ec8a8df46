// The agent's end of one file that its file process writes: a pipe, and what the pipe does not take now.
//
// Owned by FileProcess. Never blocks. Slower than the workers: full() asks them to wait, and every byte arrives in
// order. Hanging (run/output/standstill.hpp): from the next line on bytes are counted instead of kept, and a mark tells
// of them when the file takes bytes again. So a stream keeps at most kFullBytes, one reading of a pipe, and a line.
#pragma once

#include <cstdint>
#include <functional>
#include <memory>
#include <string>
#include <string_view>

#include "net/loop.hpp"
#include "os/fd.hpp"
#include "run/output/gap_queue.hpp"
#include "run/output/standstill.hpp"

namespace ddl::run {

class FileStream {
public:
    static constexpr std::size_t kFullBytes = 64 * 1024;

    struct Events {
        std::function<void()> waits;     // something has begun to wait: look at hangs() a second later
        std::function<void()> has_room;  // no longer full
        std::function<void()> moves;     // the gap is over
    };

    // `patient`: what does not go on in lines is never left out.
    FileStream(net::Loop& loop, os::Fd pipe, MarkStyle style, bool patient, Events events);

    void write(std::string_view bytes);
    void close();  // once all has been taken

    [[nodiscard]] bool full() const {
        return pipe_ && !queue_.in_gap() && queue_.waiting().size() >= kFullBytes;
    }
    // Begins the gap if it is time for it, and says whether it did.
    [[nodiscard]] bool look_for_standstill(Instant now);
    [[nodiscard]] bool is_waiting() const {
        return standstill_.is_waiting();
    }
    [[nodiscard]] bool in_gap() const {
        return queue_.in_gap();
    }

    [[nodiscard]] std::uint64_t missing() const {
        return queue_.missing();
    }

    void flush();

    // The process that read the pipe is gone: another one reads the new pipe. None: nothing is written any more.
    void go_on_with(os::Fd pipe);

    [[nodiscard]] int pipe() const {  // -1: all has been taken, and it is closed
        return pipe_.get();
    }

private:
    void settle();
    std::size_t write_now(std::string_view bytes);
    void watch_while_waiting();

    net::Loop& loop_;
    os::Fd pipe_;
    GapQueue queue_;
    bool patient_;
    Events events_;
    Standstill standstill_;
    bool closing_ = false;
    bool broken_ = false;                // until go_on_with()
    std::unique_ptr<net::Watch> watch_;  // last: it must go before the pipe does
};

}  // namespace ddl::run
