#include "run/views/event_line.hpp"

#include <chrono>
#include <utility>

#include "base/text.hpp"
#include "plan/config/config_tree.hpp"

namespace ddl::run {
namespace {

std::optional<std::int64_t> microseconds_of(std::string_view time) {
    constexpr std::string_view kForm = "0000-00-00T00:00:00.000+00:00";
    bool valid = time.size() == kForm.size();
    for (std::size_t i = 0; valid && i < kForm.size(); ++i) {
        valid = kForm[i] == '0' ? time[i] >= '0' && time[i] <= '9' : time[i] == kForm[i] || time[i] == '-';
    }
    if (!valid) {
        return std::nullopt;
    }
    const auto at = [time](std::size_t first, std::size_t size = 2) {
        return static_cast<int>(parse_integer(time.substr(first, size)).value_or(0));
    };
    const std::chrono::year_month_day date = std::chrono::year(at(0, 4)) / at(5) / at(8);
    if (!date.ok()) {
        return std::nullopt;
    }
    const std::int64_t days = std::chrono::sys_days(date).time_since_epoch().count();
    const int zone = (time[23] == '-' ? -1 : 1) * (at(24) * 60 + at(27));
    return ((((days * 24 + at(11)) * 60 + at(14) - zone) * 60 + at(17)) * 1000 + at(20, 3)) * 1000;
}

constexpr std::pair<std::string_view, std::string EventLine::*> kEventTexts[] = {
    {"event", &EventLine::event}, {"node", &EventLine::node}, {"host", &EventLine::host},
    {"text", &EventLine::text},   {"why", &EventLine::text},  {"time", &EventLine::time}};

constexpr std::pair<std::string_view, std::int64_t EventLine::*> kEventNumbers[] = {
    {"t_ns", &EventLine::t_ns},
    {"generation", &EventLine::generation},
    {"group_rank", &EventLine::group_rank},
    {"world_size", &EventLine::world_size},
    {"rank", &EventLine::rank},
    {"local_rank", &EventLine::local_rank},
    {"pid", &EventLine::pid},
    {"signalled", &EventLine::signalled},
    {"stopped", &EventLine::stopped},
    {"status", &EventLine::status},
    {"exit_code", &EventLine::status}};

}  // namespace

std::optional<EventLine> read_event_line(std::string_view line) {
    const Result<plan::ConfigNode> tree = plan::read_json(line, "");
    if (!tree) {
        return std::nullopt;
    }
    EventLine event;
    for (const plan::ConfigNode& item : tree->items) {
        for (const auto& [key, member] : kEventTexts) {
            if (item.key == key) {
                event.*member = item.written;
            }
        }
        for (const auto& [key, member] : kEventNumbers) {
            if (item.key == key) {
                event.*member = parse_integer(item.written).value_or(-1);
            }
        }
    }
    const std::optional<std::int64_t> time = microseconds_of(event.time);
    if (event.event.empty() || (!time && event.t_ns < 0)) {
        return std::nullopt;
    }
    if (!time) {
        event.time.clear();
    }
    event.at_us = time.value_or(event.t_ns / 1000);
    return event;
}

}  // namespace ddl::run
