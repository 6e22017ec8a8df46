// The members of a job's status, named once for its JSON and for its way between processes.
//
// members(archive, value) calls archive(name, member) for each. Included by job_status.cpp and live_word.cpp.
#pragma once

#include "wire/job_status.hpp"

namespace ddl::wire {

// Archives see a kind as its name, whether they write or read.
template <class Archive, class Kind>
void by_name(Archive& archive, const char* key, std::optional<Kind>& kind) {
    std::string name(kind ? name_of(*kind) : "");
    archive(key, name);
    kind = kind_named<Kind>(name);
}

template <class Archive, class Kind>
void by_name(Archive& archive, const char* key, Kind& kind) {
    std::optional<Kind> known = kind;
    by_name(archive, key, known);
    kind = known.value_or(Kind::kUnknown);
}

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
void members(Archive& archive, NodeStatus& v) {
    archive("name", v.name);
    archive("address", v.address);
    by_name(archive, "state", v.state);
    archive("answered", v.answered);
    archive("coordinator", v.coordinator);
    archive("group_rank", v.group_rank);
    archive("base_rank", v.base_rank);
    archive("workers", v.workers);
    archive("pid", v.pid);
    archive("logs", v.logs);
    archive("ranks", v.ranks);
}

template <class Archive>
void members(Archive& archive, RoundStatus& v) {
    archive("generation", v.generation);
    archive("restart_count", v.restart_count);
    archive("nodes", v.nodes);
    archive("world_size", v.world_size);
    archive("began_ms", v.began_ms);
    archive("ended_ms", v.ended_ms);
    by_name(archive, "outcome", v.outcome);
    archive("why", v.why);
}

template <class Archive>
void members(Archive& archive, Happening& v) {
    by_name(archive, "event", v.event);
    archive("text", v.text);
    archive("host", v.host);
    archive("rank", v.rank);
    by_name(archive, "cause", v.cause);
    archive("status", v.status);
    archive("generation", v.generation);
    archive("time_ms", v.time_ms);
}

template <class Archive>
void members(Archive& archive, JobStatus& v) {
    archive("job_id", v.job_id);
    archive("endpoint", v.endpoint);
    archive("program", v.program);
    by_name(archive, "state", v.state);
    archive("waiting", v.waiting);
    archive("store", v.store);
    archive("generation", v.generation);
    archive("world_size", v.world_size);
    archive("restart_count", v.restart_count);
    archive("max_restarts", v.max_restarts);
    archive("min_nodes", v.min_nodes);
    archive("max_nodes", v.max_nodes);
    archive("resized_to", v.resized_to);
    archive("began_ms", v.began_ms);
    archive("time_ms", v.time_ms);
    archive("nodes", v.nodes);
    archive("rounds", v.rounds);
    archive("history", v.history);
}

}  // namespace ddl::wire
