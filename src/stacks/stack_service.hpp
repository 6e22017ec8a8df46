// The main loop of the stack reader, a helper process of the agent that traces workers with ptrace and runs libdw. It
// is a separate process so that a crash or hang in either cannot harm the agent.
//
// run::StackReader starts it. It answers one request at a time, and exits together with the agent.
#pragma once

namespace ddl::stacks {

// Serves requests on three SOCK_SEQPACKET sockets until one is closed. `agent` and `sampler` carry StackRequests.
// `spawns` carries os::TraceRequests, each of which is echoed once its process is being traced. The caller must have
// blocked all signals.
void serve_stacks(int agent, int sampler, int spawns);

}  // namespace ddl::stacks
