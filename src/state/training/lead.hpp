// Rank 0's input and output for its Lifecycle: it reads notes and records, claims the training, and writes both.
//
// Owned by TrainingStart on rank 0, and called from the training thread. It reaches the disk and the agent through a
// TrainingStorage, on which its calls block. The simulation of trainings runs this class too.
#pragma once

#include <optional>
#include <string>
#include <vector>

#include "state/training/lifecycle.hpp"
#include "state/training/storage.hpp"
#include "worker/deadline.hpp"

namespace ddl::state {

// What all ranks learn about their training.
struct TrainingDecision {
    wire::TrainingKey key{};
    wire::LaunchId launch{};
    wire::SeriesId series{};
    std::string first_directory{};  // as an absolute path; empty unless the program has named another one since
    bool is_finished = false;       // under --resume=latest: the job ends at once
    bool needs_records = false;     // rank 0 decides only when it has the other nodes' records
    std::uint64_t listing = 0;      // with that: a node whose records have this digest has nothing to add
    std::string resume_flag{};      // the value of --resume on rank 0's node
    std::string error{};            // if not empty, nothing else counts
    bool is_on_probation = false;
    std::string owner_file{};  // at a restart: a node that sees this file shares rank 0's directory
};

class TrainingLead {
public:
    struct Call {
        ChoiceRequest request{};  // The lead fills in `launch` and `comparable_step`.
        std::uint64_t generation = 0;
        std::string legacy_identity{};  // as in ProgramFacts
    };

    TrainingLead(Lifecycle& lifecycle, TrainingStorage& storage, Call call);

    // Claims the training, and tells the user about it. `of_other_nodes` has the records of the other ranks' nodes
    // and of the spares, and is nullopt until they have been asked.
    [[nodiscard]] TrainingDecision decide(const std::optional<std::vector<StoredTraining>>& of_other_nodes);
    [[nodiscard]] OwnerClaim take_claim() {  // without a name if decide() had no need to make one
        return std::move(claim_);
    }
    [[nodiscard]] TrainingTracker& tracker() const {
        return *lifecycle_.tracker();
    }

    // These report to the tracker, and save.
    void on_resumed(const ResumeTask& task);
    void on_output(const std::string& path);
    void on_module(SourceFile module);
    void set_remarks(std::string remarks);

    void save_failed_probation(const Probation& probation);
    void save();          // carries out the tracker's effects, if it has any
    void retry_record();  // with each snapshot

private:
    [[nodiscard]] Result<std::vector<StoredTraining>> read_stored(const std::string& directory) const;
    [[nodiscard]] Result<TrainingRecord> read_listed_record(const std::string& path) const;
    [[nodiscard]] std::string directory_before_requeue() const;
    void restart();
    [[nodiscard]] TrainingDecision choose_and_claim(std::vector<StoredTraining> stored, bool has_owners);
    void apply_effects(const LaunchNotes& notes);

    Lifecycle& lifecycle_;
    TrainingStorage& storage_;
    const std::uint64_t generation_;
    const std::string named_directory_;
    const std::string legacy_identity_;
    ChoiceRequest request_;
    OwnerClaim claim_;
    bool is_record_unwritten_ = false;
    worker::Deadline next_retry_{std::chrono::milliseconds(0)};
};

}  // namespace ddl::state
