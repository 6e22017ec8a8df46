// Defines the requests by which a worker gives its agent messages for the user, and notes that outlive the worker. This
// code does no I/O.
//
// A note is a short text under a key. Every agent of the job keeps the latest text of each key, so the next round finds
// it on any node. A request is kNoteMagic followed by a NoteRequest, on a separate connection. The agent answers with a
// NoteAnswer and closes the connection. The bytes of the request and of the answer are frozen, for the reason that
// wire/worker_message.hpp gives.
#pragma once

#include <cstdint>
#include <string>
#include <string_view>
#include <utility>
#include <vector>

#include "wire/word_codec.hpp"

namespace ddl::wire {

// A note request begins with these bytes. Read as a length, they are too large to begin an ordinary worker message.
inline constexpr std::string_view kNoteMagic = "DDLNOTE1";
// The text is limited so that the agent can receive a whole request with a single read.
inline constexpr std::size_t kMaxNoteTextBytes = 3900;

struct JobNote {
    std::string key{};
    std::string text{};
    // Of two notes with the same key, the one with the greater pair (generation, sequence) is the later one.
    std::uint64_t generation = 0;
    std::uint64_t sequence = 0;  // set by the agent that gets the note from its worker, except in a mark

    [[nodiscard]] std::pair<std::uint64_t, std::uint64_t> time() const {
        return {generation, sequence};
    }
    friend bool operator==(const JobNote&, const JobNote&) = default;
};
DDL_FIELDS(JobNote, key, text, generation, sequence)

struct NoteRequest {
    enum class Action : std::uint8_t {
        kInform,  // print the note's text, and write it to --events
        kWarn,    // print the text as a warning, write it to --events, and add it to the job's history
        kPut,     // keep the note
        kList,    // answer with all notes whose keys begin with the note's key
    };

    Action action = Action::kInform;
    JobNote note{};
    // The number of bytes at the end of a message for the user that say what the user can do.
    std::uint64_t remedy_bytes = 0;
};
DDL_FIELDS(NoteRequest, action, note, remedy_bytes)

struct NoteAnswer {
    std::vector<JobNote> notes{};
};
DDL_FIELDS(NoteAnswer, notes)

// The note with this key holds the LaunchId as a decimal number. Agents never forget it.
inline constexpr std::string_view kLaunchNoteKey = "launch-id";

// ---- notes that agents read themselves, for the history, the closing lines and the result file

// A note whose key has this prefix holds an EventNote, which is an entry of the job's history
// (core/live/state_history.hpp).
inline constexpr std::string_view kEventNotePrefix = "event/";

struct EventNote {
    std::string kind{};  // the name of an EventKind
    std::string text{};
    std::string topic{};  // A new entry replaces the earlier entry with the same topic and generation.
    std::string host{};
    std::uint64_t generation = 0;
    int round = 0;
    std::int64_t time_ms = 0;
};
DDL_FIELDS(EventNote, kind, text, topic, host, generation, round, time_ms)

// A note whose key has this prefix holds a ResumeNote. Each training has one for its latest resume, and one for the
// latest resume whose repeated steps differed from the earlier run.
inline constexpr std::string_view kResumeNotePrefix = "resume/";

enum class ResumeCheck : std::uint8_t { kUnchecked, kExact, kDiffered, kRounding };

[[nodiscard]] constexpr const char* check_name(ResumeCheck check) {
    return check == ResumeCheck::kExact      ? "exact"
           : check == ResumeCheck::kDiffered ? "differed"
           : check == ResumeCheck::kRounding ? "rounding"
                                             : "unchecked";
}

struct ResumeNote {
    std::string directory{};
    std::uint64_t step = 0;  // the step of the snapshot that was loaded
    ResumeCheck check = ResumeCheck::kUnchecked;
    // The message that was printed about the check of this resume, or empty if none was printed.
    std::string detail{};
    // How many times in a row the training has resumed from this step, including in earlier launches.
    std::uint64_t resumes = 0;
    // The value that the user can pass to --resume to start from an earlier state than this snapshot.
    std::string earlier_choice{};
    // The number of bytes at the end of `detail` that say what the user can do.
    std::uint64_t remedy_bytes = 0;
};
DDL_FIELDS(ResumeNote, directory, step, check, detail, resumes, earlier_choice, remedy_bytes)

}  // namespace ddl::wire
