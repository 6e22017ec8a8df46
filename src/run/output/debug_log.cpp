#include "run/output/debug_log.hpp"

#include <fcntl.h>

#include <cerrno>
#include <cstring>

#include "core/replay/record.hpp"
#include "ddlaunch/version.h"

namespace ddl::run {

Result<DebugLog> DebugLog::open(const std::string& path) {
    DebugLog log;
    log.file_.reset(::open(path.c_str(), O_WRONLY | O_CREAT | O_TRUNC | O_APPEND | O_CLOEXEC | O_NONBLOCK, 0666));
    if (!log.file_) {
        return fail("--debug-log: cannot open " + path + ": " + std::strerror(errno));
    }
    log.path_ = path;
    return log;
}

void DebugLog::write_through(FileProcess& files) {
    sink_ = files.append_lines(std::move(file_), "--debug-log " + path_);
}

void DebugLog::begin(const core::NodeSettings& settings, Instant now) {
    constexpr int kFormat = 2;
    sink_->write(core::record_line(core::StartRecord{kFormat, DDLAUNCH_VERSION, now, settings}));
}

void DebugLog::step(const core::NodeEvent& event, Instant now, const std::vector<core::NodeEffect>& effects) {
    std::string lines = core::record_line(core::EventRecord{now, event});
    for (const core::NodeEffect& effect : effects) {
        lines += core::record_line(core::EffectRecord{effect});
    }
    sink_->write(lines);
}

}  // namespace ddl::run
