// Defines the job notes (job_note.hpp) that hold the files with which a training was launched. This code does no I/O.
//
// Rank 0 writes the notes (state/check/launched_files.hpp), and every agent reads them before a restart
// (run/snapshots/launched_program.hpp). They form one numbered sequence of batches of files, and a later entry for a
// path replaces an earlier one. After `ddlaunch restart`, the sequence is overwritten from its first note.
#pragma once

#include <cstddef>
#include <cstdint>
#include <map>
#include <string>
#include <string_view>
#include <vector>

#include "base/message.hpp"
#include "wire/job_note.hpp"

namespace ddl::wire {

inline constexpr std::string_view kLaunchedNotePrefix = "launched/";
// The coordinator writes this note at `ddlaunch restart`, with the generation of the round that is to end.
inline constexpr std::string_view kEditsTakenKey = "launched/edits-taken";
// The texts of all modules together. A joining node is sent all notes at once, and can queue only 6 MiB.
inline constexpr std::size_t kMaxLaunchedTextBytes = std::size_t{2} << 20U;

struct LaunchedFile {
    // The path is relative to the agent's working directory if the file is inside that directory.
    std::string path{};
    std::uint64_t generation = 0;  // The round that has added the file.
    // These are the digests of state::SourceFile. They are empty if the launched content is unknown.
    std::string digest{};
    std::string tokens{};
    // Whether the file is a Python module whose launched text is in `text`.
    bool has_text = false;
    std::string text{};
    bool is_output = false;  // Whether the program has written the file, so that it may change.
};
DDL_FIELDS(LaunchedFile, path, generation, digest, tokens, has_text, text, is_output)

struct LaunchedFiles {
    std::map<std::string, LaunchedFile> by_path{};
    // Whether the user has run `ddlaunch restart` since, so that the files on disk take the place of these.
    bool are_replaced = false;
    std::size_t next_note = 0;  // The number of the first note of the next batch.
};

// `notes` are all notes with kLaunchedNotePrefix, sorted by key, and `generation` is the caller's round. A batch that
// is incomplete or damaged is skipped.
[[nodiscard]] LaunchedFiles decode_launched_files(const std::vector<JobNote>& notes, std::uint64_t generation);
[[nodiscard]] std::vector<JobNote> encode_launched_files(std::vector<LaunchedFile> batch, std::size_t first_note);

// Returns the message with which a job ends if a restart cannot run the launched content of the file `path`.
[[nodiscard]] UserMessage refusal_of_edit(const std::string& path);

// ---- notes that each agent keeps for its own workers

// This note holds the paths and launched texts of the modules that the round must not read from disk. A null byte ends
// each path and each text. python/ddlaunch/_launched.py reads it.
inline constexpr std::string_view kLaunchedTextsKey = "launched-texts";
inline constexpr std::string_view kRoundStartKey = "round-start";

struct RoundStart {
    std::string directory{};  // The agent's working directory.
    // The times at which this round began, and the round whose files count as the launched ones. They are nanoseconds
    // since 1970, by the coarse clock that stamps files.
    std::int64_t began_at_ns = 0;
    std::int64_t launched_at_ns = 0;
    // The script that the agent starts, with its text as it was before the workers started.
    LaunchedFile script{};
    bool takes_edited_script = false;
};
DDL_FIELDS(RoundStart, directory, began_at_ns, launched_at_ns, script, takes_edited_script)

}  // namespace ddl::wire
