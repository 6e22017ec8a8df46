#include "scenario/replay.hpp"

#include <deque>

#include "scenario/recorded.hpp"

namespace ddl::scenario {
namespace {

constexpr std::string_view kEffect = R"({"effect":)";
constexpr std::string_view kStart = R"({"format":)";

class Replay {
public:
    // What is wrong with the line; empty: nothing.
    std::string line(std::string_view text) {
        if (text.starts_with(kEffect)) {
            const std::string now = effects_.empty() ? "nothing" : effects_.front();
            if (!effects_.empty()) {
                effects_.pop_front();
            }
            return now == text ? "" : "now: " + now;
        }
        if (std::string left = end(); !left.empty()) {
            return left;
        }
        return node_ ? step(text) : start(text);
    }

    std::string end() const {
        return effects_.empty() ? "" : "before this line, now also: " + effects_.front();
    }

private:
    std::string start(std::string_view text) {
        const auto record = recorded<core::StartRecord>(text);
        if (!record) {
            return record.error().message;
        }
        node_.emplace(record->settings, record->time);
        return "";
    }

    std::string step(std::string_view text) {
        const auto record = recorded<core::EventRecord>(text);
        if (!record) {
            return record.error().message;
        }
        for (const core::NodeEffect& effect : node_->step(record->event, record->time)) {
            effects_.push_back(core::record_line(core::EffectRecord{effect}));
            effects_.back().pop_back();
        }
        return "";
    }

    std::optional<core::Node> node_;
    std::deque<std::string> effects_;  // that the record must have next
};

}  // namespace

bool is_record(std::string_view text) {
    return text.starts_with(kStart);
}

std::optional<std::string> replay(std::string_view text) {
    Replay job;
    std::size_t number = 0;
    for (std::size_t end = text.find('\n'); end != std::string_view::npos; end = text.find('\n')) {
        ++number;
        const std::string_view line = text.substr(0, end);
        if (const std::string wrong = job.line(line); !wrong.empty()) {
            return std::to_string(number) + ": " + std::string(line) + "\n" + wrong;
        }
        text.remove_prefix(end + 1);
    }
    const std::string left = text.empty() ? job.end() : "";
    return left.empty() ? std::nullopt : std::optional(std::to_string(number) + ": (end)\n" + left);
}

}  // namespace ddl::scenario
