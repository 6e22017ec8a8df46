// --debug-log FILE: what core was told, when, and what it answered, so that a job can be replayed without it.
//
// Owned by run::Driver; core/replay/record.hpp has the lines, tests/scenario/replay.hpp replays the file. It holds no
// secrets of the launcher's: core knows none. What workers wrote to stderr before they failed is in it, as
// run/workers/secret_filter.hpp has left it.
#pragma once

#include <memory>
#include <string>
#include <vector>

#include "base/result.hpp"
#include "core/node.hpp"
#include "os/fd.hpp"
#include "run/output/file_process.hpp"

namespace ddl::run {

class DebugLog {
public:
    DebugLog() = default;  // writes nothing
    // Replaces what the file held. Error: one line that names it.
    [[nodiscard]] static Result<DebugLog> open(const std::string& path);

    // Before begin(): nothing here waits for the disk. `files` must outlive this, or close().
    void write_through(FileProcess& files);
    void close() {
        sink_.reset();
    }

    [[nodiscard]] bool is_open() const {
        return file_ || sink_;
    }
    void begin(const core::NodeSettings& settings, Instant now);
    void step(const core::NodeEvent& event, Instant now, const std::vector<core::NodeEffect>& effects);

private:
    os::Fd file_;  // until write_through()
    std::string path_;
    std::unique_ptr<ByteSink> sink_;
};

}  // namespace ddl::run
