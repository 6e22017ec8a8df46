#include "state/engine/leavers.hpp"

#include <fcntl.h>
#include <sys/stat.h>

#include <filesystem>
#include <map>
#include <thread>
#include <tuple>

#include "base/concat.hpp"
#include "state/engine/part_transfer.hpp"
#include "state/engine/resume_codec.hpp"
#include "wire/spare_notes.hpp"
#include "wire/stored_parts.hpp"
#include "worker/agent_notes.hpp"

namespace ddl::state {
namespace {

constexpr std::chrono::milliseconds kLookAtFiles(250);
// A live writer touches one of its unfinished files twice a second, so a file that stays unchanged for the first of
// these times has no writer. Between two write jobs no unfinished file exists, for up to the second of these times.
constexpr std::chrono::milliseconds kWriterIsDeadAfter(5000);
constexpr std::chrono::milliseconds kLongestGapBetweenJobs(700);
constexpr std::chrono::milliseconds kLookAtNotes(10);
constexpr std::chrono::milliseconds kSpareTimeout(10000);
constexpr std::size_t kMaxSparesWithRecords = 32;

// Maps the name of each partially written file to its size and its modification time (seconds and nanoseconds).
using UnfinishedFiles = std::map<std::string, std::tuple<std::int64_t, std::int64_t, std::int64_t>>;

// Lists the training's partially written files. Each file is opened, since NFS answers a plain stat() from its cache.
UnfinishedFiles list_unfinished(const AgentParts& agent) {
    UnfinishedFiles found;
    // Errors are ignored here, because the resume has already warned if the directory cannot be read.
    std::error_code ignored;
    for (std::filesystem::directory_iterator entry(agent.directory(), ignored); entry != decltype(entry)();
         entry.increment(ignored)) {
        const std::string name = entry->path().filename();
        const std::optional<wire::SnapshotId> id = snapshot_of_unfinished_file(name);
        if (!id || id->key != agent.key()) {
            continue;
        }
        const os::Fd file(::open(entry->path().c_str(), O_RDONLY | O_NONBLOCK | O_CLOEXEC));
        if (struct stat facts{}; ::fstat(file.get(), &facts) == 0) {
            found[name] = {facts.st_size, facts.st_mtim.tv_sec, facts.st_mtim.tv_nsec};
        }
    }
    return found;
}

std::vector<wire::JobNote> notes_of_round(const ddlaunch::World& world, std::string_view prefix) {
    auto notes = worker::notes_with_prefix(prefix);
    std::erase_if(notes, [&world](const wire::JobNote& note) { return note.generation != world.generation; });
    return notes;
}

// Asks the job's spares, through a job note, to publish their addresses, and blocks until they have answered.
// `is_routine` means that no part is known to be missing. A round makes only one routine call, however many trainings
// it opens.
void call_spares(const ddlaunch::World& world, bool is_routine, const WaitLimit& limit) {
    if (is_routine && !notes_of_round(world, wire::kSpareCallKey).empty()) {
        return;
    }
    worker::put_note(world.generation, std::string(wire::kSpareCallKey),
                     wire::encode_fields(wire::SpareCall{world.master_addr, world.master_port}));
    for (const worker::Deadline deadline(std::min(kSpareTimeout, limit.timeout / 2));;) {
        const std::vector<wire::JobNote> counts = notes_of_round(world, wire::kSpareCountKey);
        const auto count = wire::decode_fields<wire::SpareCount>(counts.empty() ? "" : counts.front().text);
        if (count && notes_of_round(world, wire::kSpareContactPrefix).size() >= count->spares) {
            return;
        }
        if (deadline.passed()) {
            warn_of_snapshots(concat(
                {is_routine ? "spares may hold parts of a snapshot, but " : "parts of a snapshot are missing, and ",
                 count ? "a spare" : "the coordinator", " has not answered the call for them"}));
            return;
        }
        std::this_thread::sleep_for(kLookAtNotes);
        limit.check_round();
    }
}

}  // namespace

// The spares are called only once. A node that joins the job later finds the call among the job's notes, and answers
// then.
std::vector<ResumeOffer> SpareSearch::more_offers(SpareNeed need) {
    if (!deadline_) {
        deadline_.emplace(limit_.timeout / 2);
        call_spares(session_.world, need == SpareNeed::kFirstResume, limit_);
    }
    std::vector<ResumeOffer> offers = fetch_new_offers(*deadline_);
    if (!offers.empty() || need != SpareNeed::kAbsentNodes) {
        return offers;
    }
    if (!wait_for_absent_nodes_) {
        wait_for_absent_nodes_.emplace(std::min<std::chrono::milliseconds>(kWaitForAbsentNodes, deadline_->left()));
        tell_of_snapshots(LogLevel::kInfo, concat({"parts of a snapshot are missing; waiting up to ",
                                                   std::to_string(kWaitForAbsentNodes.count()),
                                                   " s for further nodes, which may have them"}));
    }
    while (offers.empty() && !wait_for_absent_nodes_->passed()) {
        std::this_thread::sleep_for(kLookAtNotes);
        limit_.check_round();
        offers = fetch_new_offers(*deadline_);
    }
    return offers;
}

// Fetches the offer of each spare that has answered the call and has not been asked yet. If a spare cannot be asked,
// its note is emptied, so that other trainings in this round do not wait for it again.
std::vector<ResumeOffer> SpareSearch::fetch_new_offers(const worker::Deadline& deadline) {
    std::vector<ResumeOffer> offers;
    for (const wire::JobNote& answer : notes_of_round(session_.world, wire::kSpareContactPrefix)) {
        if (answer.text.empty() || !asked_.insert(answer.key).second) {
            continue;
        }
        const std::optional<ResumeOffer> spare = decode_resume_offer(answer.text);
        const WaitLimit shortly{limit_.round, std::min(kSpareTimeout, deadline.left())};
        if (Result<ResumeOffer> offer = spare ? fetch_offer(session_, spare->contact, shortly) : fail(answer.text)) {
            offers.push_back(std::move(*offer));
        } else {
            const std::string node =
                answer.key.substr(0, answer.key.rfind('/')).erase(0, wire::kSpareContactPrefix.size());
            warn_of_snapshots(concat({"the spare ", node, " cannot give its parts: ", offer.error().message}));
            worker::put_note(session_.world.generation, answer.key, "");
        }
    }
    return offers;
}

std::vector<std::string> ask_spares_for_records(const SnapshotSession& session,
                                                const std::function<std::string()>& request, const WaitLimit& limit) {
    // Only half of the timeout is used, because the other ranks are waiting for this one with the full timeout.
    const worker::Deadline deadline(limit.timeout / 2);
    call_spares(session.world, true, limit);
    std::string text;
    std::vector<std::string> answers;
    for (const wire::JobNote& note : notes_of_round(session.world, wire::kSpareContactPrefix)) {
        const std::optional<ResumeOffer> spare = decode_resume_offer(note.text);
        if (spare && answers.size() < kMaxSparesWithRecords) {
            text = text.empty() ? request() : text;
            const WaitLimit shortly{limit.round, std::min(kSpareTimeout, deadline.left())};
            answers.push_back(fetch_records(session, spare->contact, text, shortly));
        }
    }
    return answers;
}

std::optional<wire::SnapshotId> snapshot_of_unfinished_file(std::string_view name) {
    return wire::is_unfinished_file(name) ? wire::snapshot_in_name(name) : std::nullopt;
}

void await_writes_of_leavers(const SnapshotSession& session, const WaitLimit& limit) {
    const worker::Deadline deadline(limit.timeout);
    UnfinishedFiles before = list_unfinished(session.agent);
    if (!before.empty()) {
        tell_of_snapshots(LogLevel::kInfo, "parts of the newest one are missing; waiting for the writes to " +
                                               session.agent.directory() + " that are under way");
    }
    auto changed_at = worker::Deadline::Clock::now();
    while (!deadline.passed() && worker::Deadline::Clock::now() - changed_at <
                                     (before.empty() ? kLongestGapBetweenJobs : kWriterIsDeadAfter)) {
        std::this_thread::sleep_for(kLookAtFiles);
        limit.check_round();
        if (UnfinishedFiles files = list_unfinished(session.agent); files != before) {
            before = std::move(files);
            changed_at = worker::Deadline::Clock::now();
        }
    }
}

}  // namespace ddl::state
