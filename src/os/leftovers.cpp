#include "os/leftovers.hpp"

#include <dirent.h>
#include <fcntl.h>
#include <sys/socket.h>
#include <sys/stat.h>
#include <sys/un.h>
#include <unistd.h>

#include <cerrno>
#include <filesystem>
#include <memory>
#include <string_view>
#include <system_error>

#include "os/fd.hpp"
#include "os/host.hpp"
#include "os/ports.hpp"
#include "os/unix_socket.hpp"

namespace ddl::os {
namespace {

constexpr int kMostNames = 4096;  // other programs' files lie there, too
constexpr std::time_t kYoung = 60;
constexpr std::string_view kPrefix = "ddlaunch-";
constexpr std::string_view kSocket = ".sock";
constexpr const char* kBegan = "/began";  // in an MPI directory, whose own times change

bool is_ours(const std::string& path, mode_t kind, struct stat& info) {
    return !path.empty() && ::lstat(path.c_str(), &info) == 0 && (info.st_mode & S_IFMT) == kind &&
           info.st_uid == ::geteuid();
}

// Some file servers give a user's files another owner.
bool owns_new_files(uid_t owner, const std::string& folder) {
    if (owner == ::geteuid()) {
        return true;
    }
    std::string probe = folder + "ddlaunch-XXXXXX";
    const Fd file(::mkostemp(probe.data(), O_CLOEXEC));
    struct stat info {};
    const bool is_same = file && ::fstat(file.get(), &info) == 0 && info.st_uid == owner;
    if (file) {
        ::unlink(probe.c_str());
    }
    return is_same;
}

bool nobody_listens(const std::string& path) {
    sockaddr_un address{};
    address.sun_family = AF_UNIX;
    const Fd caller(::socket(AF_UNIX, SOCK_STREAM | SOCK_CLOEXEC | SOCK_NONBLOCK, 0));
    if (!caller || path.size() >= sizeof address.sun_path) {
        return false;
    }
    path.copy(address.sun_path, path.size());
    return ::connect(caller.get(), reinterpret_cast<const sockaddr*>(&address), sizeof address) != 0 &&
           errno == ECONNREFUSED;
}

// The kernel grants a write lease only on a file that nobody else has open or mapped.
bool is_unused(const std::string& path) {
    const Fd file(::open(path.c_str(), O_RDONLY | O_CLOEXEC | O_NOFOLLOW | O_NONBLOCK));
    return file && ::fcntl(file.get(), F_SETLEASE, F_WRLCK) == 0;
}

// (source: src/mpl/src/shm and src/mpid/ch4/shm/posix/posix_init.c of MPICH 5.0; src/misc/shmutils.cc of NCCL 2.28)
void remove_unused_segments(const std::string& folder, std::time_t since) {
    const std::unique_ptr<DIR, int (*)(DIR*)> names(::opendir(folder.c_str()), ::closedir);
    for (int i = 0; names && i < kMostNames; ++i) {
        const dirent* const entry = ::readdir(names.get());
        if (entry == nullptr) {
            return;
        }
        const std::string path = folder + "/" + entry->d_name;
        for (const char* prefix : {"mpich_shar_tmp", "mpich_shm_", "mpich_vci_", "Intel_MPI_", "nccl-"}) {
            struct stat info {};
            if (std::string_view(entry->d_name).starts_with(prefix) && is_ours(path, S_IFREG, info) &&
                info.st_ctime >= since && is_unused(path)) {
                ::unlink(path.c_str());
            }
        }
    }
}

}  // namespace

void remove_private_directory(const std::string& path) {
    struct stat info {};
    if (is_ours(path, S_IFDIR, info)) {
        std::error_code nobody_to_tell;
        std::filesystem::remove_all(path, nobody_to_tell);
    }
}

void remove_socket(const std::string& path) {
    struct stat info {};
    if (is_ours(path, S_IFSOCK, info)) {
        ::unlink(path.c_str());
    }
}

std::string default_log_directory_name() {
    return "ddlaunch-logs-" + uid_in_file_names();
}

std::error_code make_directories(const std::string& path) {
    std::error_code error;
    const std::string name = "/" + default_log_directory_name();
    if (const std::size_t at = (path + "/").find(name + "/"); at != std::string::npos) {
        const std::string logs = path.substr(0, at + name.size());
        std::filesystem::create_directories(path.substr(0, at + 1), error);
        if (::mkdir(logs.c_str(), S_IRWXU) != 0 && errno != EEXIST) {
            return {errno, std::generic_category()};
        }
        struct stat info {};  // of a link itself: the user may have sent the logs elsewhere
        if (::lstat(logs.c_str(), &info) != 0 || !owns_new_files(info.st_uid, path.substr(0, at + 1))) {
            return std::make_error_code(std::errc::permission_denied);
        }
        if (S_ISDIR(info.st_mode) && (info.st_mode & (S_IRWXG | S_IRWXO)) != 0) {  // an earlier release has made it
            ::chmod(logs.c_str(), S_IRWXU);
        }
    }
    std::filesystem::create_directories(path, error);
    return error;
}

Result<bool> restore_directory(const std::string& path) {
    struct stat info {};
    if (is_ours(path, S_IFDIR, info)) {
        return false;
    }
    std::error_code error = make_directories(std::filesystem::path(path).parent_path());
    if (!error && ::mkdir(path.c_str(), S_IRWXU) != 0) {
        error.assign(errno, std::generic_category());
    }
    if (error && !is_ours(path, S_IFDIR, info)) {
        return fail(path + ": " + error.message());
    }
    return true;
}

std::string mpi_directory_of(const std::string& socket) {
    return socket.ends_with(kSocket) ? socket.substr(0, socket.size() - kSocket.size()) + ".mpi" : "";
}

Result<void> make_mpi_directory(const std::string& directory) {
    if (::mkdir(directory.c_str(), S_IRWXU) != 0 || ::mkdir((directory + kBegan).c_str(), S_IRWXU) != 0) {
        return fail("cannot make " + directory + ": " + std::generic_category().message(errno));
    }
    return {};
}

void remove_mpi_directory(const std::string& directory) {
    struct stat began {};
    if (is_ours(directory + kBegan, S_IFDIR, began)) {
        remove_unused_segments(directory.substr(0, directory.rfind('/')), began.st_ctime);
    }
    remove_private_directory(directory);
}

void clear_leftovers(const std::string& folder, std::time_t now) {
    const std::unique_ptr<DIR, int (*)(DIR*)> names(::opendir(folder.c_str()), ::closedir);
    for (int i = 0; names && i < kMostNames; ++i) {
        const dirent* const entry = ::readdir(names.get());
        if (entry == nullptr) {
            return;
        }
        const std::string_view name = entry->d_name;
        if (!name.starts_with(kPrefix) || !name.ends_with(kSocket)) {
            continue;
        }
        const std::string path = folder + "/" + std::string(name);
        struct stat info {};
        if (is_ours(path, S_IFSOCK, info) && info.st_ctime + kYoung < now && nobody_listens(path)) {
            remove_private_directory(path.substr(0, path.size() - kSocket.size()));
            remove_mpi_directory(mpi_directory_of(path));
            remove_private_directory(staging_directory_of(path));
            remove_unused_port_locks();
            remove_socket(path);
        }
    }
}

}  // namespace ddl::os
