// The fields of every agent message, named once for both directions.
//
// fields(archive, value) calls archive(name, member) for each member; wire/agent_message.cpp has the archive that
// writes JSON and the one that reads it. archive.since(name, member) is for a member that agents of an earlier release
// do not send: it keeps its default then. Included only by the archives.
#pragma once

#include "wire/agent_message.hpp"

namespace ddl::wire {

DDL_FIELDS(Generation, term, counter)
DDL_FIELDS(User, name, uid)
DDL_FIELDS(ProgramFacts, name, words, digest, bytes, modified)
DDL_FIELDS(Contact, name, incarnation, address, port)
DDL_FIELDS(NodeFailures, name, failures, in_a_row, excluded)
DDL_FIELDS(Failed, generation, death)
DDL_FIELDS(FirstExit, generation)
DDL_FIELDS(Finished, generation)
DDL_FIELDS(CheckpointDone, generation)
DDL_FIELDS(HardwareFault, text, is_new, local_rank)
DDL_FIELDS(DoNotRetry, generation, rank, why)
DDL_FIELDS(ControlChunk, piece, more)
DDL_FIELDS(Resume, key, received, sentinel)
DDL_FIELDS(Process, rank, pid)
DDL_FIELDS(WhoRuns, generation)
DDL_FIELDS(Seek, job_id, incarnation)
DDL_FIELDS(Vote, term, trial, granted, promised)
DDL_FIELDS(Redirect, terms, term, opened, leader, last)

// These have keys with a unit or another name, or members that came later.
template <class Archive>
void fields(Archive& archive, JobSettings& v) {
    for_each_setting([&](auto member, const SettingInfo& info) { archive.since(info.key, v.*member); });
}

template <class Archive>
void fields(Archive& archive, JobConfig& v) {
    fields(archive, static_cast<JobSettings&>(v));
    archive("job_id", v.job_id);
    archive("job_id_typed", v.job_id_typed);
    archive("min_nodes", v.min_nodes);
    archive("max_nodes", v.max_nodes);
    archive("backend", v.backend);
    archive("command_digest", v.command_digest);
    archive.since("nodes_are_replaced", v.nodes_are_replaced);
    archive.since("endpoint_name", v.endpoint_name);
}

template <class Archive>
void fields(Archive& archive, NodeFacts& v) {
    archive("name", v.name);
    archive("incarnation", v.incarnation);
    archive("workers", v.workers);
    archive("role", v.role);
    archive("requested_rank", v.requested_rank);
    archive("scheduler_order", v.scheduler_order);
    archive("switches", v.switches);
    archive("announced_address", v.announced_address);
    archive("connection_address", v.connection_address);
    archive("addresses", v.addresses);
    archive("hub_port", v.hub_port);
    archive("candidate", v.candidate);
    archive.since("program", v.program);
    archive.since("user", v.user);
    archive.since("allowed_users", v.allowed_users);
    archive.since("has_check", v.has_check);
    archive.since("knows_restart", v.knows_restart);
    archive.since("knows_revisions", v.knows_revisions);
}

template <class Archive>
void fields(Archive& archive, RoundConfig& v) {
    archive("generation", v.generation);
    archive("voters", v.voters);
    archive("nodes", v.nodes);
    archive("most", v.largest_round);
    archive.since("origin", v.origin);
    archive.since("final", v.is_final);
    archive.since("revision", v.revision);
}

template <class Archive>
void fields(Archive& archive, Accepted& v) {
    archive("generation", v.generation);
    archive("agreed", v.agreed);
    archive("promised", v.promised);
    archive.since("revision", v.revision);
}

template <class Archive>
void fields(Archive& archive, Death& v) {
    archive("kind", v.kind);
    archive("rank", v.rank);
    archive("local_rank", v.local_rank);
    archive("node", v.node);
    archive("pid", v.pid);
    archive("status", v.status);
    archive("age_ns", v.age);
    archive("message", v.message);
    archive("stderr_tail", v.stderr_tail);
    archive("error_file", v.error_file);
    archive("memory_ran_out", v.memory_ran_out);
    archive.since("told_to_end", v.told_to_end);
    archive.since("ran_on", v.ran_on);
    archive.since("may_be_old", v.may_be_old);
    archive.since("lingers", v.lingers);
    archive.since("head_start_ns", v.head_start);
    archive.since("log_file", v.log_file);
    archive.since("hang_limit_ns", v.hang_limit);
    archive.since("stdout_tail", v.stdout_tail);
    archive.since("stdout_unseen", v.stdout_unseen);
    archive.since("crash_stack", v.stack);
    archive.since("undecided", v.undecided);
    archive.since("hardware", v.hardware);
}

template <class Archive>
void fields(Archive& archive, Trace& v) {
    archive("ranks", v.ranks);
    archive("stack", v.stack);
    archive("text", v.text);
    archive.since("behind", v.behind);
    archive.since("dump", v.dump);
}

template <class Archive>
void fields(Archive& archive, JobAccount& v) {
    archive("rounds", v.rounds);
    archive("failures", v.failures);
    archive("total_ns", v.total);
    archive("training_ns", v.training);
    archive("detecting_ns", v.detecting);
    archive("stopping_ns", v.stopping);
    archive("waiting_ns", v.waiting);
    archive("starting_ns", v.starting);
    archive("repeating_ns", v.repeating);
    archive("repeated_steps", v.repeated_steps);
    archive("nodes", v.nodes);
    archive("same_error_rounds", v.same_error_rounds);
    archive("program_fault_rank", v.program_fault_rank);
    archive.since("standstill_ns", v.standstill);
    archive.since("steps_reported", v.steps_reported);
    archive.since("unknown_ns", v.unknown);
}

template <class Archive>
void fields(Archive& archive, FailureStreak& v) {
    archive("node", v.node);
    archive("rank", v.rank);
    archive("signature", v.signature);
    archive("error_line", v.error_line);
    archive("round_age_ns", v.round_age);
    archive("step", v.step);
    archive("on_this_node", v.on_this_node);
    archive("same_error", v.same_error);
    archive("followed_from", v.followed_from);
}

template <class Archive>
void fields(Archive& archive, JobRecord& v) {
    archive("account", v.account);
    archive("streak", v.streak);
    archive("failed_round", v.failed_round);
    archive("reached_step", v.reached_step);
    archive("step_time_ns", v.step_time);
    archive.since("unstarted_ns", v.unstarted);
    archive.since("ended_pause_ns", v.ended_pause);
    archive.since("ended_step", v.ended_step);
}

template <class Archive>
void fields(Archive& archive, StepPace& v) {
    archive("is_reporting", v.is_reporting);
    archive("is_paused", v.is_paused);
    archive("since_step_ns", v.since_step);
    archive("longest_pause_ns", v.longest_pause);
    archive("allowed_ns", v.allowed);
    archive("step", v.step);
}

template <class Archive>
void fields(Archive& archive, RoundProgress& v) {
    archive("generation", v.generation);
    archive("start_time_ns", v.start_time);
    archive("first_step", v.first_step);
    archive("last_step", v.last_step);
    archive.since("forked", v.forked);
    archive.since("fork_differs", v.fork_differs);
    archive.since("overdue_ns", v.overdue);
    archive.since("pace", v.pace);
}

template <class Archive>
void fields(Archive& archive, Silent& v) {
    archive("generation", v.generation);
    archive("lasted_ns", v.lasted);
}

template <class Archive>
void fields(Archive& archive, Hello& v) {
    archive("protocol", v.protocol);
    archive("terms", v.terms);
    archive("node", v.node);
    archive("last", v.last);
    archive("last_group_rank", v.last_group_rank);
    archive("restart_count", v.restart_count);
    archive("restart_ages_ns", v.restart_ages);
    archive("config", v.config);
    std::optional<RoundConfig> none;  // without this key, protocols 1 and 2 could not read far enough to refuse
    archive("pending", none);
    archive.since("accepted", v.accepted);
    archive("promised", v.promised);
    archive("followed", v.followed);
    archive.since("job_users", v.job_users);
    archive.since("handed_over", v.handed_over);
    archive.since("record", v.record);
}

template <class Archive>
void fields(Archive& archive, Ready& v) {
    archive("ended", v.ended);
    archive("store_port", v.store_port);
    archive("deaths", v.deaths);
    archive("kept", v.kept);
    archive("traces", v.traces);
    archive.since("kept_rounds", v.kept_rounds);
    archive.since("hardware", v.hardware);
}

template <class Archive>
void fields(Archive& archive, Leaving& v) {
    archive("signal", v.signal);
    archive("unfit", v.unfit);
    archive.since("by_hardware", v.by_hardware);
    archive.since("request", v.request);
}

template <class Archive>
void fields(Archive& archive, CheckpointWish& v) {
    archive("generation", v.generation);
    archive("left_ns", v.left);
}

template <class Archive>
void fields(Archive& archive, StepOrder& v) {
    archive("generation", v.generation);
    archive("number", v.number);
    archive("action", v.action);
    archive("step", v.step);
    archive("left_ns", v.left);
    archive.since("is_rehearsal", v.is_rehearsal);
}

template <class Archive>
void fields(Archive& archive, StepReport& v) {
    archive("generation", v.generation);
    archive("number", v.number);
    archive("able", v.able);
    archive("last_step", v.last_step);
    archive("accepted", v.accepted);
    archive("passed", v.passed);
    archive.since("longest_pause_ns", v.longest_pause);
}

template <class Archive>
void fields(Archive& archive, Welcome& v) {
    archive("job_id", v.job_id);
    archive("term", v.term);
    archive("coordinator", v.coordinator);
    archive.since("opened", v.opened);
    archive.since("interim", v.interim);
    archive.since("node_multiple", v.node_multiple);
    archive.since("snapshots", v.snapshots);
}

template <class Archive>
void fields(Archive& archive, Refused& v) {
    archive("reason", v.reason);
    archive("job_id", v.job_id);
    archive.since("endpoint_name", v.endpoint_name);
    archive.since("remedy_bytes", v.remedy_bytes);
}

template <class Archive>
void fields(Archive& archive, Notice& v) {
    archive("text", v.text);
    archive.since("warning", v.warning);
    archive.since("common", v.common);
    archive.since("cause", v.cause);
    archive.since("record", v.record);
    archive.since("excluded", v.excluded);
    archive.since("is_recipient", v.is_recipient);
    archive.since("settings", v.settings);
    archive.since("wants_snapshots", v.wants_snapshots);
    archive.since("why_bytes", v.why_bytes);
    archive.since("outcome_bytes", v.outcome_bytes);
    archive.since("remedy_bytes", v.remedy_bytes);
}

template <class Archive>
void fields(Archive& archive, Unable& v) {
    archive("job_id", v.job_id);
    archive("node", v.node);
    archive("exit_code", v.exit_code);
    archive("why", v.why);
    archive.since("user", v.user);
}

template <class Archive>
void fields(Archive& archive, StillRunning& v) {
    archive("generation", v.generation);
    archive("count", v.count);
    archive("first", v.first);
    archive("since_exit_ns", v.since_exit);
}

template <class Archive>
void fields(Archive& archive, StoreClients& v) {
    archive("generation", v.generation);
    archive("store", v.store);
    archive("lasted_ns", v.lasted);
    archive("addresses", v.addresses);
}

template <class Archive>
void fields(Archive& archive, Quiet& v) {
    archive("generation", v.generation);
    archive("over", v.over);
    archive("lasted_ns", v.lasted);
    archive("usual_ns", v.usual);
}

template <class Archive>
void fields(Archive& archive, Assignment& v) {
    archive("generation", v.generation);
    archive("restart_count", v.restart_count);
    archive("group_rank", v.group_rank);
    archive("group_world_size", v.group_world_size);
    archive("base_rank", v.base_rank);
    archive("world_size", v.world_size);
    archive("base_role_rank", v.base_role_rank);
    archive("role_world_size", v.role_world_size);
    archive("master_addr", v.master_addr);
    archive("master_port", v.master_port);
    archive("serves_store", v.serves_store);
    archive("store_clients", v.store_clients);
    archive("config", v.config);
    archive("lease_beat", v.lease_beat);
    archive("lease_limit_ns", v.lease_limit);
    archive("restart_ages_ns", v.restart_ages);
    archive("state_source", v.state_source);
    archive.since("without_forks", v.without_forks);
    archive.since("job_users", v.job_users);
    archive.since("record", v.record);
}

template <class Archive>
void fields(Archive& archive, Lease& v) {
    archive("number", v.number);
    archive("limit_ns", v.limit);
    archive("leaving", v.leaving);
    archive.since("others_save", v.others_save);
}

template <class Archive>
void fields(Archive& archive, Beat& v) {
    archive("number", v.number);
    archive.since("saving", v.saving);
    archive.since("tearing_down", v.tearing_down);
}

template <class Archive>
void fields(Archive& archive, Propose& v) {
    archive("config", v.config);
    archive("basis", v.basis);
    archive("agreed", v.agreed);
    archive("restart_count", v.restart_count);
    archive("restart_ages_ns", v.restart_ages);
    archive.since("job_users", v.job_users);
    archive.since("record", v.record);
}

template <class Archive>
void fields(Archive& archive, Retire& v) {
    archive("term", v.term);
    archive("successor", v.successor);
    archive("why", v.why);
    archive("votes", v.votes);
    archive("agents", v.agents);
    archive.since("rounds", v.rounds);
}

template <class Archive>
void fields(Archive& archive, VoteRequest& v) {
    archive("job_id", v.job_id);
    archive("term", v.term);
    archive("trial", v.trial);
    archive("last", v.last);
    archive("candidate", v.candidate);
    archive("voter", v.voter);
    archive.since("origin", v.origin);
    archive.since("revision", v.revision);
}

template <class Archive>
void fields(Archive& archive, Stop& v) {
    archive("generation", v.generation);
    archive("reason", v.reason);
    archive("why", v.why);
    archive("trace", v.trace);
    archive.since("last", v.last);
    archive.since("signal", v.signal);
    archive.since("ends_processes", v.ends_processes);
    archive.since("is_requested", v.is_requested);
}

template <class Archive>
void fields(Archive& archive, JobOver& v) {
    archive("exit_code", v.exit_code);
    archive("origin", v.origin);
    archive("why", v.why);
    archive("deaths", v.deaths);
    archive("restart_count", v.restart_count);
    archive("traces", v.traces);
    archive("doubtful", v.without_quorum);
    archive.since("account", v.account);
    archive.since("signal", v.signal);
    archive.since("remedy_bytes", v.remedy_bytes);
}

}  // namespace ddl::wire
