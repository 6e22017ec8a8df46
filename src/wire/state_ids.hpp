// The ids by which workers and agents name trainings. The glossary in state/README.md explains how they relate.
//
// Each id is a 64-bit number in files and messages. An id converts to a number, but not to another kind of id.
#pragma once

#include <cstdint>

namespace ddl::wire {

enum TrainingKey : std::uint64_t {};  // names a training's files within its directory
enum LineageId : std::uint64_t {};    // names the snapshots that descend from the same start at step 0
enum LaunchId : std::uint64_t {};     // names one launch of ddlaunch, with all its rounds
enum SeriesId : std::uint64_t {};     // names a training within a launch, whatever its directory is called on a node

}  // namespace ddl::wire
