// Reads one request from a connection to the agent's Unix socket, and sends the answer back.
//
// LiveJob owns this object, and gets the connection from WorkerChannel. It never blocks, however slowly the caller
// reads.
#pragma once

#include <functional>
#include <memory>
#include <string>
#include <string_view>

#include "net/stream.hpp"
#include "net/timer.hpp"
#include "wire/control/message.hpp"

namespace ddl::run {

class LocalCall {
public:
    // `asked` gets the request. `over` runs when the answer has been sent, or the call has failed or timed out. Both
    // callbacks may destroy this object.
    LocalCall(net::Loop& loop, os::Fd fd, std::function<void(control::Message)> asked,
              const std::function<void()>& over);

    void feed(std::string_view bytes);
    void answer(control::Message message);

private:
    static constexpr Duration kLimit = std::chrono::seconds(30);

    std::function<void(control::Message)> asked_;
    wire::MessageReader reader_;
    net::Timer limit_;
    net::Stream stream_;
};

}  // namespace ddl::run
