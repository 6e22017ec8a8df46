// One request that has come to the agent's Unix socket, and the way back for its answer.
//
// Owned by LiveJob, which gets the connection from the WorkerChannel. Never blocks, however slowly the caller reads.
#pragma once

#include <functional>
#include <memory>
#include <string>
#include <string_view>

#include "net/loop.hpp"
#include "net/timer.hpp"
#include "os/fd.hpp"
#include "wire/live_word.hpp"

namespace ddl::run {

class LocalCall {
public:
    // Both callbacks may destroy this. `over`: it was answered, or has failed.
    LocalCall(net::Loop& loop, os::Fd fd, std::function<void(wire::LiveWord)> asked, std::function<void()> over);

    void feed(std::string_view bytes);
    void answer(wire::LiveWord word);

private:
    void read();
    void write();
    void end();

    net::Loop& loop_;
    os::Fd fd_;
    std::function<void(wire::LiveWord)> asked_;
    std::function<void()> over_;
    wire::MessageReader reader_;
    std::string unsent_;
    net::Timer limit_;
    std::unique_ptr<net::Watch> watch_;
};

}  // namespace ddl::run
