#include "state/engine/staging.hpp"

#include <fcntl.h>
#include <sys/stat.h>
#include <sys/statvfs.h>
#include <sys/sysinfo.h>
#include <unistd.h>

#include <algorithm>
#include <cerrno>
#include <string>
#include <system_error>

#include "base/concat.hpp"
#include "os/durable_file.hpp"
#include "os/unix_socket.hpp"
#include "state/engine/session.hpp"

namespace ddl::state {
namespace {

namespace fs = std::filesystem;

// If the files' size is unknown, the tmpfs is used only if at least 1/8 of the machine's memory is free in it. By
// default a tmpfs may take half of the memory, but in a container it is often much smaller.
constexpr std::uint64_t kAmpleShareOfMemory = 8;

bool has_room_in_memory(const AgentParts& agent, const fs::path& folder, std::optional<std::uint64_t> bytes) {
    struct statvfs files {};
    struct sysinfo machine {};
    if (folder.empty() || ::statvfs(folder.parent_path().c_str(), &files) != 0 || ::sysinfo(&machine) != 0) {
        return false;
    }
    const std::uint64_t room = std::min<std::uint64_t>(files.f_bavail * files.f_frsize, agent.memory_room());
    return bytes ? *bytes <= room / 2 : room >= machine.totalram * machine.mem_unit / kAmpleShareOfMemory;
}

bool make_private_folder(const fs::path& folder) {
    struct stat facts {};
    ::mkdir(folder.c_str(), S_IRWXU);
    return ::lstat(folder.c_str(), &facts) == 0 && S_ISDIR(facts.st_mode) && facts.st_uid == ::geteuid();
}

void move_file_into(StateBuffer& part, const fs::path& file, const std::string& name) {
    ByteStream source(os::Fd(::open(file.c_str(), O_RDONLY | O_CLOEXEC)), file);
    // The file's pages are freed while it is read, by punching holes. That is skipped if the file has another hard
    // link.
    const os::Fd for_freeing(fs::hard_link_count(file) == 1 ? ::open(file.c_str(), O_WRONLY | O_CLOEXEC) : -1);
    const std::uint64_t size = fs::file_size(file);
    part.append(encode_file_head(name, size));
    part.append(size, [&source, &for_freeing](std::span<char> piece, std::uint64_t offset) {
        if (!source.fill(piece, {})) {
            throw_checkpoint_error(source.name() + " has changed after done()");
        }
        ::fallocate(for_freeing.get(), FALLOC_FL_PUNCH_HOLE | FALLOC_FL_KEEP_SIZE, static_cast<off_t>(offset),
                    std::ssize(piece));
    });
}

}  // namespace

StagingFolder::StagingFolder(const AgentParts& agent, wire::SnapshotId snapshot, std::optional<std::uint64_t> bytes)
    : owner_(::getpid()) {
    // Use the next run number in the folder's name, so that cleanup skips this folder until the next round.
    ++snapshot.run;
    const fs::path in_memory = agent.staging_directory();
    const std::string name = concat({wire::to_text(snapshot), ".files", std::to_string(random_word())});
    const bool fits = has_room_in_memory(agent, in_memory, bytes) && make_private_folder(in_memory);
    std::error_code error;
    const fs::path on_disk = debug_snapshot().empty() ? fs::path(agent.directory()) : fs::temp_directory_path(error);
    if (path_ = (fits ? in_memory : on_disk) / name; !fs::create_directories(path_, error)) {
        const std::string why = concat({"cannot create ", path_.native(), ": ", error.message()});
        // Fall back to memory. The space there may be too small, but trying is better than failing now.
        if (path_ = in_memory / name; !make_private_folder(in_memory) || !fs::create_directories(path_, error)) {
            throw NoRoom(why);
        }
    }
}

StagingFolder::~StagingFolder() {
    if (std::error_code ignored; owner_ == ::getpid()) {
        fs::remove_all(path_, ignored);
    }
}

// The entries are sorted, because the nodes compare the checksums of their replicated parts and need the same order.
void StagingFolder::move_into(StateBuffer& part) const try {
    std::vector<fs::path> entries{fs::recursive_directory_iterator(path_), fs::recursive_directory_iterator()};
    std::ranges::sort(entries);
    for (const fs::path& entry : entries) {
        const std::string name = entry.lexically_relative(path_);
        if (fs::is_directory(fs::symlink_status(entry))) {
            part.append(encode_file_head(name + '/', 0));
        } else if (fs::is_regular_file(fs::symlink_status(entry))) {
            move_file_into(part, entry, name);
            fs::remove(entry);
        } else {
            throw_checkpoint_error(name + " in the snapshot's folder is neither a file nor a folder");
        }
    }
} catch (const fs::filesystem_error& error) {
    throw_checkpoint_error(error.what());
}

void StagingFolder::fill(const std::vector<PartFile>& files) const {
    for (const auto& [name, bytes] : files) {
        const fs::path path = path_ / name;
        if (!name.ends_with('/')) {
            errno = os::write_and_close(path, O_CREAT | O_EXCL, bytes);
        } else if (::mkdir(path.c_str(), 0777) == 0 || errno == EEXIST) {
            continue;
        }
        if (errno != 0) {
            throw_with_errno("cannot write " + path.native());
        }
    }
}

void StagingFolder::remove_leftovers(const AgentParts& agent, std::uint64_t generation) {
    std::error_code ignored;
    for (fs::directory_iterator entry(agent.staging_directory(), ignored); entry != fs::directory_iterator();
         entry.increment(ignored)) {
        const auto snapshot = wire::snapshot_in_name(entry->path().filename().native());
        if (snapshot && snapshot->generation != generation) {
            fs::remove_all(entry->path(), ignored);
        }
    }
}

}  // namespace ddl::state
