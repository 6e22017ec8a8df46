#include "os/host.hpp"

#include <arpa/inet.h>
#include <fcntl.h>
#include <ifaddrs.h>
#include <net/if.h>
#include <netinet/in.h>
#include <sched.h>
#include <sys/random.h>
#include <sys/stat.h>

#include <algorithm>
#include <array>
#include <cstdlib>
#include <memory>
#include <numeric>
#include <set>
#include <string_view>

#include "base/hex_digits.hpp"
#include "base/text.hpp"
#include "os/fd.hpp"
#include "os/procfs.hpp"

namespace ddl::os {
namespace {

bool exists(const char* path) {
    return ::access(path, F_OK) == 0;
}

std::string numeric(const sockaddr* address) {
    std::array<char, INET6_ADDRSTRLEN> text{};
    const void* bytes = nullptr;
    if (address->sa_family == AF_INET) {
        bytes = &reinterpret_cast<const sockaddr_in*>(address)->sin_addr;
    } else if (address->sa_family == AF_INET6) {
        bytes = &reinterpret_cast<const sockaddr_in6*>(address)->sin6_addr;
    }
    if (bytes == nullptr || ::inet_ntop(address->sa_family, bytes, text.data(), text.size()) == nullptr) {
        return "";
    }
    return text.data();
}

bool in_container() {
    struct stat info {};
    constexpr ino_t kFirstPidNamespace = 0xEFFFFFFC;  // PROC_PID_INIT_INO of the kernel
    const bool own_pids = ::stat("/proc/self/ns/pid", &info) == 0 && info.st_ino != kFirstPidNamespace;
    return own_pids || exists("/.dockerenv") || exists("/run/.containerenv");
}

}  // namespace

std::string host_name() {
    std::array<char, 256> name{};
    if (::gethostname(name.data(), name.size() - 1) != 0 || name[0] == '\0') {
        return "localhost";
    }
    return std::string(split(name.data(), '.').front());
}

User own_user() {
    const char* const name = std::getenv("USER");
    return identify_user(::geteuid(), read_whole("/etc/passwd").value_or(""), name == nullptr ? "" : name);
}

User local_user(std::int64_t uid) {
    return identify_user(uid, read_whole("/etc/passwd").value_or(""));
}

std::vector<Interface> interfaces() {
    ifaddrs* list = nullptr;
    if (::getifaddrs(&list) != 0) {
        return {};
    }
    const std::unique_ptr<ifaddrs, void (*)(ifaddrs*)> owner(list, ::freeifaddrs);
    std::vector<Interface> found;
    for (const ifaddrs* entry = list; entry != nullptr; entry = entry->ifa_next) {
        const std::string_view name = entry->ifa_name;
        auto one =
            std::find_if(found.begin(), found.end(), [name](const Interface& known) { return known.name == name; });
        if (one == found.end()) {
            one = found.insert(found.end(), {std::string(name), (entry->ifa_flags & IFF_UP) != 0, {}});
        }
        std::string address = entry->ifa_addr == nullptr ? "" : numeric(entry->ifa_addr);
        if (!address.empty()) {
            one->addresses.push_back(std::move(address));
        }
    }
    return found;
}

std::vector<std::string> interface_addresses() {
    std::vector<std::string> addresses;
    for (Interface& one : interfaces()) {
        for (std::string& address : one.addresses) {
            if (std::find(addresses.begin(), addresses.end(), address) == addresses.end()) {
                addresses.push_back(std::move(address));
            }
        }
    }
    return addresses;
}

std::vector<int> usable_cpus() {
    for (std::size_t cpus = 1024; cpus <= 65536; cpus *= 2) {  // the kernel refuses a mask smaller than its own
        std::vector<unsigned long> words(cpus / (8 * sizeof(unsigned long)));
        const std::size_t bytes = words.size() * sizeof(unsigned long);
        auto* const mask = reinterpret_cast<cpu_set_t*>(words.data());
        if (::sched_getaffinity(0, bytes, mask) != 0) {
            continue;
        }
        std::vector<int> usable;
        for (std::size_t cpu = 0; cpu < cpus; ++cpu) {
            if (CPU_ISSET_S(cpu, bytes, mask)) {
                usable.push_back(static_cast<int>(cpu));
            }
        }
        return usable;
    }
    std::vector<int> online(static_cast<std::size_t>(std::max(1L, ::sysconf(_SC_NPROCESSORS_ONLN))));
    std::iota(online.begin(), online.end(), 0);
    return online;
}

int usable_cores() {
    std::set<std::string> cores;
    for (const int cpu : usable_cpus()) {
        const std::string number = std::to_string(cpu);
        const auto siblings = read_whole("/sys/devices/system/cpu/cpu" + number + "/topology/thread_siblings_list");
        cores.insert(siblings.value_or(number));
    }
    return static_cast<int>(cores.size());
}

bool own_network_namespace_in_container() {
    // The kernel shows the machine-wide knobs only in the first network namespace, somaxconn in each.
    const bool own_network = exists("/proc/sys/net/core/somaxconn") && !exists("/proc/sys/net/core/dev_weight");
    return own_network && in_container();
}

std::vector<std::string> environment() {
    std::vector<std::string> entries;
    for (char** entry = ::environ; entry != nullptr && *entry != nullptr; ++entry) {
        entries.emplace_back(*entry);
    }
    return entries;
}

std::string random_hex(int bytes) {
    std::string drawn(static_cast<std::size_t>(bytes), '\0');
    while (::getrandom(drawn.data(), drawn.size(), 0) != static_cast<ssize_t>(drawn.size())) {
    }
    return hex_digits(drawn);
}

std::string uid_in_file_names() {
    static const std::int64_t uid = outer_uid(::getuid(), read_whole("/proc/self/uid_map").value_or(""));
    return std::to_string(uid);
}

std::string scratch_base() {
    return ::access("/dev/shm", W_OK | X_OK) == 0 ? "/dev/shm" : "/tmp";
}

std::string tail_of_file(const std::string& path, int lines, int max_bytes) {
    const Fd file(::open(path.c_str(), O_RDONLY | O_CLOEXEC | O_NONBLOCK));
    struct stat info {};
    if (!file || ::fstat(file.get(), &info) != 0 || !S_ISREG(info.st_mode)) {
        return "";
    }
    std::string text(static_cast<std::size_t>(std::min<off_t>(info.st_size, max_bytes)), '\0');
    const ssize_t count = ::pread(file.get(), text.data(), text.size(), info.st_size - static_cast<off_t>(text.size()));
    text.resize(count > 0 ? static_cast<std::size_t>(count) : 0);
    std::size_t start = text.size();
    for (int left = lines; left > 0 && start > 0; --left) {
        const std::size_t newline = start >= 2 ? text.rfind('\n', start - 2) : std::string::npos;
        start = newline == std::string::npos ? 0 : newline + 1;
    }
    return text.substr(start);
}

}  // namespace ddl::os
