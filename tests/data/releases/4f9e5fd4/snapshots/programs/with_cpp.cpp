// A training in integers, with state in each rank's own part, in the replicated part, and in a file of the own part.
// With STOP_IN_STEP, it takes a snapshot before that step and fails.
#include <cstdlib>
#include <ddlaunch/snapshots.hpp>
#include <fstream>

using ddlaunch::SnapshotPart;

int main() {
    const auto world = ddlaunch::World::from_environment();
    ddlaunch::SnapshotOptions options;
    options.identity = "three numbers";
    ddlaunch::Snapshots snapshots(world, "snapshots", options);
    std::uint64_t step = 0;
    std::uint64_t own = world.rank;
    std::uint64_t replicated = 1;
    std::uint64_t in_file = 2;
    if (const auto newest = snapshots.resume()) {
        step = newest->step();
        newest->read(SnapshotPart::kOwn, 0, {{&own, sizeof own}});
        newest->read(SnapshotPart::kReplicated, 0, {{&replicated, sizeof replicated}});
        std::ifstream(newest->folder(SnapshotPart::kOwn) + "/number") >> in_file;
    }
    const char* stop = std::getenv("STOP_IN_STEP");
    while (step < 12) {
        if (stop != nullptr && step + 1 == std::stoul(stop)) {
            snapshots.begin(step);
            snapshots.write(SnapshotPart::kOwn, {{reinterpret_cast<char*>(&own), sizeof own}});
            snapshots.write(SnapshotPart::kReplicated, {{reinterpret_cast<char*>(&replicated), sizeof replicated}});
            std::ofstream(snapshots.folder(SnapshotPart::kOwn) + "/number") << in_file;
            snapshots.done();
            return snapshots.wait() ? 3 : 1;
        }
        replicated = 3 * replicated + ++step;
        own = 5 * own + replicated;
        in_file += own;
        std::ofstream("steps.txt", std::ios::app)
            << step << " rank " << world.rank << ": " << own << ' ' << replicated << ' ' << in_file << '\n';
    }
    snapshots.finish();
}
