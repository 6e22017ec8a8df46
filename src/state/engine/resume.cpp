#include "state/engine/resume.hpp"

#include <poll.h>
#include <unistd.h>

#include <algorithm>
#include <cerrno>
#include <filesystem>
#include <map>
#include <system_error>

#include "base/concat.hpp"
#include "base/text.hpp"
#include "ddlaunch/report.hpp"
#include "state/engine/check_notes.hpp"
#include "state/engine/leavers.hpp"
#include "state/engine/part_transfer.hpp"
#include "state/engine/resume_codec.hpp"
#include "state/engine/resumed_parts.hpp"
#include "state/engine/staging.hpp"
#include "state/peers/agreement.hpp"
#include "state/peers/exchange.hpp"
#include "wire/stored_parts.hpp"
#include "worker/agent_link.hpp"

namespace ddl::state {
namespace {

using wire::PartAction;

using FailedLoads = std::map<wire::SnapshotId, std::uint64_t>;

// Adds what the snapshot directory contains to `offer`, and the recorded numbers of failed loads to `failed`. A
// directory that exists but cannot be read sets `offer.disk_error`, so that it is not mistaken for an empty one.
void list_disk(const AgentParts& agent, ResumeOffer& offer, FailedLoads& failed) {
    wire::StoredParts parts;
    std::set<wire::TrainingKey> other_keys;
    // The keys of the trainings that have a record file here. choose_training() has already dealt with those.
    std::set<wire::TrainingKey> recorded_keys;
    std::set<wire::SnapshotId> unfinished;
    std::error_code error;
    for (std::filesystem::directory_iterator file(agent.directory(), error); file != decltype(file)();
         file.increment(error)) {
        const std::string name = file->path().filename();
        const auto part = wire::parse_part_name(name);
        if (const std::uint64_t count = part ? 0 : wire::failed_loads_in_name(name)) {
            std::uint64_t& most = failed[wire::snapshot_in_name(name).value_or(wire::SnapshotId())];
            most = std::max(most, count);
        } else if (const auto id = snapshot_of_unfinished_file(name)) {
            unfinished.insert(*id);
            parts.add(name);
        } else if (part && part->snapshot.key == agent.key()) {
            parts.add(name);
        } else if (part) {
            other_keys.insert(part->snapshot.key);
        } else if (const auto marked = wire::snapshot_in_name(name);
                   marked && name == wire::preserved_mark_name(*marked)) {
            offer.preserved.push_back(*marked);
        } else if (const auto key = wire::training_in_name(name); key && !name.ends_with(".json")) {
            recorded_keys.insert(*key);
        }
    }
    offer.sees_other_key = !std::ranges::includes(recorded_keys, other_keys);
    offer.on_disk = ranges_of(parts.finished());
    offer.unfinished.assign(unfinished.begin(), unfinished.end());
    if (error && error != std::errc::no_such_file_or_directory) {
        offer.disk_error = concat({"cannot read ", agent.directory(), ": ", error.message()});
    }
}

FailedLoads list_node(SnapshotSession& session, ResumeOffer& offer, const WaitLimit& limit) {
    offer.location = own_location();
    offer.mark = session.marks.get_mark(limit);
    std::set<wire::PartName> parts;
    const std::string list = session.agent.ask(PartAction::kList).text;
    for (const std::string_view line : split(list, '\n')) {
        if (const auto part = wire::parse_part_name(line)) {
            parts.insert(*part);
            session.pool.note_held(*part);
        } else if (const auto snapshot = wire::snapshot_in_name(line)) {
            offer.rejected.push_back(*snapshot);
        }
    }
    offer.in_memory = ranges_of(parts);
    const std::optional<wire::SnapshotId> preserved = session.agent.preserve({});
    offer.preserved = {preserved.value_or(wire::SnapshotId())};
    offer.can_preserve = preserved && (::access(session.agent.directory().c_str(), W_OK) == 0 || errno == ENOENT);
    FailedLoads failed;
    offer.shares_listing = session.shares_directory && offer.mark.training != 0;
    if (!offer.shares_listing) {
        list_disk(session.agent, offer, failed);
    }
    if (!offer.disk_error.empty()) {
        warn_once_per_process("snapshots: " + offer.disk_error);
    }
    for (const auto& [snapshot, count] : failed) {
        if (count >= wire::kMaxFailedLoads) {
            offer.rejected.push_back(snapshot);
        }
    }
    return failed;
}

// Returns how often loading the chosen snapshot has failed, without listing the directory. It only has to look for the
// marker file of one failure, because a snapshot that has failed twice is never chosen.
std::uint64_t failed_loads_of(const wire::SnapshotId& chosen, const AgentParts& agent) {
    static_assert(wire::kMaxFailedLoads == 2);
    return ::access(concat({agent.directory(), "/", wire::failed_loads_name(chosen, 1)}).c_str(), F_OK) == 0 ? 1 : 0;
}

constexpr TaskCodec<ResumeOffer, ResumeTask> kResumeCodec{encode_resume_offer, decode_resume_offer, encode_resume_task,
                                                          decode_resume_task};

// Fetches the parts that the task assigns to this rank, and hands them to the agent. If a copy is unusable, the
// function records the copy and the reason in `offer`, and returns false.
bool fetch_parts(SnapshotSession& session, Resumed& resumed, ResumeOffer& offer, const WaitLimit& limit) {
    for (const ResumeTask::Fetch& fetch : resumed.task.fetches) {
        const wire::PartName& name = fetch.source.part;
        Result<Image> image = fetch_part(session, fetch, limit);
        if (!image) {
            offer.unusable.push_back(fetch.source);
            offer.damage = image.error().message;
            return false;
        }
        session.agent.hold(name, image->fd());
        session.pool.note_held(name);
        resumed.is_from_memory = resumed.is_from_memory && !fetch.source.is_on_disk;
        (name.index == name.snapshot.replicated_index() ? resumed.replicated : resumed.own) = std::move(*image);
    }
    return true;
}

Result<void> verify_copy(SnapshotSession& session, const ResumeRules& rules, const PartSource& source,
                         const WaitLimit& limit) {
    if (source.rank < kFirstSpare) {
        return verify_local_copy(session.agent, source);
    }
    const Result<Image> image =
        fetch_part(session, {source, rules.spares.at(source.rank - kFirstSpare).contact}, limit);
    return image ? Result<void>() : unexpected(image.error());
}

// Verifies the copies that the task lists under `checks`. If a copy is unusable, the function records the copy and the
// reason in `offer`, and returns false.
bool check_parts(SnapshotSession& session, const ResumeRules& rules, Resumed& resumed, ResumeOffer& offer,
                 const WaitLimit& limit) {
    for (const PartSource& source : resumed.task.checks) {
        limit.check_round();
        if (const Result<void> intact = verify_copy(session, rules, source, limit); !intact) {
            offer.unusable.push_back(source);
            offer.damage = intact.error().message;
            return false;
        }
        resumed.is_from_memory = resumed.is_from_memory && !source.is_on_disk;
    }
    return true;
}

// Asks the coordinator for the world size that the snapshot needs. The coordinator restarts the round if the job can
// take that size, and otherwise ends the job. The ranks wait up to 10 s for that, because their errors would count as a
// failure of the job if they came first.
void ask_for_needed_size(SnapshotSession& session, const ResumeTask& task, const WaitLimit& limit) {
    constexpr int kLookAtRoundMs = 20;
    if (session.world.rank == 0) {
        session.size_notes.ask_for(task.needed);
        ddlaunch::do_not_retry("snapshots: " + task.error);
    }
    const worker::Deadline end(std::chrono::seconds(10));
    // A signal that the program handles interrupts poll(), and ends the wait.
    while (!end.passed() && ::poll(nullptr, 0, kLookAtRoundMs) == 0) {
        limit.check_round();
    }
}

[[noreturn]] void refuse_resume(SnapshotSession& session, const ResumeTask& task, const ResumeRules& rules,
                                const WaitLimit& limit) {
    if (task.needed.nodes > 0 || task.needed.least_nodes > 0) {
        ask_for_needed_size(session, task, limit);
    } else if (rules.exact_step || task.needed.world_size > 0) {
        ddlaunch::do_not_retry("snapshots: " + task.error);
    }
    throw_checkpoint_error(task.error);
}

void conclude(SnapshotSession& session, Resumed& resumed) {
    const ResumeTask& task = resumed.task;
    session.size_notes.on_resumed(task);
    ++worker::progress_page().steps.opened;
    for (const std::string& line : task.warnings) {
        warn_of_snapshots(line);
    }
    if (!task.outcome.empty()) {
        tell_of_snapshots(LogLevel::kInfo, task.outcome);
    }
    if (!is_first_on_node(session.world)) {
        if (task.chosen.has(wire::SnapshotId::kHasReplicatedPart)) {
            resumed.replicated.emplace(session.agent.get({task.chosen, task.chosen.replicated_index()}));
        }
        return;
    }
    wire::SnapshotId reached = task.next;
    reached.step = task.chosen.step;
    session.put_mark(reached, 0);
    session.agent.ask(PartAction::kDisk, kept_on_disk(task.on_disk, task.older));
    for (const wire::SnapshotId& id : task.rejected) {
        session.agent.ask(PartAction::kReject, wire::to_text(id));
    }
    if (task.chosen) {
        session.agent.commit(task.chosen, {});
    }
    // Mark the preserved snapshot again. This node may be new, or its ranks may have been stopped before they learned
    // that the snapshot must be preserved.
    if (task.preserved) {
        session.agent.preserve(task.preserved);
    }
}

}  // namespace

std::vector<PartRange> parts_on_disk(const AgentParts& agent) {
    ResumeOffer offer;
    FailedLoads ignored;
    list_disk(agent, offer, ignored);
    return offer.on_disk;
}

Resumed resume_snapshot(SnapshotSession& session, Contact contact, const std::optional<ddlaunch::Store>& store,
                        ResumeRules rules, const WaitLimit& limit) {
    const ddlaunch::World& world = session.world;
    ResumeOffer offer{static_cast<std::uint64_t>(world.node), std::move(contact)};
    StagingFolder::remove_leftovers(session.agent, world.generation);
    FailedLoads failed = is_first_on_node(world) ? list_node(session, offer, limit) : FailedLoads();
    rules.uses_pieces = session.uses_pieces;
    if (rules.uses_pieces && world.rank == 0) {
        rules.unreadable = last_unreadable_snapshot(session.agent.key());
    }
    SpareSearch spares(session, limit);
    const auto plan = [&spares](const std::vector<ResumeOffer>& offers, ResumeRules& own_rules) {
        return plan_resume_with_spares(offers, own_rules, std::bind_front(&SpareSearch::more_offers, &spares));
    };
    bool has_waited_for_leavers = false;
    for (LoadAgreement agreement(world, store, limit, "resume");;) {
        rules.next = {.generation = world.generation,
                      .nonce = random_word(),
                      .world_size = static_cast<std::uint64_t>(world.world_size),
                      .key = session.agent.key(),
                      .lineage = wire::LineageId{(random_word() >> 16U) | 1U}};
        Resumed resumed{agree_on_task(agreement, kResumeCodec, offer, plan, rules)};
        const ResumeTask& task = resumed.task;
        if (!task.error.empty()) {
            refuse_resume(session, task, rules, limit);
        }
        if (store) {
            Exchange::remove_retired(*store);
        }
        Exchange exchange(prefixed(store, task.next, "resume"), world.rank, world.world_size);
        if ((task.misses_parts || task.needs_listings) && !std::exchange(has_waited_for_leavers, true)) {
            if (world.rank == 0) {
                await_writes_of_leavers(session, limit);
            }
            // The other ranks wait at this barrier for rank 0.
            static_cast<void>(exchange.greatest({0}));
            if (is_first_on_node(world)) {
                offer.shares_listing = false;
                list_disk(session.agent, offer, failed);
            }
            continue;
        }
        // Drop the parts of incomplete snapshots, to make room for the parts that are about to be fetched.
        session.pool.drop([&task](const auto& part) { return std::ranges::count(task.incomplete, part.snapshot) > 0; });
        // Each rank reports the start of its load before the vote below, so no load ends before all have started.
        const std::string chosen = wire::to_text(task.chosen);
        if (task.chosen) {
            const std::uint64_t failures =
                offer.shares_listing ? failed_loads_of(task.chosen, session.agent) : failed[task.chosen];
            session.agent.ask(PartAction::kLoading, chosen, -1, failures);
        }
        if (store && !task.holders.nodes.empty()) {
            publish_holders(*store, task);
        }
        const bool has_parts =
            fetch_parts(session, resumed, offer, limit) && check_parts(session, rules, resumed, offer, limit);
        const Exchange::Values worst = exchange.greatest({!has_parts, !resumed.is_from_memory});
        if (worst.front() == 0) {
            resumed.is_from_memory = worst.back() == 0;
            conclude(session, resumed);
            resumed.fetched_notes = fetch_missing_notes(session, task, store);
            return resumed;
        }
        session.agent.ask(PartAction::kLoaded, chosen, -1, wire::kFetchFailed);
    }
}

}  // namespace ddl::state
