#include "os/cgroup.hpp"

#include <fcntl.h>
#include <glob.h>
#include <sys/stat.h>
#include <unistd.h>

#include <algorithm>
#include <cerrno>
#include <chrono>
#include <cstdlib>
#include <filesystem>
#include <thread>
#include <utility>
#include <vector>

#include "base/text.hpp"
#include "os/durable_file.hpp"
#include "os/procfs.hpp"

namespace ddl::os {
namespace {

// proc(5): blanks and backslashes in mountinfo are written as three octal digits.
std::string unescaped(std::string_view text) {
    std::string plain;
    for (std::size_t i = 0; i < text.size(); ++i) {
        if (text[i] == '\\' && i + 3 < text.size()) {
            plain += static_cast<char>(std::strtol(std::string(text.substr(i + 1, 3)).c_str(), nullptr, 8));
            i += 3;
        } else {
            plain += text[i];
        }
    }
    return plain;
}

bool names(std::string_view list, std::string_view word, char separator = ',') {
    const auto words = split(list, separator);
    return std::find(words.begin(), words.end(), word) != words.end();
}

// cgroups(7): each line is hierarchy:controllers:group; version 2 has no controllers there.
std::optional<std::string_view> own_group(std::string_view cgroup, std::string_view controller) {
    for (const std::string_view line : split(cgroup, '\n')) {
        const auto first = line.find(':');
        const auto second = line.find(':', first + 1);
        if (first == std::string_view::npos || second == std::string_view::npos) {
            continue;
        }
        const std::string_view controllers = line.substr(first + 1, second - first - 1);
        if (controller.empty() ? line.substr(0, second) == "0:" : names(controllers, controller)) {
            return line.substr(second + 1);
        }
    }
    return std::nullopt;
}

// The part of `group` below the directory that is mounted; nullopt when it lies outside.
std::optional<std::string_view> below(std::string_view group, std::string_view root) {
    if (root == "/") {
        return group == "/" ? "" : group;
    }
    if (group.substr(0, root.size()) != root || (group.size() > root.size() && group[root.size()] != '/')) {
        return std::nullopt;
    }
    return group.substr(root.size());
}

struct CgroupMount {
    std::string_view root;  // the group that is mounted
    std::string point;
};

// An empty `controller` stands for version 2.
std::vector<CgroupMount> cgroup_mounts(std::string_view mountinfo, std::string_view controller) {
    const std::string_view type = controller.empty() ? "cgroup2" : "cgroup";
    std::vector<CgroupMount> mounts;
    for (const std::string_view line : split(mountinfo, '\n')) {
        const auto separator = line.find(" - ");
        if (separator == std::string_view::npos) {
            continue;
        }
        // proc(5): 4th the root, 5th the mount point; behind the separator type, source and the hierarchy's options
        const auto fields = split(line.substr(0, separator), ' ');
        const auto more = split(line.substr(separator + 3), ' ');
        if (fields.size() < 5 || more.size() < 3 || more[0] != type ||
            (!controller.empty() && !names(more[2], controller))) {
            continue;
        }
        mounts.push_back({fields[3], unescaped(fields[4])});
    }
    return mounts;
}

std::optional<std::string> directory_of(std::string_view mountinfo, std::string_view cgroup,
                                        std::string_view controller) {
    const auto group = own_group(cgroup, controller);
    for (const CgroupMount& mount : cgroup_mounts(mountinfo, controller)) {
        if (const auto rest = group ? below(*group, mount.root) : std::nullopt) {
            return mount.point + std::string(*rest);
        }
    }
    return std::nullopt;
}

// A mount above this process's cgroup namespace has a "/.." in its root for each group between, whose name is hidden:
// cgroup_namespaces(7). Returns the group at that depth that lists this process, or else the mount point.
std::optional<std::string> search_own_group(const CgroupMount& mount, std::string_view group) {
    if (!mount.root.ends_with("/..")) {
        return std::nullopt;
    }
    std::string pattern = mount.point;
    for (auto depth = std::ranges::count(mount.root, '/'); depth > 0; --depth) {
        pattern += "/*";
    }
    pattern += group == "/" ? "" : group;
    glob_t matches{};
    ::glob(pattern.c_str(), GLOB_ONLYDIR, nullptr, &matches);
    const std::vector<std::string> candidates(matches.gl_pathv, matches.gl_pathv + matches.gl_pathc);
    ::globfree(&matches);
    const auto own = std::ranges::find_if(candidates, [](const std::string& directory) {
        return names(read_whole(directory + "/cgroup.procs").value_or(""), std::to_string(::getpid()), '\n');
    });
    return own != candidates.end() ? *own : mount.point;
}

}  // namespace

std::optional<std::string> own_group_directory(std::string_view mountinfo, std::string_view cgroup) {
    return directory_of(mountinfo, cgroup, "");
}

std::optional<std::string> own_memory_group_directory(std::string_view mountinfo, std::string_view cgroup) {
    return directory_of(mountinfo, cgroup, "memory");
}

std::optional<std::string> own_cpu_group_directory(std::string_view mountinfo, std::string_view cgroup) {
    return directory_of(mountinfo, cgroup, "cpu");
}

// Above the mount point there is no cgroup.procs.
std::vector<std::string> group_and_parents(const std::optional<std::string>& group) {
    std::vector<std::string> groups;
    for (std::string path = group.value_or(""); !path.empty() && ::access((path + "/cgroup.procs").c_str(), F_OK) == 0;
         path.erase(path.rfind('/'))) {
        groups.push_back(path);
    }
    return groups;
}

// One mount may cover another, so the one that shows the most groups counts.
std::vector<std::string> visible_own_groups(std::string_view mountinfo, std::string_view cgroup,
                                            std::string_view controller) {
    const auto group = own_group(cgroup, controller);
    if (!group) {
        return {};
    }
    std::vector<std::string> most;
    for (const CgroupMount& mount : cgroup_mounts(mountinfo, controller)) {
        const auto rest = below(*group, mount.root);
        auto groups = group_and_parents(rest ? mount.point + std::string(*rest) : search_own_group(mount, *group));
        if (groups.size() > most.size()) {
            most = std::move(groups);
        }
    }
    return most;
}

std::optional<WorkerCgroup> WorkerCgroup::create(const std::string& nonce) {
    if (std::getenv("SLURM_JOB_ID") != nullptr) {
        return std::nullopt;
    }
    const auto parent = own_group_directory(read_whole("/proc/self/mountinfo").value_or(""),
                                            read_whole("/proc/self/cgroup").value_or(""));
    if (!parent) {
        return std::nullopt;
    }
    const std::string path = *parent + "/ddlaunch-" + nonce;
    if (::mkdir(path.c_str(), 0755) != 0) {
        return std::nullopt;
    }
    WorkerCgroup group(path);
    const bool can_kill = ::access((path + "/cgroup.kill").c_str(), W_OK) == 0;
    return can_kill ? std::optional(std::move(group)) : std::nullopt;
}

WorkerCgroup::WorkerCgroup(WorkerCgroup&& other) noexcept
    : path_(std::exchange(other.path_, {})),
      round_(std::move(other.round_)),
      directory_(std::move(other.directory_)),
      rounds_(other.rounds_) {
}

// A process that outlives the job moves to the agent's own group. Otherwise nobody would ever remove this group.
WorkerCgroup::~WorkerCgroup() {
    constexpr auto kLeaving = std::chrono::milliseconds(20);
    const std::string members =
        round_.empty() || path_.empty() ? "" : read_whole(round_ + "/cgroup.procs").value_or("");
    for (const std::string_view pid : split(members, '\n')) {
        if (!pid.empty()) {
            static_cast<void>(write_and_close(path_ + "/../cgroup.procs", 0, pid));
        }
    }
    remove_cgroup(path_, kLeaving);
}

int WorkerCgroup::open_round() {
    if (!round_.empty()) {
        ::rmdir(round_.c_str());
    }
    round_ = path_ + "/" + std::to_string(rounds_++);
    ::mkdir(round_.c_str(), 0755);
    directory_.reset(::open(round_.c_str(), O_RDONLY | O_DIRECTORY | O_CLOEXEC));
    return directory_.get();
}

void WorkerCgroup::kill_round() const {
    kill_cgroup(round_);
}

void kill_cgroup(const std::string& path) {
    if (path.empty()) {
        return;
    }
    const Fd file(::open((path + "/cgroup.kill").c_str(), O_WRONLY | O_CLOEXEC));
    if (file && ::write(file.get(), "1", 1) < 0) {
        return;  // an empty or vanished group: nothing to end
    }
}

void remove_cgroup(const std::string& path, std::chrono::milliseconds patience) {
    const auto give_up_at = std::chrono::steady_clock::now() + patience;
    std::error_code ignored;
    while (!path.empty() && ::rmdir(path.c_str()) != 0 && errno == EBUSY) {
        for (const auto& entry : std::filesystem::directory_iterator(path, ignored)) {
            if (entry.is_directory(ignored)) {
                ::rmdir(entry.path().c_str());
            }
        }
        if (::rmdir(path.c_str()) == 0 || std::chrono::steady_clock::now() >= give_up_at) {
            return;
        }
        std::this_thread::sleep_for(std::chrono::milliseconds(1));
    }
}

}  // namespace ddl::os
