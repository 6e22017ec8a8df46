// Judges a history by what really happened in it. It knows which training each call is, and reads no record.
//
// Each training must have the result that it has without snapshots, and a warning excuses nothing. A call may get
// another training's state only if all that can be observed is equal, or where a rule orders it (Excuse).
#pragma once

#include <array>
#include <stdexcept>

#include "sim/lifecycle_job.hpp"

namespace ddl::sim {

struct BrokenPromise : std::runtime_error {
    using std::runtime_error::runtime_error;
};

// Why a call may get the state of another training. The first reason that applies counts.
enum class Excuse : std::uint8_t {
    kAllEqual,  // The two calls have the same name, folder and opening state.
    // They differ only in weights or numbers that are not known to be the same at each start of the program.
    kUnrepeatableWeights,
    // The launch has only this training, which is unfinished. After a restart it has equal shapes and optimiser, and
    // at another world size even those may differ.
    kOnlyTraining,
    kRestart,     // After a restart, the opening states are equal, and only the folder or the arguments differ.
    kRequeue,     // A requeued job accepts an edit, another seed, or other arguments with an equal opening state.
    kResumeFlag,  // The user has accepted the change with --resume=latest, or has named the training by its key.
};
inline constexpr std::size_t kExcuses = 6;

struct LifecycleCounts {
    std::uint64_t launches = 0;
    std::uint64_t rounds = 0;
    std::uint64_t refusals = 0;
    std::uint64_t results = 0;
    std::uint64_t owed_resumes = 0;
    std::uint64_t explained_starts = 0;  // a call has passed over its own snapshot, and the user was told
    std::uint64_t ended_chains = 0;
    std::uint64_t remedies = 0;  // The user has passed the flags that a refusal has offered.
    std::uint64_t second_runs = 0;
    std::uint64_t planned_stops = 0;
    std::uint64_t unseen_ends = 0;     // a finished training was continued, since no present node knew of its end
    std::uint64_t unseen_folders = 0;  // a requeued job has not found its earlier folder, which rank 0's disk lacked
    std::array<std::uint64_t, kExcuses> excused{};  // histories with a wrong result, by Excuse
};

class LifecycleOracle {
public:
    struct Start {
        const Task& task;
        const state::ChoiceRequest& request;
        const Place& place;
        const SnapshotContent* loaded;  // null: none
        std::uint64_t step;
    };

    LifecycleOracle(const Program& program, TrainingJob& job, LifecycleCounts& counts)
        : program_(program), job_(job), counts_(counts) {
    }

    void on_launch();
    void on_remedy_followed();  // by the next launch
    void on_round();
    void on_refusal(const Refused& refusal, bool are_nodes_missing);
    void on_choice(const Start& start);
    void on_start(const Start& start);
    void on_step();
    void on_snapshot_begun();
    void on_finish_begun(const Place& place);
    void on_finish(const Place& place);
    void on_result(const Task& task, const Weights& result, Weights without_snapshots);
    void on_stopped(const Stopped& stop);  // after the agents that leave have ended
    void on_launch_end();
    void on_second_run();
    void on_program_end(bool has_all_results);
    [[nodiscard]] bool must_chain_end() const {
        return must_chain_end_;
    }
    // Returns the name under which `snapshots list` shows the training that was opened last, or "".
    [[nodiscard]] std::string name_of_last_training() const;

private:
    // What the library could observe of one call.
    struct Observation {
        std::string directory{};
        state::Description description{};
        state::OpeningState opening{};
        std::size_t world_size = 0;
    };
    struct Training {
        Task task{};
        Launch launch{};                   // the last one that has opened it
        std::vector<Observation> calls{};  // All calls that have opened it, in their order.
        // The versions of the program and the world sizes of all launches that have opened it. Its record has one each.
        std::set<Edit> edits{};
        std::set<std::size_t> sizes{};
        std::uint64_t start_step = 0;  // The step at which its last call has begun.
        bool has_begun_to_finish = false;
        bool has_finished = false;
        bool is_given_up = false;  // by --resume=never, or another call was taken for it
    };
    // The job has succeeded after a training had finished.
    struct Success {
        wire::LaunchId launch{};
        std::set<std::size_t> witnesses{};  // the nodes on whose disks the record has said so
        bool was_unseen = false;            // a later launch has chosen the training while none of them was present
    };
    struct Reach {
        std::uint64_t whole = 0;  // the furthest step of which the present nodes have all parts
        std::uint64_t partial =
            0;  // the furthest step of a larger world of which they have some, and absent disks the rest
    };

    [[nodiscard]] Observation observation_of(const Start& start) const;
    [[nodiscard]] bool has_warned(std::string_view words) const;
    [[nodiscard]] bool has_call_warned_of(const std::string& directory) const;
    [[nodiscard]] std::string all_records() const;
    [[nodiscard]] bool is_any_record_absent() const;
    [[nodiscard]] bool is_any_training_unseen() const;
    [[nodiscard]] bool has_record_without_snapshot() const;
    [[nodiscard]] Parts parts_on_all_disks(const Place& place) const;
    [[nodiscard]] Parts parts_on(const Hosts& hosts, const Place& place) const;
    [[nodiscard]] bool is_whole(const wire::SnapshotId& id, const Parts& parts) const;
    [[nodiscard]] std::uint64_t furthest_whole_step(const Parts& parts) const;
    [[nodiscard]] Reach reach_of(const Place& place) const;
    [[nodiscard]] bool is_requeue_of(const Training& training) const;
    [[nodiscard]] bool is_told_apart(const Task& task) const;
    [[nodiscard]] bool may_have_other_input(const Start& start, const Training& training) const;
    [[nodiscard]] bool is_folder_ambiguous(const Place& place) const;
    [[nodiscard]] bool was_repeated(const Training& training) const;
    [[nodiscard]] bool is_on_late_spare(const Place& place, const Training& training) const;
    [[nodiscard]] bool is_owed(const Start& start, const Place& place, const Training& training) const;
    [[nodiscard]] std::optional<Excuse> excuse_for(const Start& start, const Observation& earlier) const;
    [[nodiscard]] bool has_name_of(const Start& start, const Training& training) const;
    void check_finished_is_not_loaded(const Start& start);
    void check_disks();
    void check_loaded(const Start& start);
    void check_nothing_is_passed_over(const Start& start);
    void check_equal_calls(const Start& start);

    const Program& program_;
    TrainingJob& job_;
    LifecycleCounts& counts_;
    std::map<Place, Training> trainings_;
    std::optional<Excuse> excuse_;  // about the first call that got another training's state
    bool is_counted_ = false;
    bool has_launch_changed_ = false;   // so the program may have several starts, each with a key of its own
    bool has_missed_record_ = false;    // a round has run while the latest copy of a record was only on absent nodes
    bool has_missed_training_ = false;  // a round has run while all copies of a record were
    bool has_missed_end_ = false;       // a finished training was chosen while no present node knew of its end
    bool was_edited_ = false;
    bool must_chain_end_ = false;
    std::map<Place, Success> finished_;
    // A call may write the record of the training that it has chosen, and be killed before it starts.
    std::map<Place, std::vector<Observation>> chosen_by_;
    Place last_opened_;
    wire::LaunchId launch_with_remedy_{};
    std::set<Place> announced_starts_;  // The call that began such a training has warned about its directory.
    std::map<Place, std::uint64_t> steps_on_disk_;  // of the furthest whole snapshot after the last launch
    // Of this launch.
    std::map<Place, Training> trainings_before_;
    std::string records_before_;
    bool has_progress_ = false;
    bool has_trained_ = false;
    std::set<Place> opened_in_launch_;
    // Of this round.
    std::set<Place> opened_;
};

}  // namespace ddl::sim
