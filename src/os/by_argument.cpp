#include "os/by_argument.hpp"

#include <algorithm>
#include <vector>

#include "os/bounded_read.hpp"
#include "os/kernel.hpp"
#include "os/procfs.hpp"

namespace ddl::os {
namespace {

bool has_argument(pid_t pid, const std::string& argument) {
    const std::optional<std::string> line = bounded_read(
        pid, [](pid_t its) { return read_whole("/proc/" + std::to_string(its) + "/cmdline").value_or(""); });
    const std::string word = '\0' + argument + '\0';
    return line && line->find(word) != std::string::npos;
}

}  // namespace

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
