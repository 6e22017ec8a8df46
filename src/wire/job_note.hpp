// What a worker tells its agent for the whole job: lines for the user, and notes that outlive the worker. Pure.
//
// A note is a short text under a key. Every agent of the job keeps the latest text of each key, so the next round finds
// it on any node. A request is kNoteMagic and a NoteRequest, on a connection of its own. The agent answers with a
// NoteAnswer and closes the connection. An agent of 0.3.0 or earlier only closes it.
#pragma once

#include <cstdint>
#include <string>
#include <string_view>
#include <utility>
#include <vector>

#include "wire/word_codec.hpp"

namespace ddl::wire {

inline constexpr std::string_view kNoteMagic = "DDLNOTE1";  // as a length, more than any worker message has
inline constexpr std::size_t kMaxNoteTextBytes = 3900;      // so that a request fits one read

struct JobNote {
    std::string key{};
    std::string text{};
    // Of two notes with the same key, the one with the greater pair of these numbers is the later one.
    std::uint64_t generation = 0;
    std::uint64_t sequence = 0;  // set by the agent that gets the note from its worker

    [[nodiscard]] std::pair<std::uint64_t, std::uint64_t> time() const {
        return {generation, sequence};
    }
    friend bool operator==(const JobNote&, const JobNote&) = default;
};
DDL_FIELDS(JobNote, key, text, generation, sequence)

struct NoteRequest {
    enum class Action : std::uint8_t {
        kInform,  // print the note's text, and write it to --events
        kWarn,    // the same as a warning, which also enters the job's history
        kPut,     // keep the note
        kList,    // answer with all notes whose keys begin with the note's key
    };

    Action action = Action::kInform;
    JobNote note{};
};
DDL_FIELDS(NoteRequest, action, note)

struct NoteAnswer {
    std::vector<JobNote> notes{};
};
DDL_FIELDS(NoteAnswer, notes)

// ---- notes that agents read themselves, for the history, the closing lines and the result file

// An entry of the job's history (core/live/state_history.hpp). An agent of 0.4.0 only passes it on.
inline constexpr std::string_view kEventNotePrefix = "event/";

struct EventNote {
    std::string kind{};  // the name of an EventKind
    std::string text{};
    std::string topic{};  // it replaces the entry that has the same topic and generation
    std::string host{};
    std::uint64_t generation = 0;
    int round = 0;
    std::int64_t time_ms = 0;
};
DDL_FIELDS(EventNote, kind, text, topic, host, generation, round, time_ms)

// Each training has one note on its latest resume, and one on its latest resume that differed.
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
    std::string detail{};          // the line that was printed about the check; empty: there was none
    std::uint64_t resumes = 0;     // resumes from this step in a row, counting earlier launches
    std::string earlier_choice{};  // the value of --resume that starts before this snapshot
};
DDL_FIELDS(ResumeNote, directory, step, check, detail, resumes, earlier_choice)

}  // namespace ddl::wire
