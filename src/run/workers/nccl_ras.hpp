// What NCCL itself knows of a job that hangs: its RAS service, which one process of each job and machine runs.
//
// Owned by Tracer. Asks for its status text; where nobody listens that costs nothing. Never blocks.
#pragma once

#include <functional>
#include <memory>
#include <string>
#include <string_view>
#include <vector>

#include "base/time.hpp"
#include "core/stacks/ras_report.hpp"
#include "net/connector.hpp"
#include "net/loop.hpp"
#include "net/stream.hpp"
#include "net/timer.hpp"
#include "os/fd.hpp"

namespace ddl::run {

class NcclRas {
public:
    using Done = std::function<void(std::vector<std::string> lines)>;  // empty: no answer

    // `done` runs once, within 8.5 s, never from within the constructor.
    NcclRas(net::Loop& loop, const core::RasAddress& address, Done done);

private:
    void connect();
    void connected(os::Fd fd);
    void on_bytes(std::string_view bytes);
    void finish();

    net::Loop& loop_;
    Done done_;
    std::vector<std::string> untried_;  // the next one last
    std::uint16_t port_;
    std::string answer_;
    std::unique_ptr<net::Stream> stream_;
    std::unique_ptr<net::Connector> connector_;
    net::Timer timer_;
};

}  // namespace ddl::run
