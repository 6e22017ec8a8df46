#include "run/workers/core_dump.hpp"

#include <unistd.h>

#include <map>
#include <string_view>

#include "base/concat.hpp"
#include "base/text.hpp"
#include "os/procfs.hpp"

namespace ddl::run {
namespace {

// The kernel pipes a core dump to its collector even under ulimit -c 0, and leaves that limit to the collector.
std::string place_by_collector(std::string_view command, const std::string& pid) {
    constexpr std::string_view kCondition = ", unless ulimit -c was 0";
    if (command.find("systemd") != std::string_view::npos) {
        return concat({"systemd-coredump keeps it", kCondition, "; see coredumpctl info", pid == "*" ? "" : " " + pid});
    }
    if (command.find("apport") != std::string_view::npos) {
        return concat({"Apport keeps it as /var/lib/apport/coredump/core.*.", pid, ".*", kCondition});
    }
    return concat({"the kernel has handed it to ", command.substr(0, command.find(' '))});
}

std::string kernel_setting(const std::string& name) {
    return std::string(trim(os::read_whole("/proc/sys/kernel/" + name).value_or("")));
}

}  // namespace

std::string core_dump_place(const CoreDumpFacts& facts) {
    const std::string& pattern = facts.pattern;
    const std::string pid = facts.pid > 0 ? std::to_string(facts.pid) : "*";
    if (pattern.starts_with('|') || pattern.starts_with('@')) {  // "@" names a socket.
        return place_by_collector(trim(std::string_view(pattern).substr(pattern.find_first_not_of("|@"))), pid);
    }
    const std::map<char, std::string> values{
        {'%', "%"}, {'p', pid}, {'s', std::to_string(facts.signal)}, {'u', std::to_string(::getuid())}};
    std::string path = pattern.starts_with('/') ? "" : facts.directory + "/";
    bool has_pid = false;
    for (std::size_t i = 0; i < pattern.size(); ++i) {
        if (pattern[i] != '%') {
            path += pattern[i];
        } else if (++i < pattern.size()) {
            path += values.contains(pattern[i]) ? values.at(pattern[i]) : "*";
            has_pid = has_pid || pattern[i] == 'p';
        }
    }
    return facts.uses_pid && !has_pid ? concat({path, ".", pid}) : path;
}

std::string local_core_dump_place(int pid, int signal, const std::string& directory) {
    const std::string pattern = kernel_setting("core_pattern");
    if (pattern.find_first_not_of("|@") == std::string::npos) {
        return "see kernel.core_pattern";
    }
    return core_dump_place({pattern, kernel_setting("core_uses_pid") == "1", pid, signal, directory});
}

}  // namespace ddl::run
