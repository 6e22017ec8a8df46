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
// A writer touches one of its unfinished files twice a second. Between two of its jobs there is none for a moment.
constexpr std::chrono::milliseconds kWriterIsDeadAfter(5000);
constexpr std::chrono::milliseconds kLongestGapBetweenJobs(700);
constexpr std::chrono::milliseconds kLookAtNotes(10);
constexpr std::chrono::milliseconds kSpareTimeout(10000);

// The size and the time of the last change, by name.
using UnfinishedFiles = std::map<std::string, std::tuple<std::int64_t, std::int64_t, std::int64_t>>;

// Each file is opened, since NFS answers a plain stat() from its cache.
UnfinishedFiles list_unfinished(const AgentParts& agent) {
    UnfinishedFiles found;
    std::error_code ignored;  // the resume has named a directory that it cannot read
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
    auto notes = worker::notes_with_prefix(prefix).value_or(std::vector<wire::JobNote>());
    std::erase_if(notes, [&world](const wire::JobNote& note) { return note.generation != world.generation; });
    return notes;
}

// Returns the spares' answers.
std::vector<wire::JobNote> call_spares(const ddlaunch::World& world, const WaitLimit& limit) {
    worker::put_note(world.generation, std::string(wire::kSpareCallKey),
                     wire::encode_fields(wire::SpareCall{world.master_addr, world.master_port}));
    if (notes_of_round(world, wire::kSpareCallKey).empty()) {  // the agent keeps no notes
        return {};
    }
    for (const worker::Deadline deadline(std::min(kSpareTimeout, limit.timeout));;) {
        const std::vector<wire::JobNote> counts = notes_of_round(world, wire::kSpareCountKey);
        const auto count = wire::decode_fields<wire::SpareCount>(counts.empty() ? "" : counts.front().text);
        std::vector<wire::JobNote> answers = notes_of_round(world, wire::kSpareContactPrefix);
        if (count && answers.size() >= count->spares) {
            return answers;
        }
        if (deadline.passed()) {
            warn_of_snapshots(
                concat({"parts of the newest one are missing, and ", count ? "a spare" : "the coordinator",
                        " has not answered the call for them; it may run a release before 0.5.0"}));
            return answers;
        }
        std::this_thread::sleep_for(kLookAtNotes);
        limit.check_round();
    }
}

}  // namespace

std::vector<ResumeOffer> ask_spares(const SnapshotSession& session, wire::LineageId lineage, const WaitLimit& limit) {
    const auto is_foreign = [lineage](const PartRange& range) {
        return range.snapshot.lineage != lineage;
    };
    const worker::Deadline deadline(limit.timeout / 2);  // the other ranks wait meanwhile
    std::vector<ResumeOffer> offers;
    for (const wire::JobNote& answer : call_spares(session.world, limit)) {
        const std::optional<ResumeOffer> spare = decode_resume_offer(answer.text);
        const WaitLimit shortly{limit.round, std::min(kSpareTimeout, deadline.left())};
        if (Result<ResumeOffer> offer = spare ? fetch_offer(session, spare->contact, shortly) : fail(answer.text)) {
            std::erase_if(offer->in_memory, is_foreign);
            std::erase_if(offer->on_disk, is_foreign);
            offers.push_back(std::move(*offer));
        } else if (!answer.text.empty()) {
            const std::string node =
                answer.key.substr(0, answer.key.rfind('/')).erase(0, wire::kSpareContactPrefix.size());
            warn_of_snapshots(concat({"the spare ", node, " cannot give its parts: ", offer.error().message}));
        }
    }
    return offers;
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
