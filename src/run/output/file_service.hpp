// The file process: opens, writes, reads and removes files for its agent, which never does so itself. A file server
// that hangs stops a thread here, and nothing else.
//
// Forked by run::FileProcess. Answers the messages of run/output/file_message.hpp; each request has a thread of its
// own. It ends by itself once the agent is gone and all that it had is written, or when nothing has moved for 5 s then.
#pragma once

#include <atomic>
#include <cstdint>

#include "os/fd.hpp"

namespace ddl::run {

// `progress`, which the agent sees as well, counts what is written.
[[noreturn]] void serve_files(os::Fd agent, std::atomic<std::uint64_t>& progress);

}  // namespace ddl::run
