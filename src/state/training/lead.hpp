// Does the I/O for rank 0's TrainingTracker: it reads notes and records, claims the training for this launch, and
// writes the notes and records back.
//
// Owned by TrainingStart on rank 0, and called from the training thread. It reaches the disk and the agent through a
// TrainingStorage, on which its calls block. The simulation of trainings runs this class too.
#pragma once

#include <optional>
#include <string>
#include <vector>

#include "state/training/storage.hpp"
#include "worker/deadline.hpp"

namespace ddl::state {

// The decision about the training that rank 0 sends to all ranks.
struct TrainingDecision {
    wire::TrainingKey key{};
    wire::LaunchId launch{};
    wire::SeriesId series{};
    // The absolute path of the directory that the training used first. It is empty unless the program now names
    // another.
    std::string first_directory{};
    // Whether --resume=latest has found the training finished, in which case the job ends at once.
    bool is_finished = false;
    // If this is not 0, the workers must restart with this seed, and then choose again.
    std::uint64_t needed_seed = 0;
    // Whether rank 0 needs the records on the other nodes' disks before it can decide.
    bool needs_records = false;
    // With `needs_records`, a digest of the record files that rank 0 sees. A node with the same digest sends no
    // records.
    std::uint64_t listing = 0;
    std::string resume_flag{};  // The value of --resume on rank 0's node.
    std::string error{};        // If this is not empty, the choice has failed and the other members are meaningless.
    // At a restart, the name of one of the launch's owner files. A node that sees this file shares rank 0's directory.
    std::string owner_file{};
};

class TrainingLead {
public:
    struct Call {
        ChoiceRequest request{};  // TrainingLead fills in its member `launch`.
        std::uint64_t generation = 0;
        // The identities that release 0.3.0 may have given to this training.
        std::vector<std::string> legacy_identities{};
    };

    TrainingLead(TrainingStorage& storage, Call call);

    // Chooses and claims the training, and tells the user about it. `of_other_nodes` holds the records from the other
    // ranks' nodes and from the spare nodes. The caller first passes nullopt, and calls again with the records if the
    // decision has `needs_records` set.
    [[nodiscard]] TrainingDecision decide(const std::optional<std::vector<StoredTraining>>& of_other_nodes);
    // Hands over the owner file that decide() has created. The claim's name is empty if decide() did not create one.
    [[nodiscard]] OwnerClaim take_claim() {
        return std::move(claim_);
    }
    // Call save() after reporting a fact to the tracker.
    [[nodiscard]] TrainingTracker& tracker() {
        return tracker_;
    }

    // These two functions report a fact to the tracker, and do the I/O that it needs.
    void on_module(SourceFile module);
    void set_remarks(std::string remarks);

    // Writes the records and notes that the tracker has changed, if any, and prints its messages.
    void save();
    // Tries again to write a record that could not be written earlier. It is called at each snapshot.
    void retry_record();

    // Holds the records of nodes that have joined since the choice to the same rule. Returns kContinue if the launch
    // should choose again, kRefused if it would have been refused, and otherwise kNew. `step` is the present step.
    [[nodiscard]] TrainingChoice review(std::vector<StoredTraining> late, std::uint64_t step);
    // Sets whether the next round ignores this training, and chooses again.
    void set_withdrawn(bool is_withdrawn);

private:
    [[nodiscard]] Result<std::vector<StoredTraining>> read_stored(const std::string& directory) const;
    [[nodiscard]] Result<TrainingRecord> read_listed_record(const std::string& path) const;
    [[nodiscard]] std::string directory_before_requeue() const;
    void restart();
    [[nodiscard]] TrainingDecision choose_and_claim(std::vector<StoredTraining> stored);
    void apply_effects(const LaunchNotes& notes);

    TrainingStorage& storage_;
    const std::uint64_t generation_;
    const std::string named_directory_;
    const std::vector<std::string> legacy_identities_;
    ChoiceRequest request_;
    TrainingTracker tracker_{request_, generation_, {}};  // decide() replaces it when it has the launch's notes.
    OwnerClaim claim_;
    bool is_record_unwritten_ = false;
    worker::Deadline next_retry_{std::chrono::milliseconds(0)};
};

}  // namespace ddl::state
