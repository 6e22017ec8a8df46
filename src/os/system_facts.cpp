#include "os/system_facts.hpp"

#include <sys/resource.h>
#include <sys/statvfs.h>
#include <sys/utsname.h>

#include <algorithm>
#include <array>
#include <cstring>

#include "base/text.hpp"
#include "os/cgroup.hpp"
#include "os/module.hpp"
#include "os/procfs.hpp"

namespace ddl::os {
namespace {

// The limit of memory in this process's own group, in either version of the hierarchy.
std::optional<std::uint64_t> own_memory_limit() {
    constexpr std::int64_t kUnlimited = std::int64_t{1} << 60U;  // version 1 writes a number near the largest one
    const std::string mounts = read_whole("/proc/self/mountinfo").value_or("");
    const std::string groups = read_whole("/proc/self/cgroup").value_or("");
    const auto second = own_group_directory(mounts, groups);
    const auto first = own_memory_group_directory(mounts, groups);
    std::optional<std::uint64_t> least;
    for (const auto& [folder, file] : {std::pair{second, "/memory.max"}, std::pair{first, "/memory.limit_in_bytes"}}) {
        const std::string text = folder ? read_whole(*folder + file).value_or("") : "";
        const std::optional<std::int64_t> bytes = parse_integer(trim(text));
        if (bytes && *bytes > 0 && *bytes < kUnlimited) {
            least = std::min(least.value_or(UINT64_MAX), static_cast<std::uint64_t>(*bytes));
        }
    }
    return least;
}

std::string limit_text(rlim_t value) {
    return value == RLIM_INFINITY ? "unlimited" : std::to_string(value);
}

}  // namespace

std::string kernel() {
    utsname name{};
    return ::uname(&name) != 0 ? "" : std::string(name.sysname) + " " + name.release + " " + name.machine;
}

std::string distribution() {
    for (const char* path : {"/etc/os-release", "/usr/lib/os-release"}) {
        if (const auto text = read_whole(path)) {
            return distribution_in(*text);
        }
    }
    return "";
}

std::string distribution_in(std::string_view release) {
    constexpr std::string_view kName = "PRETTY_NAME=";
    for (const std::string_view line : split(release, '\n')) {
        if (line.starts_with(kName)) {
            std::string name(trim(line.substr(kName.size())));
            std::erase(name, '"');
            return name;
        }
    }
    return "";
}

std::uint64_t field_of_meminfo(std::string_view text, std::string_view name) {
    for (const std::string_view line : split(text, '\n')) {
        const std::size_t colon = line.find(':');
        if (colon != std::string_view::npos && line.substr(0, colon) == name) {
            const std::string_view value = trim(line.substr(colon + 1));
            const auto kilobytes = parse_integer(value.substr(0, value.find(' ')));
            return kilobytes && *kilobytes > 0 ? static_cast<std::uint64_t>(*kilobytes) * 1024 : 0;
        }
    }
    return 0;
}

Memory memory() {
    const std::string text = read_whole("/proc/meminfo").value_or("");
    Memory memory;
    memory.total = field_of_meminfo(text, "MemTotal");
    memory.available = field_of_meminfo(text, "MemAvailable");
    struct statvfs shared {};
    if (::statvfs("/dev/shm", &shared) == 0) {
        memory.shared = static_cast<std::uint64_t>(shared.f_blocks) * shared.f_frsize;
    }
    memory.own_limit = own_memory_limit();
    return memory;
}

std::uint64_t usable_memory() {
    const Memory here = memory();
    rlimit addresses{};
    const bool known = ::getrlimit(RLIMIT_AS, &addresses) == 0 && addresses.rlim_cur != RLIM_INFINITY;
    return std::min({here.total > 0 ? here.total : UINT64_MAX, here.own_limit.value_or(UINT64_MAX),
                     known ? std::uint64_t{addresses.rlim_cur} : UINT64_MAX});
}

std::vector<std::pair<std::string, std::string>> limits() {
    constexpr std::array<std::pair<const char*, decltype(RLIMIT_NOFILE)>, 5> kLimits = {
        {{"open files", RLIMIT_NOFILE},
         {"processes", RLIMIT_NPROC},
         {"locked memory", RLIMIT_MEMLOCK},
         {"address space", RLIMIT_AS},
         {"core size", RLIMIT_CORE}}};
    std::vector<std::pair<std::string, std::string>> texts;
    for (const auto& [name, resource] : kLimits) {
        rlimit limit{};
        if (::getrlimit(resource, &limit) == 0) {
            const std::string most =
                limit.rlim_max == limit.rlim_cur ? "" : " of at most " + limit_text(limit.rlim_max);
            texts.emplace_back(name, limit_text(limit.rlim_cur) + most);
        }
    }
    return texts;
}

std::string own_cgroups() {
    const std::string text = read_whole("/proc/self/cgroup").value_or("");
    std::vector<std::string> groups;
    for (const std::string_view line : split(trim(text), '\n')) {
        groups.emplace_back(line);
    }
    return join(groups, " ");
}

std::string nccl_version(int number) {
    const int scale = number >= 10'000 ? 10'000 : 1'000;  // two digits for the minor number since 2.9
    return std::to_string(number / scale) + "." + std::to_string(number % scale / 100) + "." +
           std::to_string(number % 100);
}

std::optional<Library> nccl_library(const std::string& name) {
    const auto library = SharedLibrary::open(name);
    int (*get_version)(int*) = nullptr;
    int number = 0;
    if (!library || !library->find("ncclGetVersion", get_version) || get_version(&number) != 0) {
        return std::nullopt;
    }
    return Library{library->path(), nccl_version(number)};
}

}  // namespace ddl::os
