// The checkpoints on disk: one file each, which gets its name only when it is complete and durable.
//
// Owned by Checkpoints. Writers of different rounds never share a name and remove only older files, so they need no
// lock. Files with other names are left alone, and only write() changes anything.
#pragma once

#include <set>
#include <string>
#include <utility>

#include "worker/state/image.hpp"

namespace ddl::worker {

class CheckpointDirectory {
public:
    CheckpointDirectory(std::string path, std::size_t files) : path_(std::move(path)), files_(files) {
    }

    [[nodiscard]] const std::string& path() const {
        return path_;
    }
    [[nodiscard]] Stamp newest() const;
    // Error: it is damaged or gone.
    [[nodiscard]] Result<Image> read(const Stamp& stamp, const WaitLimit& limit) const;
    // These no longer count, and the next write() sets them aside.
    void ignore(const std::set<Stamp>& damaged) {
        damaged_ = damaged;
    }
    void write(const Stamp& stamp, Parts parts);

private:
    [[nodiscard]] std::string path_of(const Stamp& stamp) const;
    [[nodiscard]] std::set<Stamp> complete() const;
    void remove_unfinished(const Stamp& up_to) const;
    void tidy_up(const Stamp& written);

    std::string path_;
    std::size_t files_;
    std::set<Stamp> damaged_;
};

}  // namespace ddl::worker
