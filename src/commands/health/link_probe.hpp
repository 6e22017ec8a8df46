// TCP connections between the partners of a test: whether they come about, and what they carry.
//
// Called by commands/health/survey; every call blocks, for a limited time. Whether a link works is told by the
// partner's kernel alone, so a partner that gets no processor cannot look like a firewall.
#pragma once

#include <string>
#include <vector>

#include "commands/health/facts.hpp"
#include "os/fd.hpp"

namespace ddl::commands::health {

struct Partner {
    std::string address;  // numeric
    std::string port;
    std::string our_word;    // by which it knows our connection
    std::string their_word;  // by which we know its
    bool has_our_nccl = false;
    os::Fd out;  // closed unless it works
    os::Fd in;
    Link link;
};

// Connects to all at once and sends packets of full size. Fills `out`, or says in `link` why not.
void reach(std::vector<Partner>& partners);

// Takes connections from the listener until that of `wanted`, one of `partners`, has come. Drops those of strangers.
void accept_partner(int listener, std::vector<Partner>& partners, const Partner& wanted);

// One end times blocks while the other receives them. Each closes its connection.
void send_blocks(Partner& partner);
void receive_blocks(Partner& partner);

}  // namespace ddl::commands::health
