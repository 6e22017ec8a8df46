#include "state/api/step_notes.hpp"

#include <algorithm>
#include <utility>

#include "base/concat.hpp"
#include "base/text.hpp"

namespace ddl::state {

void StepNotes::begin_step(std::uint64_t step) {
    step_ = step;
    names_.clear();
}

void StepNotes::on_snapshot() {
    snapshot_step_ = step_;
}

void StepNotes::on_resume(std::string earlier_notes) {
    resumed_step_ = step_;
    earlier_notes_ = std::move(earlier_notes);
}

bool StepNotes::closely_follows(std::optional<std::uint64_t> step) const {
    return step && step_ - *step < kCheckedSteps;
}

bool StepNotes::wants_value() const {
    return names_.size() < kMaxNotesInStep && (closely_follows(snapshot_step_) || closely_follows(resumed_step_));
}

StepNotes::Comparison StepNotes::add(const std::string& name, std::string_view value) {
    const auto repeats = std::ranges::count(names_, name);
    const std::string place = digest(concat({std::to_string(step_), " ", std::to_string(repeats), " ", name}));
    const std::string note = concat({place, " ", digest(value)});
    names_.push_back(name);
    if (closely_follows(snapshot_step_)) {
        new_notes_ += concat({new_notes_.empty() ? "" : "\n", note});
    }
    for (const std::string_view earlier : split(earlier_notes_, '\n')) {
        if (earlier.size() == note.size() && earlier.starts_with(place)) {
            return earlier == note ? Comparison::kSame : Comparison::kDifferent;
        }
    }
    return Comparison::kNone;
}

std::string StepNotes::take_new_notes() {
    return std::exchange(new_notes_, {});
}

}  // namespace ddl::state
