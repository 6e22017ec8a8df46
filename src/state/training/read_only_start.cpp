#include "state/training/read_only_start.hpp"

#include <fcntl.h>

#include <filesystem>
#include <stdexcept>
#include <utility>

#include "base/concat.hpp"
#include "ddlaunch/report.hpp"
#include "state/pieces/part_file.hpp"
#include "state/training/arguments.hpp"
#include "state/training/directory.hpp"

namespace ddl::state {
namespace {

[[noreturn]] void refuse_debug_snapshot(const std::string& reason) {
    const std::string error = concat({"snapshots: DDLAUNCH_DEBUG_SNAPSHOT=", debug_snapshot(), ": ", reason});
    ddlaunch::do_not_retry(error);
    throw std::invalid_argument(error);
}

// Whether the training's record has another identity than the program gives. Returns false if there is no record, for
// example because the user has copied only the snapshot's files.
bool is_of_other_identity(const SnapshotSession& session, const std::string& directory, wire::TrainingKey key) {
    const Result<TrainingRecord> record = read_training_record(record_path(directory, key));
    return record && !is_same_text(*record, record->description.identity, recorded_identity(session.options.identity));
}

wire::SnapshotId newest_snapshot_of_step(const SnapshotSession& session, const std::string& step) {
    const std::string& directory = session.agent.directory();
    wire::SnapshotId newest;
    for (const auto& [key, files] : list_or_warn(directory)) {
        for (const wire::PartName& part : files.parts) {
            if (std::to_string(part.snapshot.step) != step) {
                continue;
            }
            if (newest && newest.key != key) {
                refuse_debug_snapshot(concat(
                    {"several trainings have that step; name a file, such as ", directory, "/", wire::to_text(part)}));
            }
            newest = std::max(newest, part.snapshot);
        }
    }
    if (!newest) {
        refuse_debug_snapshot(
            concat({"name a snapshot's file, or a step from `ddlaunch snapshots list ", directory, "`"}));
    }
    return newest;
}

Image map_part_file(const std::string& directory, const wire::PartName& part) {
    const std::string path = concat({directory, "/", wire::to_text(part)});
    os::Fd file(::open(path.c_str(), O_RDONLY | O_CLOEXEC | O_NONBLOCK));
    if (const Result<void> intact = verify_part_file(path, part); !intact) {
        refuse_debug_snapshot(concat({"cannot load ", path, ": ", intact.error().message}));
    }
    return Image(std::move(file));
}

std::unique_ptr<LoadedSnapshot> load_from_directory(const SnapshotSession& session, const wire::SnapshotId& id) {
    const ddlaunch::World& world = session.world;
    const auto node = static_cast<std::uint64_t>(world.rank - world.local_rank);
    Resumed resumed{.task = {.chosen = id, .next = id}, .is_from_memory = false};
    resumed.task.next.world_size = static_cast<std::uint64_t>(world.world_size);
    resumed.task.holders = {.ranges = {{.end = id.world_size, .is_on_disk = true, .nodes = {node}}}, .nodes = {{node}}};
    if (id.has(wire::SnapshotId::kHasOwnParts)) {
        resumed.own =
            map_part_file(session.agent.directory(), {id, static_cast<std::uint64_t>(world.rank) % id.world_size});
    }
    if (id.has(wire::SnapshotId::kHasReplicatedPart)) {
        resumed.replicated = map_part_file(session.agent.directory(), {id, id.replicated_index()});
    }
    return std::make_unique<LoadedSnapshot>(session, resumed, std::nullopt, WaitLimit());
}

void warn_of_unused_snapshots(const SnapshotSession& session) {
    const std::string& directory = session.agent.directory();
    std::string advice;
    for (const auto& [key, files] : list_or_warn(directory)) {
        if (advice.empty() && !files.parts.empty() && !is_of_other_identity(session, directory, key)) {
            advice = "; to debug from one without changing it, set DDLAUNCH_DEBUG_SNAPSHOT=" +
                     std::to_string(*files.steps().rbegin());
        }
    }
    if (session.world.source == ddlaunch::WorldSource::kDdlaunch || !advice.empty()) {
        warn_of_snapshots(
            concat({"none is taken or loaded from ", directory, ": that needs the launcher ddlaunch", advice}));
    }
}

}  // namespace

std::unique_ptr<LoadedSnapshot> start_read_only(SnapshotEngine& engine) {
    SnapshotSession& session = engine.session();
    const ddlaunch::World& world = session.world;
    const std::filesystem::path named = debug_snapshot();
    engine.start_without_agent();
    if (named.empty()) {
        if (world.rank == 0) {
            warn_of_unused_snapshots(session);
        }
        return nullptr;
    }
    const auto file = wire::parse_part_name(named.filename().native());
    const wire::SnapshotId id = file ? file->snapshot : newest_snapshot_of_step(session, named);
    const std::string directory = file ? absolute(named).parent_path().native() : session.agent.directory();
    if (is_of_other_identity(session, directory, id.key)) {
        warn_of_snapshots("DDLAUNCH_DEBUG_SNAPSHOT names a snapshot of another identity, so none is loaded or taken");
        return nullptr;
    }
    const std::string size = std::to_string(id.world_size);
    const std::string advice = std::cmp_equal(id.world_size, world.world_size)
                                   ? ""
                                   : concat({"; to run as one of its ", size, " ranks, set WORLD_SIZE=", size,
                                             ", RANK, MASTER_ADDR and MASTER_PORT"});
    if (!advice.empty() &&
        !loads_at_any_size(id, {.directory = directory, .any_world_size = session.options.any_world_size})) {
        refuse_debug_snapshot("the snapshot loads only at its own world size" + advice);
    }
    session.use_training(directory, id.key);
    auto snapshot = load_from_directory(session, id);
    if (world.rank == 0 || world.source != ddlaunch::WorldSource::kDdlaunch) {
        warn_of_snapshots(
            concat({"DDLAUNCH_DEBUG_SNAPSHOT is set, so none is taken, and rank ", std::to_string(world.rank), " of ",
                    std::to_string(world.world_size), " starts from step ", std::to_string(id.step), advice}));
    }
    return snapshot;
}

}  // namespace ddl::state
