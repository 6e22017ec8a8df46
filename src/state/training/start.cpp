#include "state/training/start.hpp"

#include <algorithm>
#include <utility>

#include "base/concat.hpp"
#include "ddlaunch/report.hpp"
#include "state/format/checksum.hpp"
#include "state/peers/agreement.hpp"
#include "state/peers/exchange.hpp"
#include "state/training/directory.hpp"
#include "worker/agent_notes.hpp"

namespace ddl::state {

DDL_FIELDS(TrainingDecision, key, launch, series, first_directory, is_finished, resume_flag, error)

namespace {

constexpr int kOwnerNodes = 2;  // so that the training still has an owner while one node is being replaced
constexpr char kRecordInStore[] = "ddlaunch/training-record";
constexpr std::size_t kMaxCheckLineBytes = 800;
constexpr char kProtocolInStore[] = "ddlaunch/snapshot-protocol2";  // set by rank 0, unless it has release 0.3.0

// The older rank is left waiting, so it changes nothing before its launcher stops it.
[[noreturn]] void refuse_other_library(std::size_t rank) {
    const std::string error = concat({"snapshots: rank ", std::to_string(rank),
                                      " has another release of ddlaunch's library: install the same one on all nodes"});
    ddlaunch::do_not_retry(error);
    throw ddlaunch::CheckpointError(error);
}

std::optional<AgentParts::Answer> open_series(SnapshotSession& session, const TrainingDecision& decision) {
    const std::string& named = decision.first_directory.empty() ? session.agent.directory() : decision.first_directory;
    session.use_training(named, decision.key);
    return session.agent.open_series(decision.series);
}

}  // namespace

TrainingStart::TrainingStart(SnapshotSession& session, const ProgramFacts& program,
                             const std::optional<ddlaunch::Store>& store, const WaitLimit& limit)
    : session_(session) {
    agree(program, store, limit);
    if (!decision_.error.empty()) {
        throw ddlaunch::CheckpointError("snapshots: " + decision_.error);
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

// Each rank sends a nonce, and rank 0 echoes it, so that stale answers in the store are ignored.
void TrainingStart::agree(const ProgramFacts& program, const std::optional<ddlaunch::Store>& store,
                          const WaitLimit& limit) {
    const std::string offer = wire::encode_words({random_word()});
    const auto decide = [this, &program](std::vector<std::string> offers) {
        for (std::size_t rank = 1; rank < offers.size(); ++rank) {
            if (offers[rank].size() != offers.front().size()) {
                refuse_other_library(rank);
            }
        }
        lead_.emplace(session_.world.generation, session_.agent.directory(), session_.options.identity, program);
        TrainingDecision decision = lead_->decide();
        decision.resume_flag = resume_flag_of_launch();
        if (!decision.error.empty()) {
            ddlaunch::do_not_retry("snapshots: " + decision.error);
        } else if (!decision.is_finished) {
            // An agent keeps the first directory that it is given, and the ranks of this node may name different ones.
            // It must keep rank 0's, which gets the record and the owner file.
            static_cast<void>(open_series(session_, decision));
        }
        const std::string encoded = wire::encode_fields(decision);
        for (std::string& answer : offers) {
            answer += encoded;
        }
        return offers;
    };
    const auto is_answer = [&offer](const std::string& answer) {
        return answer.starts_with(offer);
    };
    std::optional<ddlaunch::Store> handle = store;
    if (handle && session_.world.rank == 0) {
        handle->set(kProtocolInStore, "-", limit.timeout);
    }
    const auto check_protocol = [&handle, &limit] {
        if (!handle->check({kProtocolInStore}, limit.timeout)) {
            refuse_other_library(0);
        }
    };
    const std::string answer =
        LoadAgreement(session_.world, store, limit, "resume").agree(offer, decide, is_answer, check_protocol);
    decision_ = wire::decode_fields<TrainingDecision>(std::string_view(answer).substr(offer.size()))
                    .value_or(TrainingDecision{.error = "rank 0 uses another release of ddlaunch's library"});
}

// The agent knows where this node has kept the training in earlier rounds.
void TrainingStart::join_series() {
    const std::optional<AgentParts::Answer> answer = open_series(session_, decision_);
    if (!answer) {
        return;
    }
    if (answer->value == wire::kSeriesIsTakenOver) {
        const std::string error = "snapshots: another job has taken over the training in " + answer->text;
        ddlaunch::do_not_retry(error);
        throw ddlaunch::CheckpointError(error);
    }
    session_.use_training(answer->text, decision_.key);
    OwnerClaim claim = lead_ ? lead_->take_claim() : OwnerClaim();
    const bool is_owner = answer->value == wire::kSeriesIsOwned;
    if (claim.name.empty() && !is_owner && is_first_on_node(session_.world) && session_.world.node < kOwnerNodes) {
        claim = add_owner(session_.agent.directory(), decision_.key, decision_.launch);
    }
    if (!claim.name.empty()) {
        session_.agent.ask(wire::PartAction::kOwn, claim.name, claim.lock.get());
    }
}

void TrainingStart::restrict(ResumeRules& rules) const {
    if (lead_) {
        rules.exact_step = lead_->step_to_go_back_to();
        rules.abandoned_run = lead_->record().history.abandoned_run;
        rules.went_back_run = lead_->record().history.went_back_run;
        rules.went_back_to = lead_->record().history.went_back_to;
        rules.has_ended = lead_->record().history.has_ended && !rules.exact_step;
    }
}

// Rank 0 writes first, so that in a shared directory no other node has to.
void TrainingStart::commit(const ResumeTask& task, std::optional<ddlaunch::Store> store) {
    const ddlaunch::World& world = session_.world;
    const std::string& directory = session_.agent.directory();
    resume_ = {.directory = directory, .step = task.chosen.step};
    std::string text;
    if (lead_) {
        lead_->on_resumed(task.chosen, task.next.run);
        text = encode_training_record(lead_->record());
    }
    if (lead_ && task.chosen) {
        std::uint64_t earlier = task.on_disk.step < task.chosen.step ? task.on_disk.step : 0;
        earlier = earlier == 0 && !task.older.empty() ? task.older.front().step : earlier;
        resume_.resumes = lead_->record().history.resumes;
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
    const auto present =
        read_training_record(concat({directory, "/", wire::training_name(decision_.key), wire::kRecordSuffix}));
    if (!present || present->history.launch != decision_.launch) {
        if (text = store->get(kRecordInStore); checksum_of(text) == checksum) {
            static_cast<void>(write_training_record(directory, decision_.key, text));  // the agent warns of a bad disk
        }
    }
}

void TrainingStart::report_check(wire::ResumeCheck check, const std::string& line) {
    const bool has_differed = check == wire::ResumeCheck::kDiffered;
    resume_.check = check;
    resume_.detail = line.substr(0, kMaxCheckLineBytes);
    tell_of_snapshots(has_differed ? LogLevel::kWarning : LogLevel::kInfo, line);
    put_resume_note("latest");
    if (has_differed) {
        put_resume_note("differed");
    }
}

void TrainingStart::put_resume_note(const char* kind) const {
    worker::put_note(session_.world.generation,
                     concat({wire::kResumeNotePrefix, std::to_string(decision_.series), "/", kind}),
                     wire::encode_fields(resume_));
}

}  // namespace ddl::state
