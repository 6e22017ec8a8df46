#include "run/output/event_log.hpp"

#include <fcntl.h>

#include <cerrno>
#include <cstring>
#include <nlohmann/json.hpp>

#include "ddlaunch/version.h"
#include "os/clock.hpp"
#include "os/host.hpp"
#include "os/wall_clock.hpp"

namespace ddl::run {

Result<EventLog> EventLog::open(const std::string& path, std::string node) {
    EventLog log;
    // A pipe without a reader, or with a slow one, must not hold the job up.
    constexpr int kFlags = O_WRONLY | O_CREAT | O_APPEND | O_CLOEXEC | O_NONBLOCK;
    log.file_.reset(::open(path.c_str(), kFlags, 0666));
    if (!log.file_) {
        return fail("--events: cannot open " + path + ": " + std::strerror(errno));
    }
    log.path_ = path;
    log.node_ = node.empty() ? os::host_name() : std::move(node);
    return log;
}

void EventLog::write_through(FileProcess& files) {
    if (file_) {
        sink_ = files.append_lines(std::move(file_), "--events " + path_);
    }
}

void EventLog::write(wire::JobEvent event, LogLevel level) {
    if (!file_ && !sink_) {
        return;
    }
    nlohmann::ordered_json line{{"event", name_of(event.event)},
                                {"time", os::iso_time(os::wall_now())},
                                {"t_ns", os::now().time_since_epoch().count()},
                                {"level", name_of(level)},
                                {"node", node_}};
    if (generation_ != 0) {
        line["generation"] = generation_;
        event.round = round_;
    }
    line.update(nlohmann::ordered_json::parse(wire::event_json(event), nullptr, false));
    if (!std::exchange(has_named_release_, true)) {
        line["format"] = 1;
        line["release"] = DDLAUNCH_VERSION;
    }
    const std::string text = line.dump(-1, ' ', false, nlohmann::ordered_json::error_handler_t::replace);
    taker_ ? taker_(text) : write_line(text);
}

void EventLog::write_line(const std::string& line) {
    const std::string bytes = line + "\n";
    if (sink_) {
        sink_->write(bytes);
        return;
    }
    while (::write(file_.get(), bytes.data(), bytes.size()) < 0 && errno == EINTR) {
    }
}

}  // namespace ddl::run
