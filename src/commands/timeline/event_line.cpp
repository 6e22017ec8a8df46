#include "commands/timeline/event_line.hpp"

#include <algorithm>
#include <chrono>
#include <type_traits>
#include <utility>

#include "base/text.hpp"
#include "plan/config/config_tree.hpp"
#include "wire/job_status_members.hpp"

namespace ddl::commands {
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

// Reads the members of a JSON object into the fields of an event. If a member is missing or has an invalid value, the
// field keeps its default.
struct EventReader {
    const plan::ConfigNode& object;

    template <class T>
    void operator()(std::string_view key, T& value) const {
        const auto found = std::ranges::find(object.items, key, &plan::ConfigNode::key);
        if (T read{}; found != object.items.end() && take(*found, read)) {
            value = std::move(read);
        }
    }
    template <class T>
    static bool take(const plan::ConfigNode& item, T& value) {
        if constexpr (std::is_integral_v<T>) {
            const std::optional<std::int64_t> number = parse_integer(item.written);
            value = static_cast<T>(number.value_or(0));
            return number && std::in_range<T>(*number);
        } else {
            EventReader reader{item};
            members(reader, value);
            return item.kind == plan::ConfigNode::Kind::kMap;
        }
    }
    template <class T>
    static bool take(const plan::ConfigNode& item, std::optional<T>& value) {
        return take(item, value.emplace());
    }
    template <class T>
    static bool take(const plan::ConfigNode& item, std::vector<T>& values) {
        return std::ranges::all_of(item.items, [&values](const auto& one) { return take(one, values.emplace_back()); });
    }
    static bool take(const plan::ConfigNode& item, std::string& value) {
        value = item.written;
        return true;
    }
    static bool take(const plan::ConfigNode& item, bool& value) {
        value = item.written == "true";
        return true;
    }
    static bool take(const plan::ConfigNode& item, Duration& value) {
        constexpr double kLongest = 1e9;
        const auto written = parse_seconds(item.written);
        const double time = std::clamp(written.value_or(0), 0.0, kLongest);
        value = std::chrono::round<std::chrono::milliseconds>(std::chrono::duration<double>(time));
        return written.has_value();
    }
};

}  // namespace

std::optional<EventLine> read_event_line(std::string_view line) {
    const Result<plan::ConfigNode> tree = plan::read_json(line, "");
    if (!tree) {
        return std::nullopt;
    }
    EventLine event;
    EventReader read{*tree};
    wire::file_members(read, event);
    read("event", event.name);
    read("node", event.node);
    read("time", event.time);
    read("t_ns", event.t_ns);
    read("generation", event.generation);
    const std::optional<std::int64_t> time = microseconds_of(event.time);
    if (event.name.empty() || (!time && event.t_ns < 0)) {
        return std::nullopt;
    }
    if (!time) {
        event.time.clear();
    }
    event.at_us = time.value_or(event.t_ns / 1000);
    return event;
}

}  // namespace ddl::commands
