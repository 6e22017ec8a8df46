#include "state/engine/session.hpp"

#include <filesystem>
#include <stdexcept>

#include "base/concat.hpp"
#include "base/slurm_step.hpp"
#include "base/text.hpp"
#include "state/format/checksum.hpp"
#include "state/peers/transfer.hpp"
#include "worker/agent_link.hpp"
#include "worker/agent_notes.hpp"
#include "worker/world_variables.hpp"

namespace ddl::state {
namespace {

std::string absolute_directory(const std::string& directory) {
    std::error_code error;
    std::string path = std::filesystem::absolute(directory, error);
    if (error || path.empty() || path.size() > wire::kMaxPartDirectoryBytes || path.find('\0') != std::string::npos) {
        throw std::invalid_argument(concat({"snapshots: the directory needs a name, without null bytes and of at most ",
                                            std::to_string(wire::kMaxPartDirectoryBytes), " bytes as a whole path"}));
    }
    return path;
}

// Returns `world` with the node and the local rank that snapshots use: the ranks whose parts one agent keeps count as
// one node. `world.nodes` stays the number of agents, because size notes report it to the coordinator. If the program
// has built its own World, whose ranks do not fit the task's group, each rank counts as a node.
ddlaunch::World with_nodes_of_snapshots(ddlaunch::World world) {
    const std::string text = worker::text_of(kSnapshotNodeVariable);
    std::vector<int> numbers;
    for (const std::string_view number : split(text, ',')) {
        numbers.push_back(static_cast<int>(parse_integer(number).value_or(0)));
    }
    if (numbers.size() == 3) {
        const int first = numbers[1];
        const int end = first + numbers[2];
        const bool has_group = first <= world.rank && world.rank < end && end <= world.world_size;
        world.node = has_group ? numbers[0] : world.rank;
        world.local_rank = has_group ? world.rank - first : 0;
        world.local_world_size = has_group ? end - first : 1;
        world.nodes = world.world_size;
    }
    return world;
}

}  // namespace

void tell_of_snapshots(LogLevel level, UserMessage message) {
    message.what.insert(0, "snapshots: ");
    worker::tell_user(level, message);
}

void tell_of_snapshots(LogLevel level, std::string_view what) {
    tell_of_snapshots(level, UserMessage{std::string(what)});
}

void warn_of_snapshots(std::string_view what) {
    tell_of_snapshots(LogLevel::kWarning, what);
}

std::string debug_snapshot() {
    return worker::text_of("DDLAUNCH_DEBUG_SNAPSHOT");
}

SnapshotSession::SnapshotSession(ddlaunch::World own_world, const std::string& directory,
                                 ddlaunch::SnapshotOptions own_options)
    : world(with_nodes_of_snapshots(std::move(own_world))),
      options(std::move(own_options)),
      named_directory(directory),
      agent(world.generation, absolute_directory(directory), wire::TrainingKey{checksum_of(options.identity)}),
      marks(directory),
      tls_key(world.source == ddlaunch::WorldSource::kDdlaunch ? key_between_ranks(world) : "") {
    if (!(options.stall_budget >= 0 && options.stall_budget <= 1) || options.disk_interval.count() < 0) {
        throw std::invalid_argument(
            "snapshots: the stall budget must be from 0 to 1, and the disk interval not negative");
    }
}

// The progress marks are keyed by the directory as the program has given it, and not by the absolute path, because the
// nodes may have different working directories.
void SnapshotSession::use_training(std::string directory, wire::TrainingKey training_key) {
    const std::string name = directory == absolute_directory(named_directory) ? named_directory : directory;
    marks.set_name(concat({name, "\nsnapshots\n", std::to_string(training_key)}));
    agent = AgentParts(world.generation, std::move(directory), training_key);
}

void SnapshotSession::put_mark(const wire::SnapshotId& id, std::uint64_t count) const {
    marks.put_mark({world.generation, (id.run << 32U) + count, id.lineage, id.run, id.step});
}

void publish_snapshot(std::uint64_t step, std::uint64_t taken_at) {
    wire::SnapshotNews& news = worker::progress_page().snapshot;
    news.taken_at = taken_at;
    news.step = step + 1;
}

}  // namespace ddl::state
