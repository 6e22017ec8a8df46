// How one rank stands, and what the ranks' figures say about the job. Parts of wire::JobStatus.
//
// Their member lists follow the rules of wire/job_status_members.hpp.
#pragma once

#include <cstdint>
#include <optional>
#include <string>

#include "base/time.hpp"
#include "wire/job_states.hpp"

namespace ddl::wire {

struct RankStatus {
    int rank = 0;
    int local_rank = 0;
    int pid = 0;
    RankState state{};
    std::optional<int> exit_code{};         // 128+n for a signal
    std::optional<Duration> silent_for{};   // since its last output, or its start; unset: the agent does not see it
    bool stdout_seen = true;                // false: its stdout bypasses the agent, so only stderr counts as output
    std::string section{};                  // its open progress sections, "epoch/backward"
    std::optional<Duration> section_for{};  // in the innermost one; without one, since its last heartbeat
    std::optional<std::int64_t> step{};
    std::string stack{};  // only if asked for: "(Python stack): inner < outer"
};

struct Diagnosis {};

template <class Archive>
void members(Archive& archive, RankStatus& v) {
    archive("rank", v.rank);
    archive("local_rank", v.local_rank);
    archive("pid", v.pid);
    by_name(archive, "state", v.state);
    archive("exit_code", v.exit_code);
    archive("silent_for_s", v.silent_for);
    archive("stdout_seen", v.stdout_seen);
    archive("section", v.section);
    archive("section_for_s", v.section_for);
    archive("step", v.step);
    archive("stack", v.stack);
}

template <class Archive>
void members(Archive& /*archive*/, Diagnosis& /*v*/) {
}

}  // namespace ddl::wire
