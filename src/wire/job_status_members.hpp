// Lists the members of a job's status with their names. The same lists produce the JSON output and the control messages
// between processes.
//
// members(archive, value) calls archive(name, member) for each member. A new member needs only its line here, because
// readers skip the members that they do not know.
#pragma once

#include "wire/job_status.hpp"

namespace ddl::wire {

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
    archive("round", v.round);
}

template <class Archive>
void members(Archive& archive, NodeFailures& v) {
    archive("name", v.name);
    archive("failures", v.failures);
    archive("in_a_row", v.in_a_row);
    archive("excluded", v.excluded);
}

template <class Archive>
void members(Archive& archive, JobAccount& v) {
    archive("rounds", v.rounds);
    archive("failures", v.failures);
    archive("total_s", v.total);
    archive("training_s", v.training);
    archive("detecting_s", v.detecting);
    archive("stopping_s", v.stopping);
    archive("waiting_s", v.waiting);
    archive("starting_s", v.starting);
    archive("repeating_s", v.repeating);
    archive("repeated_steps", v.repeated_steps);
    archive("nodes", v.nodes);
    archive("same_error_rounds", v.same_error_rounds);
    archive("program_fault_rank", v.program_fault_rank);
    archive("standstill_s", v.standstill);
    archive("steps_reported", v.steps_reported);
    archive("unknown_s", v.unknown);
}

template <class Archive>
void members(Archive& archive, Standstill& v) {
    archive("lasted_s", v.lasted);
    archive("longest_pause_s", v.longest_pause);
    archive("ranks", v.ranks);
    archive("have_exited", v.have_exited);
    archive("are_working", v.are_working);
}

template <class Archive>
void members(Archive& archive, SnapshotStatus& v) {
    archive("step", v.step);
    archive("age_s", v.age);
    archive("disk_step", v.disk_step);
    archive("write_s", v.write_time);
}

template <class Archive>
void members(Archive& archive, WorkAtRisk& v) {
    archive("steps", v.steps);
    archive("time_s", v.time);
    archive("disk_age_s", v.disk_age);
}

template <class Archive>
void members(Archive& archive, Finding& v) {
    by_name(archive, "kind", v.kind);
    archive("text", v.text);
    archive("place", v.place);
    archive("remedy", v.remedy);
    archive("holds", v.holds);
    archive("lost_s", v.lost);
}

template <class Archive>
void common_members(Archive& archive, JobEvent& v) {
    by_name(archive, "event", v.event);
    archive("text", v.text);
    archive("host", v.host);
    archive("rank", v.rank);
    by_name(archive, "cause", v.cause);
    archive("status", v.status);
}

// Lists the members that an event has in the history of a JobStatus.
template <class Archive>
void members(Archive& archive, JobEvent& v) {
    common_members(archive, v);
    archive("generation", v.generation);
    archive("time_ms", v.time_ms);
    archive("round", v.round);
}

// Lists the members that an event has in the --events file and in the result file.
template <class Archive>
void file_members(Archive& archive, JobEvent& v) {
    archive("local_rank", v.local_rank);
    common_members(archive, v);
    archive("pid", v.pid);
    archive("preloaded", v.preloaded);
    archive("signalled", v.signalled);
    archive("stopped", v.stopped);
    archive("exit_code", v.exit_code);
    archive("restart_count", v.restart_count);
    archive("group_rank", v.group_rank);
    archive("world_size", v.world_size);
    archive("base_rank", v.base_rank);
    archive("workers", v.workers);
    archive("nodes", v.nodes);
    archive("store", v.store);
    archive("logs", v.logs);
    archive("why", v.why);
    by_name(archive, "finding", v.finding);
    archive("holds", v.holds);
    // The key is not "round", because users' scripts count the events of the kind "round" with grep '"round"'.
    archive("round_number", v.round);
    archive("account", v.account);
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
    archive("account", v.account);
    archive("restart_window_s", v.restart_window);
    archive("restarts_in_window", v.restarts_in_window);
    archive("diagnosis", v.diagnosis);
    archive("standstill", v.standstill);
    archive("snapshot", v.snapshot);
    archive("slurm_step", v.slurm_step);
    archive("time_left_s", v.time_left);
    archive("at_risk", v.at_risk);
    archive("findings", v.findings);
}

}  // namespace ddl::wire
