#include "os/procfs.hpp"

#include <dirent.h>
#include <fcntl.h>

#include <algorithm>
#include <cerrno>
#include <charconv>
#include <chrono>
#include <filesystem>
#include <memory>
#include <thread>
#include <unordered_map>
#include <unordered_set>

#include "base/text.hpp"
#include "os/family.hpp"
#include "os/fd.hpp"

namespace ddl::os {
namespace {

constexpr std::size_t kMaxFileBytes = 8U << 20U;  // an environment may be as large as a quarter of the stack limit

std::string path_of(pid_t pid, std::string_view name) {
    return "/proc/" + std::to_string(pid) + "/" + std::string(name);
}

template <class Number>
std::optional<Number> number_in(std::string_view text) {
    Number value{};
    const auto [end, error] = std::from_chars(text.data(), text.data() + text.size(), value);
    if (error != std::errc() || end != text.data() + text.size()) {
        return std::nullopt;
    }
    return value;
}

// The first word behind `key` in the text of /proc/<pid>/status.
std::string_view status_field(std::string_view text, std::string_view key) {
    const std::size_t at = text.find(key);
    const std::string_view rest = at == std::string_view::npos ? "" : trim(text.substr(at + key.size()));
    return rest.substr(0, rest.find_first_of(" \n"));
}

std::vector<pid_t> numeric_entries(const std::string& directory) {
    const std::unique_ptr<DIR, int (*)(DIR*)> entries(::opendir(directory.c_str()), ::closedir);
    std::vector<pid_t> numbers;
    while (entries != nullptr) {
        const dirent* const entry = ::readdir(entries.get());
        if (entry == nullptr) {
            break;
        }
        if (const auto number = number_in<pid_t>(entry->d_name)) {
            numbers.push_back(*number);
        }
    }
    return numbers;
}

// Not every kernel has these files; children hang below the thread that made them.
std::vector<pid_t> listed_children(pid_t pid) {
    std::vector<pid_t> children;
    for (const pid_t thread : numeric_entries(path_of(pid, "task"))) {
        const auto text = read_whole(path_of(pid, "task/" + std::to_string(thread) + "/children"));
        if (!text) {
            continue;
        }
        for (const std::string_view word : split(*text, ' ')) {
            if (const auto child = number_in<pid_t>(word)) {
                children.push_back(*child);
            }
        }
    }
    return children;
}

bool kernel_lists_children() {
    static const bool kThere = ::access("/proc/thread-self/children", R_OK) == 0;
    return kThere;
}

// For other kernels: each time that `top` is asked for, all processes are looked at anew.
ChildrenOf children_by_looking_around(pid_t top) {
    return [top, below = std::unordered_map<pid_t, std::vector<pid_t>>()](pid_t parent) mutable {
        if (parent == top) {
            below.clear();
            for (const ProcessFacts& facts : all_processes()) {
                below[facts.parent].push_back(facts.pid);
            }
        }
        return below[parent];
    };
}

}  // namespace

std::optional<std::string> read_whole(const std::string& path) {
    const Fd file(::open(path.c_str(), O_RDONLY | O_CLOEXEC));
    if (!file) {
        return std::nullopt;
    }
    std::string text;
    std::size_t size = 0;
    while (size < kMaxFileBytes) {
        text.resize(std::max<std::size_t>(1024, 2 * size));
        const ssize_t count = ::read(file.get(), text.data() + size, text.size() - size);
        if (count < 0 && errno == EINTR) {
            continue;
        }
        if (count <= 0) {
            break;
        }
        size += static_cast<std::size_t>(count);
    }
    text.resize(size);
    return text;
}

std::optional<ProcessFacts> parse_stat(std::string_view text) {
    const auto open = text.find(" (");
    const auto close = text.rfind(") ");
    if (open == std::string_view::npos || close == std::string_view::npos || close < open + 2) {
        return std::nullopt;
    }
    const std::vector<std::string_view> fields = split(trim(text.substr(close + 2)), ' ');
    if (fields.size() < 20 || fields[0].size() != 1) {  // proc(5): these are fields 3 (state) to 22 (starttime)
        return std::nullopt;
    }
    const auto pid = number_in<pid_t>(text.substr(0, open));
    const auto parent = number_in<pid_t>(fields[1]);
    const auto group = number_in<pid_t>(fields[2]);
    const auto session = number_in<pid_t>(fields[3]);
    const auto threads = number_in<int>(fields[17]);
    const auto start = number_in<std::uint64_t>(fields[19]);
    if (!pid || !parent || !group || !session || !threads || !start) {
        return std::nullopt;
    }
    ProcessFacts facts;
    facts.pid = *pid;
    facts.parent = *parent;
    facts.group = *group;
    facts.session = *session;
    facts.state = fields[0][0];
    facts.start_ticks = *start;
    facts.command = std::string(text.substr(open + 2, close - open - 2));
    constexpr std::size_t kEnvironmentEnd = 48;  // field 51, an address: the last thing that an exec puts in place
    facts.has_image = fields.size() > kEnvironmentEnd && fields[kEnvironmentEnd] != "0";
    constexpr std::size_t kFlags = 6;   // field 9
    constexpr unsigned kExiting = 0x4;  // PF_EXITING, include/linux/sched.h; unchanged since Linux 2.6
    facts.exiting = (number_in<unsigned>(fields[kFlags]).value_or(0) & kExiting) != 0;
    constexpr std::size_t kIgnored = 30;  // field 33
    facts.ignored_signals = fields.size() > kIgnored ? number_in<std::uint64_t>(fields[kIgnored]).value_or(0) : 0;
    const auto ticks_in = [&fields](std::size_t field) {
        return std::clamp<std::int64_t>(parse_integer(fields[field]).value_or(0), 0, INT64_MAX / 4);
    };
    facts.user_ticks = ticks_in(11);
    facts.cpu_ticks = facts.user_ticks + ticks_in(12) + ticks_in(13) + ticks_in(14);  // stime, cutime, cstime

    constexpr std::size_t kResident = 21;  // field 24
    facts.resident_pages = fields.size() > kResident ? parse_integer(fields[kResident]).value_or(0) : 0;
    constexpr std::size_t kExitCode = 49;  // field 52
    facts.wait_status = fields.size() > kExitCode ? number_in<int>(fields[kExitCode]).value_or(0) : 0;
    facts.ended = facts.state == 'X' || (facts.state == 'Z' && *threads <= 1);
    return facts;
}

std::optional<ProcessFacts> read_process(pid_t pid) {
    const auto text = read_whole(path_of(pid, "stat"));
    return text ? parse_stat(*text) : std::nullopt;
}

std::vector<ProcessFacts> all_processes() {
    std::vector<ProcessFacts> processes;
    for (const pid_t pid : numeric_entries("/proc")) {
        if (auto facts = read_process(pid)) {
            processes.push_back(std::move(*facts));
        }
    }
    return processes;
}

std::optional<ProcessFacts> read_thread(pid_t pid, pid_t thread) {
    const auto text = read_whole(path_of(pid, "task/" + std::to_string(thread) + "/stat"));
    return text ? parse_stat(*text) : std::nullopt;
}

bool all_threads_are_exiting(pid_t pid) {
    const std::vector<pid_t> threads = threads_of(pid);
    return std::all_of(threads.begin(), threads.end(), [pid](pid_t thread) {
        const auto facts = read_thread(pid, thread);
        return !facts || facts->exiting;  // one that has vanished was
    });
}

std::optional<ThreadActivity> read_activity(pid_t pid) {
    const std::string text = read_whole(path_of(pid, "status")).value_or("");
    const std::string_view state = status_field(text, "\nState:");
    const auto sleeps = number_in<std::uint64_t>(status_field(text, "\nvoluntary_ctxt_switches:"));
    const auto number = [&text](std::string_view key) {
        return number_in<pid_t>(status_field(text, key)).value_or(0);
    };
    if (state.empty()) {
        return std::nullopt;
    }
    return ThreadActivity{state.front(), sleeps.value_or(0), number("\nTgid:"), number("\nTracerPid:")};
}

std::vector<pid_t> threads_of(pid_t pid) {
    return numeric_entries(path_of(pid, "task"));
}

std::vector<int> descriptors_of(pid_t pid) {
    return numeric_entries(path_of(pid, "fd"));
}

std::optional<std::uint64_t> read_library_kib(pid_t pid) {
    return number_in<std::uint64_t>(status_field(read_whole(path_of(pid, "status")).value_or(""), "\nVmLib:"));
}

std::vector<pid_t> children_of(pid_t pid) {
    if (kernel_lists_children()) {
        return listed_children(pid);
    }
    std::vector<pid_t> children;
    for (const ProcessFacts& facts : all_processes()) {
        if (facts.parent == pid) {
            children.push_back(facts.pid);
        }
    }
    return children;
}

std::vector<pid_t> walk_down(pid_t top, const std::vector<pid_t>& spared, const ChildrenOf& children) {
    std::vector<pid_t> found;
    std::unordered_set<pid_t> seen(spared.begin(), spared.end());
    std::size_t before = 0;
    do {
        before = found.size();
        std::vector<pid_t> open{top};
        while (!open.empty()) {
            const pid_t parent = open.back();
            open.pop_back();
            for (const pid_t child : children(parent)) {
                if (seen.insert(child).second) {
                    found.push_back(child);
                    open.push_back(child);
                }
            }
        }
    } while (found.size() != before);
    return found;
}

std::vector<ProcessFacts> descendants_of(pid_t pid, const std::vector<pid_t>& spared) {
    const ChildrenOf children = kernel_lists_children() ? ChildrenOf(listed_children) : children_by_looking_around(pid);
    std::vector<ProcessFacts> found;
    for (const pid_t below : walk_down(pid, spared, children)) {
        if (auto facts = read_process(below)) {
            found.push_back(std::move(*facts));
        }
    }
    return found;
}

std::optional<int> spawn_serial(std::string_view environment, std::string_view nonce) {
    const std::string wanted = std::string(kSpawnIdVariable) + "=" + std::string(nonce) + ".";
    for (const std::string_view entry : split(environment, '\0')) {
        if (entry.substr(0, wanted.size()) == wanted) {
            const auto serial = number_in<int>(entry.substr(wanted.size()));
            if (serial && *serial >= 0) {
                return serial;
            }
        }
    }
    return std::nullopt;
}

std::optional<std::string> read_environment(pid_t pid) {
    return read_whole(path_of(pid, "environ"));
}

std::string settled_environment(pid_t pid) {
    constexpr int kLooks = 200;
    constexpr auto kPause = std::chrono::microseconds(200);
    int looks_with_image = 0;  // the first may have been at what comes after the exec, with the text from before
    for (int look = 0; look < kLooks && looks_with_image < 2; ++look) {
        auto text = read_environment(pid);
        if (!text || !text->empty()) {
            return std::move(text).value_or("");
        }
        const auto facts = read_process(pid);
        if (!facts || facts->ended) {
            break;
        }
        if (facts->has_image) {
            ++looks_with_image;
        } else {
            std::this_thread::sleep_for(kPause);
        }
    }
    return "";
}

bool has_unix_socket(pid_t pid, std::string_view name) {
    const std::string table = read_whole(path_of(pid, "net/unix")).value_or("");
    std::unordered_set<std::string> links;
    for (std::string_view line : split(table, '\n')) {  // it ends with the inode and the address
        if (const std::size_t at = line.find(name); at != std::string_view::npos) {
            line = line.substr(0, line.rfind(' ', at));
            links.insert("socket:[" + std::string(line.substr(line.rfind(' ') + 1)) + "]");
        }
    }
    return !links.empty() && std::ranges::any_of(numeric_entries(path_of(pid, "fd")), [pid, &links](int fd) {
        std::error_code error;
        return links.contains(std::filesystem::read_symlink(path_of(pid, "fd/" + std::to_string(fd)), error));
    });
}

std::optional<pid_t> uninterruptible_thread(pid_t pid) {
    for (const pid_t thread : numeric_entries(path_of(pid, "task"))) {
        const auto facts = read_thread(pid, thread);
        if (facts && facts->state == 'D') {
            return thread;
        }
    }
    return std::nullopt;
}

std::string read_wait_channel(pid_t thread) {
    const std::string name = read_whole(path_of(thread, "wchan")).value_or("");
    return name == "0" ? "" : name;
}

}  // namespace ddl::os
