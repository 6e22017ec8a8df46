// The members of what core is told and answers, named once for both directions.
//
// Messages have a list of their own (wire/agent_message_fields.hpp).
// Only record.cpp and the tests that read a debug log include this file.
#pragma once

#include <type_traits>

#include "core/replay/record.hpp"
#include "wire/agent_message_fields.hpp"

namespace ddl::wire {

DDL_FIELDS(Verdict, kind, why)

}  // namespace ddl::wire

namespace ddl::core {

using wire::fields;  // of numbers that are nobody's, as Generation

DDL_FIELDS(StartRecord, format, release, time_ns, settings)
DDL_FIELDS(EventRecord, time_ns, event)
DDL_FIELDS(EffectRecord, effect)

// ---- settings -------------------------------------------------------------------------------------------------------
DDL_FIELDS(AgentSettings, terms, node, endpoint_text, line_for_seekers, hosts, one_console, forward_signals,
           job_signals, join_timeout, restart_grace, shutdown_timeout, teardown_timeout, waits_for_saves,
           uses_early_warning, ends_at, end_notice, inference, checks_hardware, is_replaceable_pod, is_under_slurm,
           needs_all_nodes)
DDL_FIELDS(CoordinatorSettings, terms, endpoint_host, endpoint_text, local_name, line_for_others, join_timeout,
           farewell_timeout, restart_grace, announced_nodes, node_names, self, inference, own_addresses)
DDL_FIELDS(NodeSettings, agent, coordinator, endpoints, shares_ports)

// ---- events ---------------------------------------------------------------------------------------------------------
DDL_FIELDS(Hung, local_rank, what, ago, stopped, limit)
DDL_FIELDS(FormerPlace, name, workers, switches)
DDL_FIELDS(RoundRecord, generation, restart_count, places)
DDL_FIELDS(SessionUp, own_address, local)
DDL_FIELDS(SessionDown, why, replaced)
DDL_FIELDS(RoundAwaited, last)
DDL_FIELDS(SessionRetry, why, nobody_knows)
DDL_FIELDS(JoinForbidden, why, may_wait)
DDL_FIELDS(FromCoordinator, message)
DDL_FIELDS(StorePrepared, port)
DDL_FIELDS(WorkerStarted, local_rank, pid)
DDL_FIELDS(StartFailed, local_rank, what, error)
DDL_FIELDS(WorkerEnded, local_rank, signalled, status, stopped, out_of_memory, message, stderr_tail, error_file,
           log_file, error_age, ran_on, head_start, stdout_tail, stack, dying, stdout_unseen, may_be_old, lingers,
           core_dump, after_script)
DDL_FIELDS(WorkerRegistered, local_rank, stays)
DDL_FIELDS(WorkerReleased, local_rank, generation, doubt)
DDL_FIELDS(WorkerWroteCheckpoint, generation)
DDL_FIELDS(WorkerPassedStep, local_rank, generation)
DDL_FIELDS(StepsHeard, report)
DDL_FIELDS(WorkerJudged, local_rank, verdict)
DDL_FIELDS(WorkersHung, workers, traces)
DDL_FIELDS(WorkersSilent, lasted)
DDL_FIELDS(StoreUsed, addresses)
DDL_FIELDS(WorkerSeen, local_rank, doing, dumps_core, is_exiting)
DDL_FIELDS(SavesSeen, may_save, waiting)
DDL_FIELDS(Swept, remaining, certain, example, out_of_reach, dumps_core)
DDL_FIELDS(SystemFailed, what)
DDL_FIELDS(SignalCame, signal, asks, request, catcher, coordinated_round, job_stops)
DDL_FIELDS(SnapshotsHeld, generation)
DDL_FIELDS(ProgressSeen, progress)
DDL_FIELDS(NodeCheckFailed, why)
DDL_FIELDS(HardwareChecked, fault)
DDL_FIELDS(OwnsEndpoint, named)
DDL_FIELDS(PortOpened, port, candidate, host)
DDL_FIELDS(EndpointElsewhere, endpoint)
DDL_FIELDS(PortTaken, why, holder)
DDL_FIELDS(PortArrived, peer, address, own_address)
DDL_FIELDS(PortSaid, peer, message)
DDL_FIELDS(PortGone, peer, why)
DDL_FIELDS(LinkUp, own_address, host, port)
DDL_FIELDS(LinkSaid, message)
DDL_FIELDS(LinkDown, why)
DDL_FIELDS(LinkInterrupted, why)
DDL_FIELDS(CallUp, incarnation)
DDL_FIELDS(CallSaid, incarnation, message)
DDL_FIELDS(CallDown, incarnation, refused)
DDL_FIELDS(WonElection, term, address, last, until, after_outage, leases_over)
DDL_FIELDS(FollowLeader, term, leader)
DDL_FIELDS(MayLeadUntil, until)
DDL_FIELDS(LeadLost, why, lapsed)
DDL_FIELDS(Resized, nodes)
DDL_FIELDS(RestartRequested, why, by_worker_of)
DDL_FIELDS(SnapshotNeeds, takes_snapshots, world_size, nodes, cause, has_own_checkpoint)
DDL_FIELDS(HangVerdict, state, idle_for, ranks, have_exited, summary, outlook, places, digest, silent_for,
           section_limit, lacks_answers, has_steps, same_output_for)
DDL_FIELDS(JobExamined, generation, was_inspected, verdict)
DDL_FIELDS(RoundWritten, generation, written)

// ---- effects --------------------------------------------------------------------------------------------------------
DDL_FIELDS(StartWorkers, assignment, job_id, kept)
DDL_FIELDS(BreakRound, local_ranks, why)
DDL_FIELDS(OrderSteps, order)
DDL_FIELDS(SignalWorkers, local_ranks, signal, forwarded, ends_dumps)
DDL_FIELDS(PauseWorkers, paused)
DDL_FIELDS(LookAtWorker, local_rank)
DDL_FIELDS(EndingWorker, local_rank, pid, was_signalled)
DDL_FIELDS(LookForSaves, workers)
DDL_FIELDS(SweepFamilies, signal, at_once, ends_dumps, succeeded)
DDL_FIELDS(Say, severity, message)
DDL_FIELDS(Report, over, told_elsewhere)
DDL_FIELDS(Finish, exit_code)
DDL_FIELDS(ToPort, peer, message)
DDL_FIELDS(DropAtPort, peer)
DDL_FIELDS(ToLink, message)
DDL_FIELDS(Dial, leader)
DDL_FIELDS(Call, contact)
DDL_FIELDS(HangUp, incarnation)
DDL_FIELDS(SayTo, incarnation, message)
DDL_FIELDS(CommitRound, record)
DDL_FIELDS(StandDown, leaving, job_over)
DDL_FIELDS(LeaderGone, members)
DDL_FIELDS(ExamineJob, inspects)

}  // namespace ddl::core
