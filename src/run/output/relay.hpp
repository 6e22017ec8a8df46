// Keeps forwarding the output of processes that outlive the agent.
//
// Channels starts one relay for each output stream that a surviving process still has open. A relay is a forked process
// in its own session. It copies bytes unchanged, keeps no other descriptors open, and exits when the stream's last
// writer has closed it. Nobody waits for the relay. It drops what it cannot deliver, so no writer gets a broken pipe.
#pragma once

#include <cstdint>
#include <string>

#include "os/spool.hpp"

namespace ddl::run {

// Says where the output of processes that outlive the agent goes. With kToLogs, output for the console is dropped.
enum class Relaying : std::uint8_t { kOff, kToLogs, kToLogsAndConsole };

struct Relay {
    int pipe = -1;  // The read end of a pipe, or the agent's end of a pseudo-terminal.
    os::Spool* spool = nullptr;
    std::string log;   // The file to append the output to. If empty, the output goes to `console`.
    int console = -1;  // The console's descriptor, or -1 if there is none.
};

// Forks a relay for the stream, unless the stream has already ended. The caller must not read the stream afterwards.
void start_relay(const Relay& relay);

}  // namespace ddl::run
