#include "state/training/start.hpp"

#include <fcntl.h>
#include <unistd.h>

#include <algorithm>
#include <exception>
#include <utility>

#include "base/concat.hpp"
#include "ddlaunch/report.hpp"
#include "state/engine/first_steps.hpp"
#include "state/engine/free_restart.hpp"
#include "state/engine/leavers.hpp"
#include "state/engine/refusal.hpp"
#include "state/format/checksum.hpp"
#include "state/peers/agreement.hpp"
#include "state/peers/exchange.hpp"
#include "state/training/directory.hpp"
#include "state/training/record_offer.hpp"
#include "wire/spare_notes.hpp"
#include "worker/agent_notes.hpp"

namespace ddl::state {

DDL_FIELDS(TrainingDecision, key, launch, series, first_directory, is_finished, needed_seed, needs_records, listing,
           resume_flag, error, owner_file)

namespace {

// This many nodes keep an owner file, so that the training still has an owner while one node is being replaced.
constexpr int kOwnerNodes = 2;
// Only this many nodes send their records to rank 0. In a large job, further copies would only cost time.
constexpr int kOfferingNodes = 32;
constexpr char kRecordInStore[] = "ddlaunch/training-record";
constexpr std::size_t kMaxCheckLineBytes = 800;

const std::string& directory_of(const TrainingDecision& decision, const SnapshotSession& session) {
    return decision.first_directory.empty() ? session.agent.directory() : decision.first_directory;
}

std::size_t count_answered_spares(const ddlaunch::World& world) {
    const std::vector<wire::JobNote> notes = worker::notes_with_prefix(wire::kSpareContactPrefix);
    return static_cast<std::size_t>(std::ranges::count(notes, world.generation, &wire::JobNote::generation));
}

void add_records_of_spares(std::vector<StoredTraining>& trainings, const SnapshotSession& session,
                           const std::string& directory, const WaitLimit& limit) {
    const auto answers = ask_spares_for_records(session, std::bind_front(request_for_records, directory), limit);
    for (const std::string& answer : answers) {
        add_offered_records(trainings, answer);
    }
}

// Under run_elastic the process outlives a restart, so its script cannot begin again with another seed.
TrainingLead::Call call_of(const SnapshotSession& session, const ProgramFacts& program, const WaitLimit& limit,
                           std::vector<std::string> other_hosts, std::optional<LaunchedFiles>& launched) {
    const ddlaunch::World& world = session.world;
    ChoiceRequest request = describe_call(program, {.identity = session.options.identity,
                                                    .directory = session.agent.directory(),
                                                    .world_size = world.world_size,
                                                    .other_hosts = std::move(other_hosts),
                                                    .has_outlived_round = world.state_source == 0});
    // A file that an argument merely names may be another rank's output, so a change of it must not end the job.
    std::vector<SourceFile>& files = request.description.files;
    std::vector<SourceFile> read_files = session.options.identity.empty() ? files : files_of_program(program);
    std::set<std::string> read_paths;
    for (const SourceFile& file : program.files) {
        read_paths.insert(path_in_record(file.path));
    }
    std::erase_if(read_files, [&read_paths](const SourceFile& file) { return !read_paths.contains(file.path); });
    launched.emplace(world, with_digests, std::move(read_files), program.outputs);
    for (SourceFile& file : files) {
        file = launched->as_run(file);
    }
    request.with_digests = [&launched](SourceFile file) {
        return launched->as_run(with_digests(std::move(file)));
    };
    request.takes_edits = launched->takes_edits();
    request.may_restart_for_seed = program.seed.value != 0 && !limit.round && !was_seed_requested();
    return {std::move(request), world.generation, program.legacy_identities};
}

AgentParts::Answer open_series(SnapshotSession& session, const TrainingDecision& decision) {
    session.use_training(directory_of(decision, session), decision.key);
    return session.agent.open_series(decision.series);
}

}  // namespace

TrainingStart::TrainingStart(SnapshotSession& session, const ProgramFacts& program,
                             const std::optional<ddlaunch::Store>& store, const WaitLimit& limit)
    : session_(session), storage_(session.agent.socket(), session.world.generation), seed_(program.seed) {
    do {
        agree(program, store, limit);
        if (decision_.needs_records) {
            agree(program, store, limit);
        }
        if (decision_.needed_seed != 0) {
            restart_once("seed", "to give the script the random seed of its training");
        }
    } while (decision_.needed_seed != 0);
    if (!decision_.error.empty()) {
        throw_refusal("snapshots: " + decision_.error);
    }
    const std::string own_flag = resume_flag_of_launch();
    if (own_flag != "auto" && own_flag != decision_.resume_flag && is_first_on_node(session_.world)) {
        tell_of_snapshots(LogLevel::kWarning, concat({"--resume=", own_flag,
                                                      " has no effect: the node of rank 0 decides, and has --resume=",
                                                      decision_.resume_flag, "; pass it on all nodes"}));
    }
    if (!decision_.is_finished) {
        join_series();
    }
}

TrainingStart::~TrainingStart() {
    try {
        if (lead_ && std::uncaught_exceptions() == 0) {
            report_new_outputs();
            lead_->tracker().on_close();
            lead_->save();
        }
    } catch (const std::exception&) {  // NOLINT(bugprone-empty-catch): the agent is gone, and a destructor is calling
    }
}

// Runs one exchange in which all ranks send an offer to rank 0 and receive its decision. Each offer has a nonce that
// rank 0 echoes, so that stale answers in the store are ignored. The other nodes first offer the names of their hosts,
// and in a second exchange their records.
void TrainingStart::agree(const ProgramFacts& program, const std::optional<ddlaunch::Store>& store,
                          const WaitLimit& limit) {
    const bool has_records = decision_.needs_records;
    const std::string nonce = wire::encode_words({random_word()});
    std::string offer = nonce;
    if (const ddlaunch::World& world = session_.world; world.rank != 0 && is_first_on_node(world)) {
        if (!has_records) {
            offer += name_of_host();
        } else if (world.node < kOfferingNodes) {
            offer += records_to_offer(directory_of(decision_, session_), decision_.listing);
        }
    }
    const auto decide = [this, has_records, &program, &limit](std::vector<std::string> offers) {
        const bool has_other_nodes = session_.world.local_world_size < session_.world.world_size;
        std::vector<StoredTraining> offered;
        std::vector<std::string> hosts;
        for (std::size_t rank = 0; rank < offers.size(); ++rank) {
            if (offers[rank].size() < wire::kWordBytes) {
                throw_damaged_offer(rank);
            }
            if (const std::string_view text = std::string_view(offers[rank]).substr(wire::kWordBytes); has_records) {
                add_offered_records(offered, text);
            } else if (!text.empty()) {
                hosts.emplace_back(text);
            }
        }
        if (!has_records) {
            lead_.emplace(storage_, call_of(session_, with_native_facts(program), limit, std::move(hosts), launched_));
        } else {
            add_records_of_spares(offered, session_, directory_of(decision_, session_), limit);
            late_records_ = lead_->tracker().is_restart() ? offered : std::vector<StoredTraining>();
            asked_spares_ = count_answered_spares(session_.world);
        }
        TrainingDecision decision = lead_->decide(has_records ? std::optional(offered) : std::nullopt);
        decision.resume_flag = resume_flag_of_launch();
        if (!decision.error.empty()) {
            ddlaunch::do_not_retry("snapshots: " + decision.error);
        } else if (decision.needed_seed != 0) {
            request_seed(session_.world.generation, seed_, decision.needed_seed);
        } else if (decision.needs_records) {
            decision.listing = has_other_nodes ? listing_of(directory_of(decision, session_)) : 0;
        } else if (!decision.is_finished) {
            // Tell the agent rank 0's directory before the other ranks learn the decision. The agent keeps the first
            // directory that it is given, and other ranks of this node may name different ones. It must keep that of
            // rank 0, because the record and the owner file are written there.
            open_series(session_, decision);
            if (lead_->tracker().is_restart() && has_other_nodes) {
                decision.owner_file = find_owner_file(session_.agent.directory(), decision.key, decision.launch);
            }
        }
        const std::string encoded = wire::encode_fields(decision);
        for (std::string& answer : offers) {
            answer.replace(wire::kWordBytes, std::string::npos, encoded);
        }
        return offers;
    };
    const auto is_answer = [&nonce](const std::string& answer) {
        return answer.starts_with(nonce);
    };
    const std::string answer = LoadAgreement(session_.world, store, limit, "resume").agree(offer, decide, is_answer);
    decision_ = wire::decode_fields<TrainingDecision>(std::string_view(answer).substr(nonce.size()))
                    .value_or(TrainingDecision{.error = "rank 0's decision in the store is damaged"});
}

// Registers the chosen training with this node's agent, which answers with the directory that the node used for the
// training in earlier rounds. The first nodes also hand an owner file to their agent.
void TrainingStart::join_series() {
    const AgentParts::Answer answer = open_series(session_, decision_);
    if (answer.value == wire::kSeriesIsTakenOver) {
        const std::string error = "snapshots: another job has taken over the training in " + answer.text;
        ddlaunch::do_not_retry(error);
        throw_refusal(error);
    }
    session_.use_training(answer.text, decision_.key);
    if (!lead_ && is_first_on_node(session_.world) && !decision_.owner_file.empty()) {
        // Opening the directory makes an NFS client forget the names that it remembers as missing.
        const os::Fd directory(::open(answer.text.c_str(), O_RDONLY | O_DIRECTORY | O_CLOEXEC));
        session_.shares_directory = ::faccessat(directory.get(), decision_.owner_file.c_str(), F_OK, 0) == 0;
    }
    OwnerClaim claim = lead_ ? lead_->take_claim() : OwnerClaim();
    const bool is_owner = answer.value == wire::kSeriesIsOwned;
    if (claim.name.empty() && !is_owner && is_first_on_node(session_.world) && session_.world.node < kOwnerNodes) {
        claim = add_owner(session_.agent.directory(), decision_.key, decision_.launch);
    }
    if (!claim.name.empty()) {
        session_.agent.ask(wire::PartAction::kOwn, claim.name, claim.lock.get());
    }
}

void TrainingStart::commit(const ResumeTask& task, std::optional<ddlaunch::Store> store) {
    const ddlaunch::World& world = session_.world;
    const std::string& directory = session_.agent.directory();
    resume_ = {.directory = directory, .step = task.chosen.step};
    std::string text;
    if (lead_) {
        resumed_at_ = worker::Deadline::Clock::now();
        lead_->tracker().on_resumed(task);
        lead_->save();
        text = encode_training_record(lead_->tracker().record());
    }
    if (lead_ && task.chosen) {
        std::uint64_t earlier = task.on_disk.step < task.chosen.step ? task.on_disk.step : 0;
        earlier = earlier == 0 && !task.older.empty() ? task.older.front().step : earlier;
        resume_.resumes = lead_->tracker().record().history.resumes;
        resume_.earlier_choice = earlier > 0 && earlier < task.chosen.step ? std::to_string(earlier) : "never";
        put_resume_note("latest");
    }
    if (!store || world.local_world_size == world.world_size) {
        return;
    }
    if (lead_) {
        store->set(kRecordInStore, text);
    }
    Exchange exchange(prefixed(store, task.next, "record"), world.rank, world.world_size);
    const std::uint64_t checksum = exchange.greatest({lead_ ? checksum_of(text) : 0}).front();
    if (lead_ || !is_first_on_node(world)) {
        return;
    }
    text = store->get(kRecordInStore);
    if (auto record = decode_training_record(text); record && checksum_of(text) == checksum) {
        const bool has_own_disk = !decision_.owner_file.empty() && !session_.shares_directory;
        RecordCopy& copy = record_copy_.emplace(storage_, directory, std::move(*record), has_own_disk);
        session_.on_commit = [&copy] {
            copy.on_commit();
        };
    }
}

void TrainingStart::on_groups(std::uint64_t groups) {
    if (!lead_ || lead_->tracker().on_groups(groups)) {
        return;
    }
    const std::string difference = difference_text(kOptimizer);
    if (lead_->tracker().is_restart() && !lead_->tracker().note().is_inherited) {
        lead_->set_withdrawn(true);
        restart_once("other-groups/" + std::to_string(decision_.series), difference + ", so it begins again");
    }
    const UserMessage message{
        .what = concat({session_.agent.directory(), " has an unfinished training, but ", difference}),
        .remedy =
            "pass --resume=STEP to continue it from a step of `ddlaunch snapshots list`, a new --name to start a "
            "second training beside it, or --resume=never to start anew"};
    ddlaunch::do_not_retry("snapshots: " + message.line());
    throw_refusal("snapshots: " + message.line());
}

void TrainingStart::report_outputs() {
    const std::set<std::string> outputs = outputs_of_process();
    launched_->on_outputs(outputs);
    for (const std::string& path : outputs) {
        lead_->tracker().on_output(path_in_record(path));
    }
}

void TrainingStart::report_new_outputs() {
    if (const std::size_t count = lead_ ? count_written_files() : 0; std::exchange(written_files_, count) != count) {
        report_outputs();
    }
}

void TrainingStart::on_snapshot_begun(std::uint64_t step) {
    if (!lead_) {
        return;
    }
    review_late_nodes(step);
    // A program may open a file such as its log only after the resume.
    if (!std::exchange(has_begun_snapshot_, true)) {
        report_outputs();
    }
    report_new_outputs();
    const auto minutes = (worker::Deadline::Clock::now() - resumed_at_) / std::chrono::minutes(1);
    lead_->tracker().on_minutes(static_cast<std::uint64_t>(minutes));
    lead_->retry_record();
    lead_->tracker().on_snapshot();
    lead_->save();
}

// A spare that joins after the choice finds this round's call for spares among the job's notes, and answers it.
void TrainingStart::review_late_nodes(std::uint64_t step) {
    constexpr std::chrono::seconds kTimeForSpares(20);
    if (const std::size_t spares = asked_spares_ ? count_answered_spares(session_.world) : 0;
        spares > asked_spares_.value_or(0)) {
        asked_spares_ = spares;
        add_records_of_spares(late_records_, session_, session_.agent.directory(), {{}, kTimeForSpares});
    }
    if (late_records_.empty()) {
        return;
    }
    const TrainingChoice review = lead_->review(std::exchange(late_records_, {}), step);
    if (review.kind == TrainingChoice::Kind::kContinue) {
        lead_->set_withdrawn(true);
        restart_once("late-node", "a node has joined with another state of the training");
        lead_->set_withdrawn(false);
        tell_of_snapshots(LogLevel::kWarning,
                          "going on, although a node has joined with another state of the training");
    } else if (review.kind == TrainingChoice::Kind::kRefused) {
        const std::string line = "on a node that has joined late, " + review.lines.front().message.line();
        if (step <= FirstSteps::kMaxSteps && is_in_first_steps()) {
            ddlaunch::do_not_retry("snapshots: " + line);
            throw_refusal("snapshots: " + line);
        }
        tell_of_snapshots(LogLevel::kWarning, "going on with a new training, although " + line);
    }
}

void TrainingStart::on_finish() {
    report_new_outputs();
    if (lead_) {
        lead_->tracker().on_finish();
        lead_->save();
    }
    if (record_copy_) {
        record_copy_->on_finish();
    }
}

void TrainingStart::report_check(wire::ResumeCheck check, LogLevel level, const UserMessage& verdict) {
    const std::string line = verdict.line();
    resume_.remedy_bytes = line.size() <= kMaxCheckLineBytes ? verdict.remedy.size() : 0;
    resume_.check = check;
    resume_.detail = line.substr(0, kMaxCheckLineBytes);
    tell_of_snapshots(level, verdict);
    put_resume_note("latest");
    if (check == wire::ResumeCheck::kDiffered) {
        put_resume_note("differed");
    }
}

void TrainingStart::put_resume_note(const char* kind) const {
    worker::put_note(session_.world.generation,
                     concat({wire::kResumeNotePrefix, std::to_string(decision_.series), "/", kind}),
                     wire::encode_fields(resume_));
}

}  // namespace ddl::state
