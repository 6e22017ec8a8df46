// The stack reader: a helper process of the agent that traces workers and runs libdw, so that neither can harm it.
//
// Started by run::StackReader. It answers one request at a time, and ends with the agent.
#pragma once

namespace ddl::stacks {

// Each is a SOCK_SEQPACKET socket. `agent` and `sampler` bring a StackRequest, `spawns` an os::TraceRequest, which is
// sent back once the process is followed. All signals must be blocked.
void serve_stacks(int agent, int sampler, int spawns);

}  // namespace ddl::stacks
