// What a worker's shared memory says, as values that can be relied on to be values and no more.
//
// Called by the agent's run::ProgressWatch whenever a limit could have been missed. Pure and bounded: the worker may
// write to the memory at the same time, and anything at all.
#pragma once

#include <cstdint>
#include <optional>
#include <string>
#include <vector>

#include "wire/progress_page.hpp"

namespace ddl::wire {

struct SectionTime;

struct OpenSection {
    std::string name;                  // empty: the time between heartbeats
    std::uint64_t since = 0;           // milliseconds, as in the page
    std::uint64_t limit = 0;           // milliseconds; 0: none
    bool learns = false;               // its limit, from what follows
    std::vector<std::uint32_t> times;  // that the last ones of this name have taken, in no order; milliseconds
    std::int32_t thread = 0;           // 0: not known

    friend bool operator==(const OpenSection&, const OpenSection&) = default;
};

struct Progress {
    std::vector<OpenSection> open;  // thread by thread: its sections, outermost first, or the time between heartbeats
    std::uint64_t shortest_limit = 0;  // of any section that may begin at any time; 0: none has one

    friend bool operator==(const Progress&, const Progress&) = default;
};

// All the ways in which a worker reports that it gets on. Leaving a section is none: an error does that, too.
struct StepCount {
    std::uint64_t asked = 0;                  // as in StepWords
    std::optional<std::uint64_t> numbered{};  // steps since the round's first; unset: it has asked about none
    std::uint64_t begun = 0;                  // sections and heartbeats
    std::uint64_t repeats = 0;                // of the most frequent one
    std::uint64_t section_limit = 0;          // milliseconds that the program has given its innermost section
    bool is_told_to_save = false;
    bool has_finished = false;  // no further step is to come
};

[[nodiscard]] Progress read_progress(const ProgressPage& page);
[[nodiscard]] StepCount read_step_count(const ProgressPage& page);

// Of the sections that have ended at least once. `now`: on the page's clock.
[[nodiscard]] std::vector<SectionTime> read_section_times(const ProgressPage& page, std::uint64_t now);

// A step is a section named "step", or else a heartbeat, or else the most frequent section. Unknown before the second
// step, and with a library that records no ends.
[[nodiscard]] std::optional<double> read_steps_per_second(const ProgressPage& page, std::uint64_t now);

}  // namespace ddl::wire
