// Deals out the numbers from which the Python processes of this node start their unseeded random generators
// (wire/seed_notes.hpp).
//
// run::NoteRelay owns this class, which does no I/O. Two processes of one rank never get the same seed in a round, as
// when a wrapper script runs a program several times. The same process gets the same offset in each round, even if the
// wrapper then skips another program.
#pragma once

#include <cstdint>
#include <map>
#include <string>
#include <string_view>

#include "core/live/job_memory.hpp"

namespace ddl::core {

class Seeds {
public:
    void begin_round(std::uint64_t generation);
    // Returns the answer to the request with this key. It is empty while the launch has no id.
    [[nodiscard]] std::string deal(std::string_view key, JobMemory& memory);

private:
    std::uint64_t generation_ = 0;
    std::map<std::string, std::uint64_t> requests_;  // How often each key has been requested in this round.
};

}  // namespace ddl::core
