// Manages a directory of checkpoint files. Each checkpoint is one file, which gets its final name only when it is
// complete and durable.
//
// Checkpoints owns this object. Writers of different rounds never use the same file name and remove only older files,
// so they need no lock. Unrelated files are left alone, and loading changes nothing. A label file holds the id of the
// training that owns the checkpoints; no other training may write or remove checkpoints in the directory.
#pragma once

#include <optional>
#include <set>
#include <string>
#include <utility>
#include <vector>

#include "os/durable_file.hpp"
#include "state/checkpoints/leftovers.hpp"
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
    // Returns the training id in the directory's label file, or 0 if there is no label.
    [[nodiscard]] std::uint64_t training() const;
    void write_for(std::uint64_t training, bool has_agent) {
        training_ = training;
        has_agent_ = has_agent;
    }
    // Reads a checkpoint, or one of its shards. Returns an error if the file is damaged or missing.
    [[nodiscard]] Result<Image> read(const Stamp& stamp, const WaitLimit& limit,
                                     const std::optional<Shard>& shard = std::nullopt) const;
    // Excludes these damaged checkpoints from newest(). The next write() renames their files to NAME.damaged.
    void ignore(const std::set<Stamp>& damaged) {
        damaged_ = damaged;
    }
    // Records which files exist now, and returns newest(). make_room() later looks for leftovers only among these
    // files. Call it before the ranks agree on a load, so that the list contains no file of this round or a later one.
    [[nodiscard]] Stamp note_earlier_files();
    // Elects one of the nodes that share this directory to clean it. Of all callers with the same `election`, only the
    // one that creates a lock file gets true. The winner removes that file with end_election() once all nodes have
    // called. If the file cannot be created at all, every caller gets true.
    [[nodiscard]] bool elect_cleaner(const Stamp& election) const;
    void end_election(const Stamp& election) const;
    // Removes the leftovers of interrupted saves among the files that note_earlier_files() recorded. `stamp` is the
    // checkpoint that is about to be saved. No other node may have a checkpoint that is newer than `elsewhere`.
    void make_room(const Stamp& stamp, const Stamp& elsewhere);
    // Writes a checkpoint and removes the surplus old ones. Returns the stamp of the oldest checkpoint that remains.
    Stamp write(const Stamp& stamp, Parts parts, std::uint64_t format = kCheckpointFormat);
    // Writes one rank's shard, and throws if the directory belongs to another training. If the directory has no label,
    // that check needs a listing of the directory, so it is made only if `may_list` is true.
    void write_shard(const Stamp& stamp, const Shard& shard, Parts parts, bool may_list) const;
    // Labels the directory with this training's id. For shards, call it only once the whole checkpoint is complete.
    void write_label() const;
    void remove_shard(const Stamp& stamp, const Shard& shard) const;
    void remove_shards(const Stamp& older_than) const;

private:
    [[nodiscard]] std::string path_of(const Stamp& stamp) const;
    [[nodiscard]] std::set<Stamp> complete(const std::vector<std::string>& names) const;
    [[nodiscard]] std::string path_of(std::string_view name) const;
    [[nodiscard]] bool has_files() const;  // whether the directory has any finished checkpoint or shard
    void write_file(const std::string& path, const Stamp& stamp, Parts parts, std::uint64_t format) const;
    void refuse_if_overtaken(const Stamp& stamp, const Stamp& found) const;
    void refuse_if_foreign(const Stamp& stamp) const;
    void remove_unfinished(const Stamp& up_to) const;
    [[nodiscard]] std::optional<std::set<std::string>> shards_of(const Stamp& stamp) const;
    [[nodiscard]] std::set<Stamp> keep_newest(const Stamp& before, std::size_t count) const;
    Stamp tidy_up(const Stamp& written);

    std::string path_;
    std::size_t files_;
    std::uint64_t training_ = 0;  // the id of the training for which this object writes
    bool has_agent_ = false;
    mutable os::DurableWriter writer_;
    std::set<Stamp> damaged_;
    std::optional<std::vector<std::string>> earlier_files_;
};

}  // namespace ddl::state
