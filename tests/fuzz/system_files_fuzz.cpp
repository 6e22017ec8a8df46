// Any text as a file of /proc, /sys or /etc. A process chooses its own name, and a container its mounts.
//
// Behind a '|' is the text of a second file, for the readers that take two.
#include <algorithm>
#include <string_view>

#include "fuzz_target.hpp"
#include "os/amd_gpus.hpp"
#include "os/cgroup.hpp"
#include "os/cpu_quota.hpp"
#include "os/gpus.hpp"
#include "os/oom.hpp"
#include "os/procfs.hpp"
#include "os/system_facts.hpp"
#include "os/tcp_sockets.hpp"
#include "run/own_address.hpp"

extern "C" int LLVMFuzzerTestOneInput(const std::uint8_t* data, std::size_t size) {
    using namespace ddl;
    const std::string_view input(reinterpret_cast<const char*>(data), size);
    const std::string_view text = input.substr(0, input.find('|'));
    const std::string_view second = input.substr(std::min(text.size() + 1, size));
    const std::string name(input.substr(0, 15));
    std::string stat = "7 (" + name + ") S 6 5 4";
    for (int field = 7; field <= 52; ++field) {
        stat += " 0";
    }
    const auto process = os::parse_stat(stat);
    fuzz::promise(process && process->command == name && process->parent == 6, "no name shifts the fields");
    static_cast<void>(os::parse_stat(text));
    static_cast<void>(os::spawn_serial(text, "nonce"));
    fuzz::promise(!os::oom_counter_files(text, second).empty(), "the machine's counter is always there");
    static_cast<void>(os::oom_kills_in(text));
    static_cast<void>(os::own_cpu_group_directory(text, second));
    fuzz::promise(os::quota_in_cpu_max(text) >= 0 && os::quota_in_cfs(text, second) >= 0, "no quota is negative");
    static_cast<void>(os::parse_driver_entry(second, text));
    static_cast<void>(os::parse_kfd_node(text));
    static_cast<void>(os::field_of_meminfo(text, "MemTotal"));
    fuzz::promise(os::distribution_in(text).find('\n') == std::string::npos, "a distribution's name is one line");
    fuzz::promise(std::ssize(os::listeners_in(text)) <= 1 + std::ranges::count(text, '\n'), "a listener takes a line");
    const std::string own_name = run::with_quick_name({}, text).master_addr;
    fuzz::promise(own_name.empty() || text.find("::1") != std::string_view::npos, "localhost only where it is ::1");
    return 0;
}
