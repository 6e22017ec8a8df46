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
DDL_FIELDS(ProgramFacts, name, words, digest, bytes, modified)
DDL_FIELDS(NodeFacts, name, incarnation, workers, role, requested_rank, scheduler_order, switches, announced_address,
           connection_address, addresses, hub_port, candidate, program, has_check)
DDL_FIELDS(Contact, name, incarnation, address, port)
DDL_FIELDS(HardwareFault, text, is_new, local_rank)
DDL_FIELDS(Death, kind, rank, local_rank, node, pid, status, age, message, stderr_tail, error_file, log_file,
           memory_ran_out, told_to_end, ran_on, head_start, hang_limit, stdout_tail, stack, undecided, hardware,
           stdout_unseen, may_be_old, lingers, core_dump, after_script)
DDL_FIELDS(Trace, ranks, stack, text, behind, dump)
DDL_FIELDS(NodeFailures, name, failures, in_a_row, excluded)
DDL_FIELDS(JobAccount, rounds, failures, total, training, detecting, stopping, waiting, starting, repeating,
           repeated_steps, nodes, same_error_rounds, program_fault_rank, standstill, steps_reported, unknown)
DDL_FIELDS(FailureStreak, node, rank, signature, error_line, round_age, step, on_this_node, same_error, followed_from)
DDL_FIELDS(DoubledLimits, deadlock, idle, doubt)
DDL_FIELDS(JobRecord, account, streak, failed_round, reached_step, step_time, unstarted, hang_limits)
DDL_FIELDS(Process, rank, pid)
DDL_FIELDS(StepPace, is_reporting, is_paused, since_step, longest_pause, allowed)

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

DDL_FIELDS(RoundConfig, generation, voters, nodes, largest_round, origin, is_final, revision)

// ---- agent -> coordinator -------------------------------------------------------------------------------------

DDL_FIELDS(Hello, release, terms, node, last, last_group_rank, restart_count, restart_ages, config, accepted, promised,
           followed, handed_over, record, has_left)
DDL_FIELDS(Ready, ended, store_port, deaths, kept, traces, kept_rounds, hardware)
DDL_FIELDS(Failed, generation, death)
DDL_FIELDS(FirstExit, generation)
DDL_FIELDS(Finished, generation)
DDL_FIELDS(Beat, number, saving, tearing_down)
DDL_FIELDS(Accepted, generation, agreed, promised, revision)
DDL_FIELDS(CheckpointDone, generation)
DDL_FIELDS(Silent, generation, lasted)
DDL_FIELDS(Leaving, signal, unfit, by_hardware, request, job_stops, awaits_verdict)
DDL_FIELDS(CheckpointWish, generation, left)
DDL_FIELDS(StepReport, generation, number, able, last_step, accepted, passed, longest_pause)
DDL_FIELDS(Unable, job_id, node, exit_code, why)
DDL_FIELDS(StillRunning, generation, count, first, since_exit)
DDL_FIELDS(StoreClients, generation, store, lasted, addresses)
DDL_FIELDS(RoundProgress, generation, start_time, first_step, last_step, forked, fork_differs, overdue, pace,
           rank_in_shutdown)
DDL_FIELDS(DoNotRetry, generation, rank, why)
DDL_FIELDS(AdvanceSignal, generation, signal, is_stop)

// ---- coordinator -> agent -------------------------------------------------------------------------------------

DDL_FIELDS(Welcome, job_id, term, coordinator, opened, interim)
DDL_FIELDS(Refused, reason, job_id, endpoint_name, remedy_bytes, release)
DDL_FIELDS(Notice, message, warning, common, cause, record, excluded, is_recipient, settings, wants_snapshots,
           lacks_nodes)
DDL_FIELDS(Assignment, generation, restart_count, group_rank, group_world_size, base_rank, world_size, base_role_rank,
           role_world_size, master_addr, master_port, serves_store, store_clients, config, lease_beat, lease_limit,
           restart_ages, state_source, record, without_forks)
DDL_FIELDS(WhoRuns, generation)
DDL_FIELDS(JobKey, key, joining)
DDL_FIELDS(KeyRefused, remedy, may_retry)
DDL_FIELDS(Lease, number, limit, leaving, others_save, round_ends)
DDL_FIELDS(Propose, config, basis, agreed, restart_count, restart_ages, record)
DDL_FIELDS(StepOrder, generation, number, action, step, left, is_rehearsal)
DDL_FIELDS(Retire, term, successor, why, votes, agents, rounds, stays)
DDL_FIELDS(Stop, generation, reason, why, trace, last, signal, ends_processes, is_requested)
DDL_FIELDS(JobOver, exit_code, origin, why, deaths, restart_count, traces, without_quorum, account, signal,
           remedy_bytes, program_code)

// ---- between any two agents -----------------------------------------------------------------------------------

DDL_FIELDS(JobStopped, incarnation, why)
DDL_FIELDS(Seek, job_id, incarnation, release)
DDL_FIELDS(VoteRequest, job_id, term, trial, last, candidate, voter, origin, revision, release)
DDL_FIELDS(Vote, term, trial, granted, promised)
DDL_FIELDS(Redirect, terms, term, opened, leader, last, release)
DDL_FIELDS(ControlChunk, piece, more)
DDL_FIELDS(Resume, key, received, sentinel)

}  // namespace ddl::wire
