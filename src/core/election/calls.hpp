// A call is a connection that a node opens to another agent's port, beside its link to the coordinator: to ask who
// coordinates, or for a vote. It is named by the incarnation of the agent that was called; an endpoint by its text.
#pragma once

#include <string>

#include "wire/agent_message.hpp"

namespace ddl::core {

struct Call {  // dial, again and again until HangUp; answered by CallUp
    wire::Contact contact;
};
struct HangUp {
    std::string incarnation;  // empty: all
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
    bool refused = false;  // its host has answered that nobody listens there: the process has ended
};

}  // namespace ddl::core
