// The checkpoints on disk: one file each, which gets its name only when it is complete and durable.
//
// Owned by Checkpoints. Writers of different rounds never share a name and remove only older files, so they need no
// lock. Files with other names are left alone, and loading changes nothing. A label names the training whose files
// these are; no other training writes or removes any.
#pragma once

#include <optional>
#include <set>
#include <string>
#include <utility>
#include <vector>

#include "os/durable_file.hpp"
#include "state/compat/leftovers.hpp"
#include "state/memory/image.hpp"

namespace ddl::state {

class CheckpointDirectory {
public:
    CheckpointDirectory(std::string path, std::size_t files) : path_(std::move(path)), files_(files) {
    }

    [[nodiscard]] const std::string& path() const {
        return path_;
    }
    [[nodiscard]] Stamp newest() const;
    [[nodiscard]] Stamp newest_with_damaged() const;
    [[nodiscard]] std::uint64_t training() const;  // that its label names; 0: it has none
    void write_for(std::uint64_t training, bool has_agent) {
        training_ = training;
        has_agent_ = has_agent;
    }
    // Error: it is damaged or gone.
    [[nodiscard]] Result<Image> read(const Stamp& stamp, const WaitLimit& limit,
                                     const std::optional<Shard>& shard = std::nullopt) const;
    // These no longer count, and the next write() sets them aside.
    void ignore(const std::set<Stamp>& damaged) {
        damaged_ = damaged;
    }
    // For make_room(). Called before the ranks agree on a load, it cannot see a file of this round or a later one.
    // Returns newest().
    [[nodiscard]] Stamp note_earlier_files();
    // Of the nodes that share the directory and name the same `election`, one gets true. It removes the vote's file
    // once all have asked. Where that file cannot be made, all get true.
    [[nodiscard]] bool elect_cleaner(const Stamp& election) const;
    void end_election(const Stamp& election) const;
    // Removes what interrupted saves had left by then. `elsewhere`: no other node has a later checkpoint.
    void make_room(const Stamp& stamp, const Stamp& elsewhere);
    // Returns the oldest checkpoint that stays.
    Stamp write(const Stamp& stamp, Parts parts, std::uint64_t format = kCheckpointFormat);
    // Only a rank that `may_list` looks for another writer's files in a directory without a label.
    void write_shard(const Stamp& stamp, const Shard& shard, Parts parts, bool may_list) const;
    void write_label() const;  // once the shards count
    void remove_shard(const Stamp& stamp, const Shard& shard) const;
    void remove_shards(const Stamp& older_than) const;

private:
    [[nodiscard]] std::string path_of(const Stamp& stamp) const;
    [[nodiscard]] std::set<Stamp> complete(const std::vector<std::string>& names) const;
    [[nodiscard]] std::string path_of(std::string_view name) const;
    [[nodiscard]] bool has_files() const;  // checkpoints or shards
    void write_file(const std::string& path, const Stamp& stamp, Parts parts, std::uint64_t format) const;
    void refuse_if_overtaken(const Stamp& stamp, const Stamp& found) const;
    void refuse_if_foreign(const Stamp& stamp) const;
    void remove_unfinished(const Stamp& up_to) const;
    [[nodiscard]] std::optional<std::set<std::string>> shards_of(const Stamp& stamp) const;
    [[nodiscard]] std::set<Stamp> keep_newest(const Stamp& before, std::size_t count) const;
    Stamp tidy_up(const Stamp& written);

    std::string path_;
    std::size_t files_;
    std::uint64_t training_ = 0;  // of the writer
    bool has_agent_ = false;
    mutable os::DurableWriter writer_;
    std::set<Stamp> damaged_;
    std::optional<std::vector<std::string>> earlier_files_;
};

}  // namespace ddl::state
