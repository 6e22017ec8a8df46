// Tests the TCP links between a node and its partners in `ddlaunch test`: whether they connect, and how fast they are.
//
// survey.hpp calls these functions, and each blocks for a limited time. Whether a link works is decided only from the
// TCP acknowledgements of the partner's kernel, so a partner process that gets no CPU is not mistaken for a firewall.
#pragma once

#include <string>
#include <vector>

#include "commands/health/facts.hpp"
#include "os/fd.hpp"

namespace ddl::commands::health {

struct Partner {
    std::string address;  // The partner's IP address, never a host name.
    std::string port;
    // The random token that we send first, so that the partner can identify our connection.
    std::string our_word;
    std::string their_word;  // The random token that identifies the partner's connection to us.
    bool has_our_nccl = false;
    os::Fd out;  // Our connection to the partner. reach() closes it if the link does not work.
    os::Fd in;
    Link link;
};

// Connects to all partners at once, and sends each of them full-size packets. For each partner, either `out` is open
// afterwards, or `link` records what went wrong.
void reach(std::vector<Partner>& partners);

// Accepts connections until the one from `wanted`, an element of `partners`, has arrived or a timeout passes. Each
// partner's connection is stored in its member `in`, and connections from anyone else are closed.
void accept_partner(int listener, std::vector<Partner>& partners, const Partner& wanted);

// These two functions measure a link: one node calls send_blocks(), which times the transfers, while its partner calls
// receive_blocks(). Each function closes the connection that it has used.
void send_blocks(Partner& partner);
void receive_blocks(Partner& partner);

}  // namespace ddl::commands::health
