// Defines the effects and events with which an election talks to other agents. A "call" is a connection that a node
// opens to another agent's port, in addition to its link to the coordinator, to ask who coordinates or to ask for a
// vote. A call is identified by the incarnation (the unique id of the process) of the called agent. A call to a
// rendezvous endpoint is identified by the endpoint's text instead.
#pragma once

#include <string>

#include "wire/agent_message.hpp"

namespace ddl::core {

// Asks the node to connect to `contact`, and to keep reconnecting until HangUp. Each success is reported by CallUp.
struct Call {
    wire::Contact contact;
};
struct HangUp {
    std::string incarnation;  // identifies the call to close; if empty, all calls are closed
};
struct SayTo {
    std::string incarnation;
    wire::Message message;
};

struct CallUp {
    std::string incarnation;
};
struct CallSaid {
    std::string incarnation;
    wire::Message message;
};
struct CallDown {
    std::string incarnation;
    // True if the host refused the connection. Nobody listens at the port then, so the called process has ended.
    bool refused = false;
};

}  // namespace ddl::core
