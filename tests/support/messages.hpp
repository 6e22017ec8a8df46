// What a test uses instead of repeating a message that another test pins; see tests/lint/wording.py.
// The Python tests have their own names, in tests/integration/harness/messages.py.
#pragma once

#include <string>

namespace ddl::messages {

// The message of a failed Result, for the test of a caller that passes it on.
template <class Failed>
std::string of(const Failed& result) {
    return result ? "no error" : result.error().message;
}

// A few words that tell one message from all others.
inline const std::string kEndpointIsLoopback = "node connect to itself";
inline const std::string kServerClosed = "server closed the connection";
inline const std::string kStoreSpeaksTls = "store uses TLS with";
inline const std::string kUnkillable = "still running after SIGKILL";
inline const std::string kVariableIsReserved = "is set by ddlaunch";

// Wording that several messages share, pinned here for all of them.
inline const std::string kBoundsReversed = " has its minimum above its maximum; try ";
inline const std::string kLeaveOneOut = "; remove one of them";
inline const std::string kNoSuchFlag = ": no such flag; see --help";
inline const std::string kNoTpus = "TPUs are started by torch_xla";

}  // namespace ddl::messages
