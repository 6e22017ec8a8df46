// Rank 0's part in a training: it decides which training a round belongs to, and keeps that training's record.
//
// Owned by Snapshots on rank 0, and called from the training thread. It also leaves notes with the agents, by which a
// restart finds its training on any node and under any directory name. The calls block on the disk.
#pragma once

#include <cstdint>
#include <optional>
#include <string>
#include <thread>
#include <vector>

#include "state/training/launch_facts.hpp"
#include "state/training/ownership.hpp"
#include "wire/job_note.hpp"
#include "wire/snapshot_name.hpp"

namespace ddl::state {

// What all ranks learn about their training.
struct TrainingDecision {
    wire::TrainingKey key{};
    wire::LaunchId launch{};
    wire::SeriesId series{};        // names the training within this launch, whatever its directory is called now
    std::string first_directory{};  // as an absolute path; empty unless the program has named another one since
    bool is_finished = false;       // under --resume=latest: the job ends at once
    std::string resume_flag{};      // the value of --resume on rank 0's node
    std::string error{};            // if not empty, nothing else counts
};

// What this launch remembers of a training, in a note.
struct LaunchedTraining {
    wire::SeriesId series{};
    std::string directory{};            // absolute
    std::uint64_t identity_digest = 0;  // a digest of what names the training, and of its model
    std::uint64_t arguments_digest = 0;
    std::uint64_t call = 0;   // as in Description
    std::uint64_t order = 0;  // like `call`, but counted over all directories
    TrainingHistory history{};
};

class TrainingLead {
public:
    // `directory` is absolute.
    TrainingLead(std::uint64_t generation, std::string directory, const std::string& identity, ProgramFacts program);
    TrainingLead(const TrainingLead&) = delete;
    TrainingLead& operator=(const TrainingLead&) = delete;
    ~TrainingLead();

    // Claims the training, and tells the user about it. Writes no record yet.
    [[nodiscard]] TrainingDecision decide();
    [[nodiscard]] OwnerClaim take_claim() {  // without a name if decide() had no need to make one
        return std::move(claim_);
    }
    [[nodiscard]] std::optional<std::uint64_t> step_to_go_back_to() const {
        return step_to_go_back_to_;
    }
    [[nodiscard]] const TrainingRecord& record() const {
        return record_;
    }
    [[nodiscard]] bool is_new() const {
        return is_new_;
    }
    [[nodiscard]] bool is_of_release_0_3() const {  // it had no record until now
        return is_of_release_0_3_;
    }
    [[nodiscard]] bool is_directory_used_by_others() const {  // since this training's last round
        return is_directory_used_by_others_;
    }

    // The round has its state: that of the snapshot `loaded`, if there is one. `run` is that of its next snapshots.
    void on_resumed(const wire::SnapshotId& loaded, std::uint64_t run);
    void on_ended();
    void on_output(const std::string& path);  // the program writes this file, so it is none of its settings
    void on_module(SourceFile module);        // the program imports it only now
    void set_remarks(std::string remarks);

private:
    enum class Writing : std::uint8_t { kAtOnce, kInBackground };

    [[nodiscard]] std::optional<LaunchedTraining> find_restarted(const std::vector<wire::JobNote>& notes) const;
    [[nodiscard]] Result<std::vector<StoredTraining>> read_stored() const;
    [[nodiscard]] TrainingDecision restart(const LaunchedTraining& known);
    [[nodiscard]] TrainingDecision start_launch();
    [[nodiscard]] wire::TrainingKey key_of_new_training(const std::vector<StoredTraining>& stored,
                                                        const TrainingChoice& choice) const;
    [[nodiscard]] TrainingDecision accept(const std::vector<StoredTraining>& stored, const TrainingChoice& choice,
                                          wire::TrainingKey key);
    void continue_record(const TrainingRecord& earlier, const std::vector<StoredTraining>& stored);
    void mark_predecessor() const;
    void save(Writing writing = Writing::kAtOnce);
    void await_save();

    const std::uint64_t generation_;
    const ProgramFacts program_;
    ChoiceRequest request_;
    LaunchedTraining launched_;
    TrainingRecord record_;
    std::optional<LaunchedTraining> predecessor_;  // that this round has opened last
    OwnerClaim claim_;
    std::vector<wire::TrainingKey> superseded_;
    std::optional<std::uint64_t> step_to_go_back_to_;
    bool has_notes_ = false;  // the agent keeps notes and owner files, as it does since 0.4.0
    bool is_restart_with_record_ = false;
    bool has_resumed_ = false;
    bool has_warned_ = false;
    bool is_new_ = false;
    bool is_of_release_0_3_ = false;
    bool is_directory_used_by_others_ = false;
    std::thread writer_;  // writes the record in the background, and owns `has_warned_` until it is joined
};

}  // namespace ddl::state
