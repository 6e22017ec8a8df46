// Reads and writes one rank's notes on its snapshots (notes.hpp), and keeps those that are not samples up to date.
//
// ResumeCheck owns this class, and calls it from the training thread. All notes go to the snapshot that this process
// has last loaded or begun.
#pragma once

#include <cstdint>
#include <optional>
#include <string>

#include "state/check/run_setup.hpp"
#include "state/engine/engine.hpp"

namespace ddl::state {

struct StepsNote {
    // A bound on the steps from this snapshot to the next. It starts as the previous interval, and grows whenever the
    // training nears it. A checkpoint within this bound was written while the snapshot was about the newest.
    std::uint64_t interval = 0;
    // How many steps the process had made when it took the snapshot. If that is 0, as for a snapshot without notes,
    // nothing is known about the loop, and any newer checkpoint wins.
    std::uint64_t steps_made = 0;
    // Whether the loop had begun without asking for its position, and so must have it from its own checkpoint.
    bool has_own_position = false;
};
DDL_FIELDS(StepsNote, interval, steps_made, has_own_position)

class SnapshotNotes {
public:
    static constexpr std::uint64_t kMinInterval = 2;

    explicit SnapshotNotes(SnapshotEngine& engine) : engine_(engine) {
    }

    // Adds an item that only the caller knows to this run's setup. Only rank 0's calls before share_setup() count.
    void describe(SetupItem item) {
        setup_.push_back(item);
    }
    // Sends rank 0's items to the ranks of the other nodes, so that they outlive its node. All ranks call it.
    void share_setup();
    [[nodiscard]] const RunSetup& setup();
    void set_own_position(bool has_own_position) {
        steps_.has_own_position = has_own_position;
    }

    // Reads the notes on the snapshot that the resume has found.
    void read(const wire::SnapshotId& found);
    [[nodiscard]] const std::string& found() const {
        return found_;
    }
    [[nodiscard]] RunSetup found_setup() const;
    [[nodiscard]] const StepsNote& found_steps() const {
        return found_steps_;
    }
    // Reports that the training goes on from the snapshot that was found.
    void on_loaded();

    // Returns the notes that a snapshot of `step` begins with.
    [[nodiscard]] std::string on_snapshot(std::uint64_t step);
    // Reports that `step` steps are done. Nearly all calls cost only a comparison.
    void on_step(std::uint64_t step);
    void add(const std::string& note);

private:
    SnapshotEngine& engine_;
    RunSetup setup_;
    bool has_setup_of_process_ = false;

    wire::SnapshotId found_id_;
    std::string found_;
    StepsNote found_steps_;
    // Whether add() has yet to make sure that this node's agent has the notes in `found_`.
    bool may_lack_found_ = false;

    // The step of the snapshot that gets the notes, and the step at which this process has begun.
    std::optional<std::uint64_t> snapshot_step_;
    std::optional<std::uint64_t> first_step_;
    StepsNote steps_;
};

}  // namespace ddl::state
