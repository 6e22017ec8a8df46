// Facts about this machine that plan and run need as values: names, addresses, cpus, environment.
#pragma once

#include <cstdint>
#include <optional>
#include <string>
#include <vector>

#include "base/result.hpp"
#include "base/user.hpp"

namespace ddl::os {

[[nodiscard]] std::string host_name();                         // gethostname, first label
[[nodiscard]] std::vector<std::string> interface_addresses();  // numeric, no scope suffix; loopback included

// Asks no directory service, which may hang, and would load libraries.
[[nodiscard]] User own_user();
[[nodiscard]] User local_user(std::int64_t uid);  // with a name if /etc/passwd has one

struct Interface {
    std::string name;
    bool up = false;
    std::vector<std::string> addresses;  // numeric
};
[[nodiscard]] std::vector<Interface> interfaces();

[[nodiscard]] std::vector<int> usable_cpus();  // the affinity mask, ascending; never empty
[[nodiscard]] int usable_cores();              // how many cores these belong to
[[nodiscard]] bool own_network_namespace_in_container();
[[nodiscard]] std::vector<std::string> environment();  // NAME=VALUE
[[nodiscard]] std::string random_hex(int bytes);       // for nonces; at most 256
// Where small files lie that last as long as a launch: in memory (/dev/shm) where that can be written, since a journal
// that is busy delays every launch; else /tmp.
[[nodiscard]] std::string scratch_base();
[[nodiscard]] std::string uid_in_file_names();  // see outer_uid()
[[nodiscard]] std::string tail_of_file(const std::string& path, int lines, int max_bytes);

}  // namespace ddl::os
