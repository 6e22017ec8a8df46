#include "state/engine/session.hpp"

#include <filesystem>
#include <stdexcept>

#include "base/concat.hpp"
#include "base/slurm_step.hpp"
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

// To snapshots, a node is the ranks of one agent, since that agent keeps their parts.
ddlaunch::World with_agents_as_nodes(ddlaunch::World world) {
    if (!worker::text_of(kOwnAgentVariable).empty()) {
        world.local_rank = 0;
        world.local_world_size = 1;
        world.node = world.rank;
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
    : world(with_agents_as_nodes(std::move(own_world))),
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
