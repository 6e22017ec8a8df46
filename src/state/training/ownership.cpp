#include "state/training/ownership.hpp"

#include <fcntl.h>
#include <sys/file.h>
#include <sys/stat.h>
#include <unistd.h>

#include <algorithm>
#include <array>
#include <filesystem>
#include <map>
#include <thread>

#include "base/concat.hpp"
#include "os/durable_file.hpp"
#include "os/snapshot_directory.hpp"
#include "os/write_all.hpp"
#include "state/io/io.hpp"
#include "state/training/directory.hpp"
#include "worker/keyboard_interrupt.hpp"

namespace ddl::state {
namespace {

// An owner on another host counts as dead if it has not touched its owner file for this long.
constexpr auto kOwnerSilence = 8 * wire::kOwnerHeartbeat;
constexpr std::chrono::milliseconds kLookAtOwners(100);
// How long a claim waits for an owner that is being stopped. It is shorter than the other ranks' wait for rank 0.
constexpr std::chrono::minutes kLongestEnding(4);
constexpr int kClaimAttempts = 4;
constexpr std::size_t kMaxOwnerTextBytes = 512;

// Returns the host's name and boot id, which identify the running kernel. The lock on an owner file tells whether its
// owner is alive only on the same kernel, because some file systems lock on each host separately, and NFS keeps the
// locks of a host that has died.
std::string this_kernel() {
    std::array<char, 256> host{};
    ::gethostname(host.data(), host.size() - 1);
    return concat({host.data(), " ", read_start_of_file("/proc/sys/kernel/random/boot_id", 64).value_or("\n")});
}

std::string owner_prefix(wire::TrainingKey key, wire::LaunchId launch) {
    return concat({wire::training_name(key), wire::kOwnerSuffix, std::to_string(launch), "-"});
}

std::vector<std::string> foreign_owners(const std::string& directory, wire::TrainingKey key, wire::LaunchId launch) {
    std::vector<std::string> owners = list_or_warn(directory, wire::training_name(key))[key].owners;
    std::erase_if(owners, [own = owner_prefix(key, launch)](const std::string& name) { return name.starts_with(own); });
    return owners;
}

enum class OwnerSign : std::uint8_t { kDead, kAlive, kUnknown };

// Finds out from the lock on an owner file whether the owner is alive. The answer is kUnknown for an owner on another
// kernel. An owner that was killed a moment ago may still hold its lock, so a held lock is retried for a short while.
OwnerSign ask_owner_lock(const std::string& path) {
    const Result<std::string> kernel = read_start_of_file(path, kMaxOwnerTextBytes);
    if (!kernel || !kernel->starts_with(this_kernel())) {
        return !kernel && kernel.error().is_missing ? OwnerSign::kDead : OwnerSign::kUnknown;
    }
    const os::Fd file(::open(path.c_str(), O_RDONLY | O_CLOEXEC));
    for (const worker::Deadline deadline(3 * kLookAtOwners); ::flock(file.get(), LOCK_SH | LOCK_NB) != 0;) {
        if (errno != EWOULDBLOCK || deadline.passed()) {
            return errno == EWOULDBLOCK ? OwnerSign::kAlive : OwnerSign::kUnknown;
        }
        std::this_thread::sleep_for(kLookAtOwners);
        worker::throw_if_interrupted();
    }
    return OwnerSign::kDead;
}

// Returns the file's modification time, or nullopt if the file is gone or cannot be examined. The file is opened first,
// because that makes an NFS client ask its server instead of using a cached time.
std::optional<std::pair<time_t, long>> touched_at(const std::string& path) {
    const os::Fd file(::open(path.c_str(), O_RDONLY | O_CLOEXEC));
    struct stat facts {};
    if ((file ? ::fstat(file.get(), &facts) : ::stat(path.c_str(), &facts)) != 0) {
        return std::nullopt;
    }
    return std::pair(facts.st_mtim.tv_sec, facts.st_mtim.tv_nsec);
}

// Whether the owner of this owner file will keep running. Returns false if the file is gone, or if it says that the
// owner is being stopped, in which case the caller waits for the owner to end.
bool is_staying(const std::string& path) {
    const Result<std::string> text = read_start_of_file(path, kMaxOwnerTextBytes);
    return text ? !text->ends_with(wire::kOwnerIsEnding) : !text.error().is_missing;
}

// Watches the owner files for up to kOwnerSilence, and returns true as soon as the modification time of one changes.
// Only a change counts, so the hosts' clocks need not agree. A file is watched until it is known to be gone.
bool is_any_touched(std::vector<std::string> paths) {
    std::map<std::string, std::pair<time_t, long>> first_times;
    for (const worker::Deadline deadline(kOwnerSilence); !paths.empty() && !deadline.passed();) {
        for (const std::string& path : paths) {
            if (const auto time = touched_at(path); time && first_times.emplace(path, *time).first->second != *time) {
                return true;
            }
        }
        std::this_thread::sleep_for(kLookAtOwners);
        worker::throw_if_interrupted();
        std::erase_if(paths, os::is_absent);
    }
    return false;
}

// Warns that an operation on an owner file has failed. There is no warning if the directory is missing or read-only,
// because this job then cannot damage another job's training in it.
void warn_of_owner_file(int error, std::string_view action, const std::string& directory) {
    if (error != 0 && error != EROFS && error != EACCES && error != ENOENT && error != ENOTDIR) {
        warn_once_per_process(
            concat({"snapshots: cannot ", action, " in ", directory, ": ", std::generic_category().message(error)}));
    }
}

bool does_any_owner_stay(const std::string& directory, const std::vector<std::string>& owners) {
    const auto stays = [&directory](const std::string& name) {
        return is_staying(concat({directory, "/", name}));
    };
    for (const worker::Deadline deadline(kLongestEnding); is_any_owner_alive(directory, owners);) {
        if (deadline.passed() || std::ranges::any_of(owners, stays)) {
            return true;
        }
    }
    return false;
}

}  // namespace

bool is_training_running(const std::string& directory, wire::TrainingKey key, wire::LaunchId launch) {
    return does_any_owner_stay(directory, foreign_owners(directory, key, launch));
}

OwnerClaim add_owner(const std::string& directory, wire::TrainingKey key, wire::LaunchId launch) {
    std::error_code ignored;
    os::create_snapshot_directory(directory, ignored);
    OwnerClaim claim{owner_prefix(key, launch) + std::to_string(random_word() >> 32U)};
    claim.lock.reset(::open((directory + "/" + claim.name).c_str(), O_RDWR | O_CREAT | O_EXCL | O_CLOEXEC, 0666));
    if (!claim.lock) {
        warn_of_owner_file(errno, "claim the training against other jobs", directory);
        return {};
    }
    // Write the kernel's name only after taking the lock. Otherwise another job on this host could find the name in an
    // unlocked file, and conclude that the owner is dead. If the name is missing, other jobs watch the file's time.
    if (::flock(claim.lock.get(), LOCK_EX | LOCK_NB) == 0) {
        static_cast<void>(os::write_all(claim.lock.get(), this_kernel()));
    }
    return claim;
}

// Each launch creates its owner file first and then looks for others. So if two launches claim a training at the same
// time, at least one sees the other's file. That launch removes its own file, and tries again after a random delay.
std::optional<OwnerClaim> claim_training(const std::string& directory, wire::TrainingKey key, wire::LaunchId launch) {
    for (int attempt = 0; attempt < kClaimAttempts; ++attempt) {
        const std::vector<std::string> earlier = foreign_owners(directory, key, launch);
        if (does_any_owner_stay(directory, earlier)) {
            return std::nullopt;
        }
        for (const std::string& name : earlier) {
            warn_of_owner_file(os::remove_file(concat({directory, "/", name})), "remove an owner file", directory);
        }
        OwnerClaim claim = add_owner(directory, key, launch);
        const auto is_dead = [&earlier](const std::string& name) {
            return std::ranges::count(earlier, name) > 0;
        };
        if (claim.name.empty() || std::ranges::all_of(foreign_owners(directory, key, launch), is_dead)) {
            return claim;
        }
        // Close the file before removing it, because Mountpoint for S3 cannot remove a file that is open for writing.
        claim.lock.reset();
        warn_of_owner_file(os::remove_file(concat({directory, "/", claim.name})), "remove an owner file", directory);
        std::this_thread::sleep_for(std::chrono::milliseconds(random_word() % 200));
    }
    return std::nullopt;
}

std::string find_owner_file(const std::string& directory, wire::TrainingKey key, wire::LaunchId launch) {
    const std::vector<std::string> owners = list_or_warn(directory, owner_prefix(key, launch))[key].owners;
    return owners.empty() ? "" : owners.front();
}

bool is_any_owner_alive(const std::string& directory, const std::vector<std::string>& owners) {
    std::vector<std::string> unknown;
    for (const std::string& name : owners) {
        const std::string path = concat({directory, "/", name});
        const OwnerSign sign = ask_owner_lock(path);
        if (sign == OwnerSign::kAlive) {
            return true;
        }
        if (sign == OwnerSign::kUnknown) {
            unknown.push_back(path);
        }
    }
    return is_any_touched(std::move(unknown));
}

}  // namespace ddl::state
