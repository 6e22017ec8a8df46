#include "core/live/state_history.hpp"

#include <algorithm>
#include <cstdlib>

#include "base/concat.hpp"
#include "base/text.hpp"
#include "core/rounds/failure_streak.hpp"

namespace ddl::core {

std::optional<wire::JobNote> StateHistory::note_of(wire::EventKind kind, const std::string& warning,
                                                   std::int64_t now_ms) const {
    constexpr std::int64_t kPauseMs = 1000;
    const std::string topic = digest(lasting_part(warning));
    const bool is_known = std::ranges::any_of(events_, [&](const wire::EventNote& known) {
        return known.topic == topic && known.generation == generation_ &&
               (known.text == warning || std::abs(now_ms - known.time_ms) < kPauseMs);
    });
    return is_known ? std::nullopt : std::optional(make_note(kind, warning, topic, now_ms));
}

wire::JobNote StateHistory::note_of(const wire::ResumeNote& resume, std::int64_t now_ms) const {
    const std::string source = "from step " + std::to_string(resume.step);
    return make_note(wire::EventKind::kResume, concat({source, " (", wire::check_name(resume.check), ")"}),
                     digest(concat({source, " ", resume.directory})), now_ms);
}

// The note's key includes only two hex digits of the topic's hash, which limits the number of distinct notes. The
// note's own generation is left at 0, so that a spare node, which is in no round, can replace the note too.
wire::JobNote StateHistory::make_note(wire::EventKind kind, const std::string& text, const std::string& topic,
                                      std::int64_t now_ms) const {
    constexpr std::size_t kMaxEventBytes = 1024;
    const wire::EventNote event{
        std::string(wire::name_of(kind)), text.substr(0, kMaxEventBytes), topic, host_, generation_, round_, now_ms};
    return {concat({wire::kEventNotePrefix, event.kind, "/", topic.substr(topic.size() - 2)}),
            wire::encode_fields(event)};
}

void StateHistory::on_note(const wire::JobNote& note, std::int64_t now_ms) {
    if (!note.key.starts_with(wire::kEventNotePrefix)) {
        return;
    }
    wire::EventNote event = wire::decode_fields<wire::EventNote>(note.text).value_or(wire::EventNote());
    // Date an event of the current round by this node's clock, because the sender's may differ. An event of another
    // round may have arrived late, so it keeps the sender's time, unless that lies in the future.
    event.time_ms = event.generation == generation_ ? now_ms : std::min(event.time_ms, now_ms);
    std::erase_if(events_, [&event](const wire::EventNote& known) {
        return known.topic == event.topic && known.generation == event.generation;
    });
    events_.insert(std::ranges::upper_bound(events_, event.time_ms, {}, &wire::EventNote::time_ms), event);
    if (std::ranges::count(events_, event.kind, &wire::EventNote::kind) > kKeptPerKind) {
        events_.erase(std::ranges::find(events_, event.kind, &wire::EventNote::kind));
    }
}

void StateHistory::merge_into(std::vector<wire::JobEvent>& history) const {
    for (const wire::EventNote& event : events_) {
        const wire::JobEvent entry{
            .event = wire::kind_named<wire::EventKind>(event.kind).value_or(wire::EventKind::kUnknown),
            .text = event.text,
            .host = event.host,
            .generation = event.generation,
            .time_ms = event.time_ms,
            .round = event.round};
        history.insert(std::ranges::upper_bound(history, entry.time_ms, {}, &wire::JobEvent::time_ms), entry);
    }
}

}  // namespace ddl::core
