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

void EventLog::write(const std::string& name, const std::vector<std::pair<std::string, std::int64_t>>& numbers,
                     const std::vector<std::pair<std::string, std::string>>& texts, LogLevel level) {
    if (!file_ && !sink_) {
        return;
    }
    nlohmann::ordered_json line{{"event", name},
                                {"time", os::iso_time(os::wall_now())},
                                {"t_ns", os::now().time_since_epoch().count()},
                                {"level", name_of(level)},
                                {"node", node_}};
    if (generation_ != 0) {
        line["generation"] = generation_;
    }
    for (const auto& [key, number] : numbers) {
        line[key] = number;
    }
    for (const auto& [key, text] : texts) {
        line[key] = text;
    }
    if (!std::exchange(has_named_release_, true)) {
        line["format"] = 1;
        line["release"] = DDLAUNCH_VERSION;
    }
    const std::string text = line.dump(-1, ' ', false, nlohmann::ordered_json::error_handler_t::replace);
    taker_ ? taker_(text) : write_line(text);
}

void EventLog::write(const wire::Happening& happening) {
    std::vector<std::pair<std::string, std::int64_t>> numbers;
    for (const auto& [key, number] : {std::pair("rank", happening.rank), std::pair("status", happening.status)}) {
        if (number) {
            numbers.emplace_back(key, *number);
        }
    }
    std::vector<std::pair<std::string, std::string>> texts = {
        {"host", happening.host},
        {"cause", std::string(happening.cause ? name_of(*happening.cause) : "")},
        {"text", happening.text}};
    std::erase_if(texts, [](const auto& entry) { return entry.second.empty(); });
    write(std::string(name_of(happening.event)), numbers, texts,
          is_failure(happening.event) ? LogLevel::kWarning : LogLevel::kInfo);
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
