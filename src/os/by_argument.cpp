#include "os/by_argument.hpp"

#include <algorithm>
#include <vector>

#include "os/bounded_read.hpp"
#include "os/family.hpp"
#include "os/kernel.hpp"
#include "os/procfs.hpp"

namespace ddl::os {
namespace {

// Each word of the result ends in a zero byte. The result is empty if the command line cannot be read in time.
std::string command_line_of(pid_t pid) {
    const auto read = [](pid_t its) {
        return read_whole("/proc/" + std::to_string(its) + "/cmdline").value_or("");
    };
    return bounded_read(pid, read).value_or("");
}

bool has_argument(pid_t pid, const std::string& argument) {
    return command_line_of(pid).find('\0' + argument + '\0') != std::string::npos;
}

// Whether a tool's arguments end in `command`. The tool may have put a folder in front of the program's name.
bool ends_in_command(std::string_view tools_line, std::string_view command) {
    command.remove_prefix(command.rfind('/', command.find('\0')) + 1);
    if (command.empty() || !tools_line.ends_with(command)) {
        return false;
    }
    tools_line.remove_suffix(command.size());
    return tools_line.find('\0') != std::string_view::npos && (tools_line.back() == '\0' || tools_line.back() == '/');
}

}  // namespace

pid_t program_behind_tools(pid_t worker) {
    const pid_t first = program_of(worker);
    const std::vector<ProcessFacts> below = descendants_of(first, {});
    const std::string line = below.empty() ? "" : command_line_of(first);
    for (const ProcessFacts& process : below) {
        if (line.find(process.command, line.find('\0')) != std::string::npos &&
            ends_in_command(line, command_line_of(process.pid))) {
            return program_behind_tools(process.pid);
        }
    }
    return first;
}

bool signal_by_argument(const std::string& argument, int signal) {
    std::vector<ProcessFacts> hits = all_processes();
    std::erase_if(hits, [&argument](const ProcessFacts& process) { return !has_argument(process.pid, argument); });
    bool signalled = false;
    for (const ProcessFacts& hit : hits) {
        const bool is_child = std::any_of(hits.begin(), hits.end(),
                                          [&hit](const ProcessFacts& other) { return other.pid == hit.parent; });
        const PinnedProcess pinned(hit.pid);
        if (!is_child && has_argument(hit.pid, argument)) {
            signalled = pinned.signal(signal) || signalled;
        }
    }
    return signalled;
}

}  // namespace ddl::os
