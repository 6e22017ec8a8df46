// --result-file, and the launcher's own TORCHELASTIC_ERROR_FILE: how the job ended, for whoever started it.
//
// Checked by launch(), given to the file process by run::Driver at the end. A disk that is full by then, or a
// pipe that nobody reads, costs the file, never the job's end. On a file system that the nodes share it is the same
// file for all of them: one that had lost the job must not replace what those have written that ended it, and none
// may replace what the coordinator has written, whose history is the fullest.
#pragma once

#include <cstdint>
#include <optional>
#include <string>

#include "base/result.hpp"
#include "core/snapshots/saved_work.hpp"
#include "run/output/hints.hpp"
#include "wire/agent_message.hpp"
#include "wire/job_note.hpp"
#include "wire/job_status.hpp"

namespace ddl::run {

// Tells whether somebody has written a file since.
struct FileState {
    std::int64_t size = 0;
    std::int64_t changed_ns = 0;

    friend bool operator==(const FileState&, const FileState&) = default;
};

// At the start, so that a job isn't run for an answer that nobody gets. Makes the file if there is none, keeps what it
// holds. nullopt: no regular file. Error: one line that names it.
[[nodiscard]] Result<std::optional<FileState>> check_result_file(const std::string& path);

// What a file is to hold from now on.
struct FileText {
    std::string what;  // for messages: "--result-file"
    std::string path;
    std::string text;
    // If the file is no longer in this state, a node of this job has written it, and the two results are merged.
    std::optional<FileState> if_still;
    // The file then keeps its verdict if it contains this mark and `text` does not. Without a mark, it always does.
    std::string better_mark{};
};

[[nodiscard]] FileText result_text(const std::string& path, const wire::JobOver& over,
                                   const std::optional<FileState>& at_start, const wire::JobStatus& past = {},
                                   bool coordinates = false, const std::vector<wire::ResumeNote>& resumes = {},
                                   const std::string& stopped_by = "", const core::SavedWork& work = {},
                                   const LocalProgram& local = {});

// As torchrun, in torchelastic's format: the reason, with the whole report.
[[nodiscard]] FileText own_error_text(const std::string& path, const wire::JobOver& over);

// In the file process, since the disk may hang. Error: one line that names the file.
[[nodiscard]] Result<void> replace_file(const FileText& file);

}  // namespace ddl::run
