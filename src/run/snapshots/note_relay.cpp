#include "run/snapshots/note_relay.hpp"

#include <algorithm>
#include <filesystem>
#include <iterator>
#include <system_error>
#include <utility>

#include "os/clock.hpp"
#include "os/wall_clock.hpp"
#include "wire/agent_facts.hpp"
#include "wire/checkpoint_mark.hpp"
#include "wire/fault_history.hpp"
#include "wire/free_restart.hpp"
#include "wire/release.hpp"
#include "wire/seed_notes.hpp"
#include "wire/size_note.hpp"
#include "wire/spare_notes.hpp"
#include "wire/worker_key.hpp"

namespace ddl::run {
namespace {

// The pause between two broadcasts of marks, per node of the job. It limits the traffic if a program saves in every
// step.
constexpr auto kMarkPausePerNode = std::chrono::milliseconds(1);

wire::JobNote note_of_agent_facts() {
    std::error_code ignored;
    const wire::AgentFacts facts{wire::own_release(), std::filesystem::current_path(ignored)};
    return {std::string(wire::kAgentFactsKey), wire::encode_fields(facts)};
}

std::int64_t note_time_ms() {
    return os::wall_now().time_since_epoch() / std::chrono::milliseconds(1);
}

}  // namespace

NoteRelay::NoteRelay(net::Loop& loop, std::string host, core::JobMemory& memory, Send send,
                     std::function<bool()> follows, Say say, NeedsChanged needs_changed, WorkerAsked worker_asked)
    : history_(std::move(host)),
      memory_(memory),
      send_(std::move(send)),
      follows_(std::move(follows)),
      say_(std::move(say)),
      needs_changed_(std::move(needs_changed)),
      worker_asked_(std::move(worker_asked)),
      mark_pause_(loop) {
}

std::string NoteRelay::on_request(std::string_view request) {
    using Action = wire::NoteRequest::Action;
    const auto decoded = wire::decode_fields<wire::NoteRequest>(request);
    if (!decoded) {
        return "";
    }
    switch (decoded->action) {
        case Action::kInform:
            say_(LogLevel::kInfo, with_remedy_at_end(decoded->note.text, decoded->remedy_bytes));
            return wire::encode_fields(wire::NoteAnswer{});
        case Action::kWarn:
            say_(LogLevel::kWarning, with_remedy_at_end(decoded->note.text, decoded->remedy_bytes));
            record(wire::EventKind::kWarning, decoded->note.text);
            return wire::encode_fields(wire::NoteAnswer{});
        case Action::kPut:
            if (decoded->note.key == wire::kFindingNoteKey) {
                report(wire::decode_fields<wire::FindingNote>(decoded->note.text).value_or(wire::FindingNote()));
                return wire::encode_fields(wire::NoteAnswer{});
            }
            put(decoded->note);
            if (decoded->note.key.starts_with(wire::kResumeNotePrefix)) {
                const auto resume = wire::decode_fields<wire::ResumeNote>(decoded->note.text);
                put(history_.note_of(resume.value_or(wire::ResumeNote()), note_time_ms()));
                if (resume && resume->check == wire::ResumeCheck::kDiffered) {
                    own_differences_.insert(resume->detail);
                }
            }
            return wire::encode_fields(wire::NoteAnswer{});
        case Action::kList:
            return wire::encode_fields(wire::NoteAnswer{list(decoded->note.key)});
    }
    return "";
}

// Some notes are this agent's own, and are not among those that the agents share.
std::vector<wire::JobNote> NoteRelay::list(std::string_view prefix) {
    if (prefix.starts_with(wire::kSeedRequestPrefix)) {
        return {{std::string(prefix), seeds_.deal(prefix, memory_)}};
    }
    if (const auto own = own_notes_.find(prefix); own != own_notes_.end()) {
        return {{own->first, own->second}};
    }
    if (prefix == wire::kAgentFactsKey) {
        return {note_of_agent_facts()};
    }
    if (prefix == wire::kWorkerKeyNote || prefix == wire::store_key_note(store_port_)) {
        return {{std::string(prefix), worker_key_}};
    }
    return memory_.notes().with_prefix(prefix);
}

void NoteRelay::set_worker_key(std::string key, std::uint16_t store_port) {
    worker_key_ = std::move(key);
    store_port_ = store_port;
}

void NoteRelay::put(const wire::JobNote& note) {
    const std::vector news{memory_.notes().put(note)};
    spread(news);
    act_on(news);
    if (memory_.notes().has_forgotten() && !std::exchange(has_warned_, true)) {
        say_(LogLevel::kWarning, {.what = "snapshots: this job has more trainings than it can remember, so a restart "
                                          "may repeat the earliest ones",
                                  .remedy = "divide them among several launches"});
    }
}

void NoteRelay::record(wire::EventKind kind, const std::string& warning) {
    if (const std::optional<wire::JobNote> note = history_.note_of(kind, warning, note_time_ms())) {
        put(*note);
    }
}

void NoteRelay::report(const wire::FindingNote& finding) {
    if (const std::optional<wire::JobNote> note = findings_.note_of(finding, os::now())) {
        put(*note);
    }
}

void NoteRelay::on_notes(core::Party from, std::string_view encoded) {
    std::vector<wire::JobNote> news;
    const wire::NoteAnswer received = wire::decode_fields<wire::NoteAnswer>(encoded).value_or(wire::NoteAnswer());
    for (const wire::JobNote& note : received.notes) {
        if (memory_.notes().merge(note)) {
            news.push_back(note);
        }
    }
    if (from != core::kRemoteCoordinator) {
        spread(news);
    }
    act_on(news);
}

void NoteRelay::on_round(const wire::Assignment& round) {
    history_.begin_round(round.generation.number(), round.round());
    findings_.begin_round(round.generation.number(), os::now());
    seeds_.begin_round(round.generation.number());
    const wire::JobAccount account =
        round.record ? round.record->account : wire::JobAccount{.failures = round.restart_count};
    const wire::FaultHistory history{static_cast<std::uint64_t>(account.total / std::chrono::seconds(1)),
                                     static_cast<std::uint64_t>(account.failures)};
    set_own_note(wire::kFaultHistoryKey, wire::encode_fields(history));
}

void NoteRelay::on_welcome() {
    if (memory_.launch() != 0) {
        tell_launch(core::kRemoteCoordinator);
    }
    tell(core::kRemoteCoordinator, memory_.notes().with_prefix(""));
}

void NoteRelay::on_node_ready(PeerId node) {
    if (!nodes_.insert(node).second) {
        return;
    }
    if (memory_.launch() != 0) {
        tell_launch({core::Party::Way::kPort, node});
    }
    tell({core::Party::Way::kPort, node}, memory_.notes().with_prefix(""));
}

void NoteRelay::on_node_gone(PeerId node) {
    nodes_.erase(node);
}

void NoteRelay::on_launch_replaced() {
    history_.forget_events();
    findings_.forget();
    tell_launch_to_nodes();
    update_needs();
}

void NoteRelay::tell_launch_to_nodes() {
    for (const PeerId node : nodes_) {
        tell_launch({core::Party::Way::kPort, node});
    }
}

std::vector<wire::ResumeNote> NoteRelay::resumes(std::uint64_t first_generation) const {
    std::vector<wire::ResumeNote> resumes;
    // Skip duplicates. One resume may be stored in two notes: as the latest resume, and as the latest that differed.
    std::set<std::pair<std::uint64_t, std::string>> seen;
    std::vector<wire::JobNote> notes = memory_.notes().with_prefix(wire::kResumeNotePrefix);
    std::ranges::sort(notes, {}, &wire::JobNote::time);
    for (const wire::JobNote& note : notes) {
        const auto resume = wire::decode_fields<wire::ResumeNote>(note.text);
        if (resume && note.generation >= first_generation && seen.emplace(note.generation, note.text).second) {
            resumes.push_back(*resume);
        }
    }
    return resumes;
}

std::vector<UserMessage> NoteRelay::unseen_differences() const {
    std::vector<UserMessage> verdicts;
    for (const wire::JobNote& note : memory_.notes().with_prefix(wire::kResumeNotePrefix)) {
        const auto resume = wire::decode_fields<wire::ResumeNote>(note.text);
        if (resume && resume->check == wire::ResumeCheck::kDiffered && !own_differences_.contains(resume->detail)) {
            verdicts.push_back(with_remedy_at_end(resume->detail, resume->remedy_bytes));
        }
    }
    return verdicts;
}

void NoteRelay::act_on(const std::vector<wire::JobNote>& news) {
    for (const wire::JobNote& note : news) {
        history_.on_note(note, note_time_ms());
        if (const std::optional<wire::Finding> finding = findings_.on_note(note, os::now()); finding && found_) {
            found_(*finding);
        }
        if (note.key == wire::kSpareCallKey || note.key.starts_with(wire::kFreeRestartPrefix)) {
            worker_asked_(note);
        }
    }
    if (std::ranges::any_of(news, [](const auto& note) { return note.key.starts_with(wire::kSizeNotePrefix); })) {
        update_needs();
    }
}

void NoteRelay::update_needs() {
    const std::optional<std::uint64_t> held_before = std::exchange(holding_round_, memory_.notes().holding_round());
    if (core::SnapshotNeeds needs = memory_.notes().snapshot_needs();
        needs != needs_ || holding_round_ != held_before) {
        needs_ = std::move(needs);
        needs_changed_(needs_);
    }
}

void NoteRelay::spread(const std::vector<wire::JobNote>& news) {
    if (follows_()) {
        tell(core::kRemoteCoordinator, news);
        tell_nodes(news);  // A coordinator that is just handing over still has its nodes.
        return;
    }
    std::vector<wire::JobNote> others;
    for (const wire::JobNote& note : news) {
        if (wire::is_key_of_mark(note.key)) {
            unsent_marks_.insert(note.key);
        } else {
            others.push_back(note);
        }
    }
    tell_nodes(others);
    spread_marks();
}

void NoteRelay::spread_marks() {
    if (unsent_marks_.empty() || std::exchange(is_pausing_, true)) {
        return;
    }
    std::vector<wire::JobNote> marks;
    for (const std::string& key : std::exchange(unsent_marks_, {})) {
        std::ranges::move(memory_.notes().with_prefix(key), std::back_inserter(marks));
    }
    tell_nodes(marks);
    mark_pause_.start(kMarkPausePerNode * std::ssize(nodes_), [this] {
        is_pausing_ = false;
        spread_marks();
    });
}

void NoteRelay::tell_nodes(const std::vector<wire::JobNote>& notes) {
    for (const PeerId node : nodes_) {
        tell({core::Party::Way::kPort, node}, notes);
    }
}

void NoteRelay::tell_launch(core::Party to) {
    send_(to, {control::Notes{wire::encode_fields(wire::NoteAnswer{}), memory_.launch()}});
}

void NoteRelay::tell(core::Party to, const std::vector<wire::JobNote>& notes) {
    constexpr std::ptrdiff_t kNotesPerMessage = 256;  // This keeps a message within 1 MiB.
    for (auto next = notes.begin(); next != notes.end();) {
        const auto first = std::exchange(next, std::ranges::next(next, kNotesPerMessage, notes.end()));
        send_(to, {control::Notes{wire::encode_fields(wire::NoteAnswer{{first, next}}), memory_.launch()}});
    }
}

}  // namespace ddl::run
