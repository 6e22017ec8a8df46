// What NCCL itself knows of a job that hangs: its RAS service, which one process of each job and machine runs.
//
// Owned by Tracer or WorkWatch. Asks for its status; where nobody listens that costs nothing. Never blocks.
#pragma once

#include <sys/types.h>

#include <functional>
#include <memory>
#include <string>
#include <string_view>
#include <vector>

#include "base/time.hpp"
#include "core/hangs/ras_report.hpp"
#include "net/connector.hpp"
#include "net/loop.hpp"
#include "net/stream.hpp"
#include "net/timer.hpp"
#include "os/fd.hpp"

namespace ddl::run {

// Whether the process has a communicator, and not only the library.
[[nodiscard]] bool has_nccl_communicator(pid_t pid);
// The address may come from --env or from a script, so the process's own environment is read.
[[nodiscard]] core::RasAddress ras_address_of(pid_t pid);

class NcclRas {
public:
    // Only JSON has the counts of ranks that agree. NCCL before 2.28.7 lacks it, and is then not asked for its status.
    enum class Format : std::uint8_t { kText, kJson };
    using Done = std::function<void(std::vector<std::string> lines)>;  // empty: no answer

    // `done` runs once, within 8.5 s, never from within the constructor.
    NcclRas(net::Loop& loop, const core::RasAddress& address, Format format, Done done);

private:
    void connect();
    void connected(os::Fd fd);
    void on_bytes(std::string_view bytes);
    void finish(bool is_whole = false);

    net::Loop& loop_;
    Format format_;
    Done done_;
    std::vector<std::string> untried_;  // the next one last
    std::uint16_t port_;
    std::size_t received_ = 0;
    std::vector<std::string> lines_;
    std::string open_line_;
    std::unique_ptr<net::Stream> stream_;
    std::unique_ptr<net::Connector> connector_;
    net::Timer timer_;
};

}  // namespace ddl::run
