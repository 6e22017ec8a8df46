// Names the notes (wire/job_note.hpp) through which Python workers get the seed of their unseeded random generators.
//
// A process's seed is the sum of a base, which all processes of a round share, and an offset. core/live/seeds.hpp deals
// both out, python/ddlaunch/_seed.py applies them, and state/training/seed.hpp keeps the seed with a training.
#pragma once

#include <string_view>

namespace ddl::wire {

// This note holds the base for all later rounds as a decimal number. Without it, each round has a new base.
inline constexpr std::string_view kSeedBaseKey = "seed-base";
// A process lists the key that consists of this prefix, its rank, "/" and the name of its program. The answer has the
// base and the offset, with a blank between them.
inline constexpr std::string_view kSeedRequestPrefix = "seed-of/";

}  // namespace ddl::wire
