// The fields of every agent message, named once for both directions.
//
// fields(archive, value) calls archive(name, member) for each member; wire/json_archive.hpp describes the archives
// that write and read JSON. Only their users include this file.
#pragma once

#include "wire/agent_message.hpp"

namespace ddl {

DDL_FIELDS(UserMessage, what, why, outcome, remedy)

}  // namespace ddl

namespace ddl::wire {

// ---- parts of messages ----------------------------------------------------------------------------------------

DDL_FIELDS(Generation, term, counter)
DDL_FIELDS(User, name, uid)
DDL_FIELDS(ProgramFacts, name, words, digest, bytes, modified)
DDL_FIELDS(NodeFacts, name, incarnation, workers, role, requested_rank, scheduler_order, switches, announced_address,
           connection_address, addresses, hub_port, candidate, program, user, allowed_users, has_check)
DDL_FIELDS(Contact, name, incarnation, address, port)
DDL_FIELDS(HardwareFault, text, is_new, local_rank)
DDL_FIELDS(Death, kind, rank, local_rank, node, pid, status, age, message, stderr_tail, error_file, log_file,
           memory_ran_out, told_to_end, ran_on, head_start, hang_limit, stdout_tail, stack, undecided, hardware,
           stdout_unseen, may_be_old, lingers)
DDL_FIELDS(Trace, ranks, stack, text, behind, dump)
DDL_FIELDS(NodeFailures, name, failures, in_a_row, excluded)
DDL_FIELDS(JobAccount, rounds, failures, total, training, detecting, stopping, waiting, starting, repeating,
           repeated_steps, nodes, same_error_rounds, program_fault_rank, standstill, steps_reported, unknown)
DDL_FIELDS(FailureStreak, node, rank, signature, error_line, round_age, step, on_this_node, same_error, followed_from)
DDL_FIELDS(JobRecord, account, streak, failed_round, reached_step, step_time, unstarted, ended_pause, ended_step)
DDL_FIELDS(Process, rank, pid)
DDL_FIELDS(StepPace, is_reporting, is_paused, since_step, longest_pause, allowed, step)

template <class Archive>
void fields(Archive& archive, JobSettings& v) {
    for_each_setting([&](auto member, const SettingInfo& info) { archive(info.key, v.*member); });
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
    archive("nodes_are_replaced", v.nodes_are_replaced);
    archive("endpoint_name", v.endpoint_name);
}

// ---- the hello ------------------------------------------------------------------------------------------------
// A coordinator of 0.6.0 or earlier decodes the whole hello before it compares "protocol". It hangs up without a reason
// if it misses one of its keys, such as "most" or "pending", or if it cannot read the value of a key "record".

template <class Archive>
void fields(Archive& archive, RoundConfig& v) {
    archive("generation", v.generation);
    archive("voters", v.voters);
    archive("nodes", v.nodes);
    archive("most", v.largest_round);
    archive("origin", v.origin);
    archive("is_final", v.is_final);
    archive("revision", v.revision);
}

template <class Archive>
void fields(Archive& archive, Hello& v) {
    // Only those coordinators read these two values, so the number never has to be raised again.
    int protocol = 7;
    std::optional<int> pending;
    archive("protocol", protocol);
    archive("pending", pending);
    archive("release", v.release);
    archive("terms", v.terms);
    archive("node", v.node);
    archive("last", v.last);
    archive("last_group_rank", v.last_group_rank);
    archive("restart_count", v.restart_count);
    archive("restart_ages_ns", v.restart_ages);
    archive("config", v.config);
    archive("accepted", v.accepted);
    archive("promised", v.promised);
    archive("followed", v.followed);
    archive("job_users", v.job_users);
    archive("handed_over", v.handed_over);
    archive("job_record", v.record);
}

// ---- agent -> coordinator -------------------------------------------------------------------------------------

DDL_FIELDS(Ready, ended, store_port, deaths, kept, traces, kept_rounds, hardware)
DDL_FIELDS(Failed, generation, death)
DDL_FIELDS(FirstExit, generation)
DDL_FIELDS(Finished, generation)
DDL_FIELDS(Beat, number, saving, tearing_down)
DDL_FIELDS(Accepted, generation, agreed, promised, revision)
DDL_FIELDS(CheckpointDone, generation)
DDL_FIELDS(Silent, generation, lasted)
DDL_FIELDS(Leaving, signal, unfit, by_hardware, request)
DDL_FIELDS(CheckpointWish, generation, left)
DDL_FIELDS(StepReport, generation, number, able, last_step, accepted, passed, longest_pause)
DDL_FIELDS(Unable, job_id, node, exit_code, why, user)
DDL_FIELDS(StillRunning, generation, count, first, since_exit)
DDL_FIELDS(StoreClients, generation, store, lasted, addresses)
DDL_FIELDS(RoundProgress, generation, start_time, first_step, last_step, forked, fork_differs, overdue, pace)
DDL_FIELDS(DoNotRetry, generation, rank, why)

// ---- coordinator -> agent -------------------------------------------------------------------------------------

DDL_FIELDS(Welcome, job_id, term, coordinator, opened, interim)
DDL_FIELDS(Refused, reason, job_id, endpoint_name, remedy_bytes, release)
DDL_FIELDS(Notice, message, warning, common, cause, record, excluded, is_recipient, settings, wants_snapshots)
DDL_FIELDS(Assignment, generation, restart_count, group_rank, group_world_size, base_rank, world_size, base_role_rank,
           role_world_size, master_addr, master_port, serves_store, store_clients, config, lease_beat, lease_limit,
           restart_ages, state_source, job_users, record, without_forks)
DDL_FIELDS(WhoRuns, generation)
DDL_FIELDS(Lease, number, limit, leaving, others_save)
DDL_FIELDS(Propose, config, basis, agreed, restart_count, restart_ages, job_users, record)
DDL_FIELDS(StepOrder, generation, number, action, step, left, is_rehearsal)
DDL_FIELDS(Retire, term, successor, why, votes, agents, rounds)
DDL_FIELDS(Stop, generation, reason, why, trace, last, signal, ends_processes, is_requested)
DDL_FIELDS(JobOver, exit_code, origin, why, deaths, restart_count, traces, without_quorum, account, signal,
           remedy_bytes)

// ---- between any two agents -----------------------------------------------------------------------------------

DDL_FIELDS(Seek, job_id, incarnation, release)
DDL_FIELDS(VoteRequest, job_id, term, trial, last, candidate, voter, origin, revision, release)
DDL_FIELDS(Vote, term, trial, granted, promised)
DDL_FIELDS(Redirect, terms, term, opened, leader, last, release)
DDL_FIELDS(ControlChunk, piece, more)
DDL_FIELDS(Resume, key, received, sentinel)

}  // namespace ddl::wire
