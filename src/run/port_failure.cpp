#include "run/port_failure.hpp"

#include "net/port_owner.hpp"

namespace ddl::run {

std::string explain_port_failure(const plan::LaunchPlan& plan, std::uint16_t port, std::string error) {
    const std::string& tasks = plan.rendezvous.shared_node;
    const std::string owner = tasks.empty() ? "" : net::port_owner(port);
    if (owner.empty()) {
        return error;
    }
    return tasks + ", or give each task its own port; port " + std::to_string(port) + " belongs to " + owner;
}

}  // namespace ddl::run
