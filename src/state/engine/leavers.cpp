#include "state/engine/leavers.hpp"

#include <fcntl.h>
#include <sys/stat.h>

#include <filesystem>
#include <map>
#include <thread>
#include <tuple>

namespace ddl::state {
namespace {

constexpr std::chrono::milliseconds kLookAtFiles(250);
// A writer touches one of its unfinished files twice a second. Between two of its jobs there is none for a moment.
constexpr std::chrono::milliseconds kWriterIsDeadAfter(5000);
constexpr std::chrono::milliseconds kLongestGapBetweenJobs(700);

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

}  // namespace

std::optional<wire::SnapshotId> snapshot_of_unfinished_file(std::string_view name) {
    return name.find(".partial") == std::string_view::npos ? std::nullopt : wire::snapshot_in_name(name);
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
