#include "run/ended/record_folder.hpp"

#include <dirent.h>
#include <fcntl.h>
#include <sys/stat.h>

#include <algorithm>
#include <cerrno>
#include <cstdio>
#include <functional>
#include <memory>

#include "base/concat.hpp"
#include "base/small_file.hpp"
#include "base/text.hpp"
#include "os/fd.hpp"
#include "os/host.hpp"
#include "os/wall_clock.hpp"
#include "os/write_all.hpp"
#include "plan/host_facts.hpp"

namespace ddl::run {
namespace {

bool belongs_to(const std::string& path, uid_t user) {
    struct stat info {};
    return ::stat(path.c_str(), &info) == 0 && info.st_uid == user;
}

// Creates at most the last `levels` components of `path`, and returns whether the folder belongs to the current user.
// Nothing is created inside a folder of another user except root: under `sudo -E`, a ~/.local that belongs to root
// would lock out the owner of the home directory.
bool make_own_folder(const std::string& path, int levels) {
    if (levels > 0 && ::access(path.c_str(), F_OK) != 0) {
        const std::string parent = path.substr(0, std::max<std::size_t>(path.rfind('/'), 1));
        if (make_own_folder(parent, levels - 1) || belongs_to(parent, 0)) {
            ::mkdir(path.c_str(), 0700);
        }
    }
    return belongs_to(path, ::geteuid());
}

// Returns the paths of the record files in `folder`, newest first.
std::vector<std::string> record_paths(const std::string& folder) {
    std::vector<std::string> paths;
    const std::unique_ptr<DIR, int (*)(DIR*)> names(::opendir(folder.c_str()), ::closedir);
    while (const dirent* const entry = names ? ::readdir(names.get()) : nullptr) {
        const std::string_view name = entry->d_name;
        if (name.ends_with(".json") && parse_integer(name.substr(0, name.find('-')))) {
            paths.push_back(concat({folder, "/", name}));
        }
    }
    std::ranges::sort(paths, std::greater<>());
    return paths;
}

}  // namespace

std::string record_folder(const std::vector<std::string>& environment) {
    const std::string state(plan::lookup(environment, "XDG_STATE_HOME").value);
    const std::string home(plan::lookup(environment, "HOME").value);
    if (state.starts_with('/')) {
        return state + "/ddlaunch/jobs";
    }
    return home.starts_with('/') ? home + "/.local/state/ddlaunch/jobs" : "";
}

std::string store_job_record(const std::string& folder, const std::string& path, std::string_view text) {
    constexpr std::size_t kMaxRecords = 100;
    constexpr int kLevelsBelowHome = 4;
    if (!make_own_folder(folder, kLevelsBelowHome)) {
        return path;
    }
    const auto now_us = os::wall_now().time_since_epoch() / std::chrono::microseconds(1);
    const std::string fresh = concat({folder, "/", std::to_string(now_us), "-", os::random_hex(4), ".json"});
    // Rename before writing. Under its old name, the file could be removed at any time by another launch that takes it
    // for the oldest record.
    const bool has_fresh_name = path.empty() || std::rename(path.c_str(), fresh.c_str()) == 0 || errno == ENOENT;
    std::string own = has_fresh_name ? fresh : path;
    // Overwrite the file in place, which needs no new block on a full disk. It also avoids the slow flush that ext4
    // does for a file that was truncated to zero or renamed over another file.
    if (const os::Fd file(::open(own.c_str(), O_WRONLY | O_CREAT | O_NOFOLLOW | O_CLOEXEC, 0600));
        file && os::write_all(file.get(), text) == 0 && ::lseek(file.get(), 0, SEEK_END) > std::ssize(text)) {
        [[maybe_unused]] const int ignored = ::ftruncate(file.get(), std::ssize(text));
    }
    std::vector<std::string> others = record_paths(folder);
    // Never remove this launch's record, even if it looks oldest because this machine's clock is behind.
    std::erase(others, own);
    for (std::size_t i = kMaxRecords - 1; i < others.size(); ++i) {
        ::unlink(others[i].c_str());
    }
    return own;
}

std::vector<std::string> load_job_records(const std::string& folder) {
    std::vector<std::string> texts;
    for (const std::string& path : record_paths(folder)) {
        texts.push_back(belongs_to(path, ::geteuid()) ? read_small_file_within(path, {}).value_or("") : "");
    }
    return texts;
}

}  // namespace ddl::run
