// Notes digests of what a rank sees in the two steps after a snapshot, and compares them when a resume repeats those.
//
// Owned by SelfCheck. Pure. A note is a line of two digests: one of its place (the step, the name, and how often the
// step has had that name), and one of its value. Notes are only searched for, so a damaged one is merely not found.
#pragma once

#include <cstdint>
#include <optional>
#include <string>
#include <string_view>
#include <vector>

namespace ddl::state {

class StepNotes {
public:
    static constexpr std::uint64_t kCheckedSteps = 2;
    static constexpr std::size_t kMaxNotesInStep = 4;

    enum class Comparison { kNone, kSame, kDifferent };

    // Steps are numbered by how many were done before them. Each of these three comes before the step's notes.
    void begin_step(std::uint64_t step);
    void on_snapshot();
    void on_resume(std::string earlier_notes);

    [[nodiscard]] bool wants_value() const;
    Comparison add(const std::string& name, std::string_view value);
    // The lines to keep with the last snapshot that have not been returned yet.
    [[nodiscard]] std::string take_new_notes();

private:
    [[nodiscard]] bool closely_follows(std::optional<std::uint64_t> step) const;

    std::uint64_t step_ = 0;
    std::optional<std::uint64_t> snapshot_step_;
    std::optional<std::uint64_t> resumed_step_;
    std::vector<std::string> names_;  // those of this step's notes
    std::string earlier_notes_;
    std::string new_notes_;
};

}  // namespace ddl::state
