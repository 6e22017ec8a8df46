// Keeps a restart from running other files than those that were launched. It leaves the digests of the program's files,
// and the text of its Python modules, with the agents (wire/launched_files.hpp), and compares them in later rounds.
//
// Rank 0's TrainingStart owns this object, and calls it from the training thread. The calls read files and wait for the
// agent. A call that ends the job throws CheckpointError, and one that restarts it does not return.
#pragma once

#include <set>
#include <string>
#include <vector>

#include "ddlaunch/worker.hpp"
#include "state/format/record.hpp"
#include "wire/launched_files.hpp"

namespace ddl::state {

class LaunchedFiles {
public:
    // Returns the file with the digests of its present content.
    using ReadDigests = SourceFile (*)(SourceFile);

    // Checks the launched files, and records those of `files` that are new. An entry of `files` has no digest if its
    // file was saved after the process began. `outputs` are the paths that the program has written.
    LaunchedFiles(const ddlaunch::World& world, ReadDigests read_digests, std::vector<SourceFile> files,
                  const std::set<std::string>& outputs);

    // Whether the process runs files that were edited before `ddlaunch restart`.
    [[nodiscard]] bool takes_edits() const;
    // Returns the constructor's `files`, each as as_run() describes it.
    [[nodiscard]] const std::vector<SourceFile>& files() const {
        return files_;
    }
    // Gives `file` the digests of its launched text, if the process runs that text in place of the file's.
    [[nodiscard]] SourceFile as_run(SourceFile file) const;

    // Call this before the program runs a further module.
    void on_module(const std::string& path);
    void on_outputs(const std::set<std::string>& paths);

private:
    [[nodiscard]] std::string key_of(const std::string& path) const;
    [[nodiscard]] SourceFile present_content(const wire::LaunchedFile& launched) const;
    void announce_edits(const wire::LaunchedFiles& replaced) const;
    void check(const wire::LaunchedFile& launched) const;
    void add(const std::vector<SourceFile>& files);
    void store(std::vector<wire::LaunchedFile> batch);

    const ddlaunch::World world_;
    const ReadDigests read_digests_;
    const wire::RoundStart round_;
    std::vector<SourceFile> files_;
    wire::LaunchedFiles launched_;
};

}  // namespace ddl::state
