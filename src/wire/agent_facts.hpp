// Defines what an agent tells its workers about itself, and words the refusal of a library of another release.
//
// The library's state layer must be of its agent's release, so their other requests may change freely. It gets the
// facts by listing the notes with the key kAgentFactsKey (wire/job_note.hpp), before it sends any other request. Every
// release must understand that answer, so members may only be added at the end. The note is never sent between agents.
#pragma once

#include <string>
#include <string_view>

#include "base/concat.hpp"
#include "wire/word_codec.hpp"

namespace ddl::wire {

inline constexpr std::string_view kAgentFactsKey = "agent-facts";
// This text stands for the release of an agent that has no such note, and of a library that does not ask for it.
inline constexpr std::string_view kUnnamedRelease = "0.6.0 or earlier";

struct AgentFacts {
    std::string release{};
    std::string working_directory{};
};
DDL_FIELDS(AgentFacts, release, working_directory)

[[nodiscard]] inline std::string library_refusal(std::string_view library_release, std::string_view agent_release) {
    return concat({"the program has the library of ddlaunch ", library_release, ", but the launcher is ddlaunch ",
                   agent_release, "; rebuild or reinstall so that both are of one release, and launch again"});
}

}  // namespace ddl::wire
