#include "run/access/token_file.hpp"

#include <fcntl.h>
#include <sys/stat.h>
#include <sys/vfs.h>
#include <unistd.h>

#include <algorithm>
#include <array>
#include <cerrno>
#include <cstdio>
#include <cstring>
#include <filesystem>

#include "base/concat.hpp"
#include "base/small_file.hpp"
#include "os/fd.hpp"
#include "os/host.hpp"
#include "os/leftovers.hpp"
#include "plan/rendezvous/token.hpp"

namespace ddl::run {
namespace {

// Whether the innermost folder of `path` that can be seen belongs to this user. A token in another user's folder would
// lock that user out, as after `sudo -E`. In a folder such as /tmp, it would lock out all other users.
bool lies_in_own_folder(std::filesystem::path path) {
    struct stat info {};
    while (::stat(path.c_str(), &info) != 0) {
        if (!path.has_relative_path()) {
            return false;
        }
        path = path.parent_path();
    }
    return S_ISDIR(info.st_mode) && info.st_uid == ::geteuid() && (info.st_mode & S_ISVTX) == 0;
}

}  // namespace

Result<plan::SecretFile> read_secret(const std::string& path) {
    const Result<std::string> bytes = read_small_bytes(path);
    const Result<std::string> text = bytes ? text_of_file(*bytes, path) : bytes;
    if (!text) {
        return unexpected(text.error());
    }
    struct stat info {};
    const bool others_read = ::stat(path.c_str(), &info) == 0 && (info.st_mode & (S_IRGRP | S_IROTH)) != 0;
    return plan::SecretFile{*text, others_read, *text != *bytes};
}

std::string draw_token() {
    constexpr int kTokenBytes = 32;
    return os::random_hex(kTokenBytes);
}

Result<bool> write_token(const std::string& path, std::string_view text, bool replace) {
    const std::size_t slash = path.rfind('/');
    if (const std::error_code error = slash == std::string::npos || slash == 0
                                          ? std::error_code()
                                          : os::make_directories(path.substr(0, slash))) {
        return fail(error.message());
    }
    const std::string draft = path + "." + os::random_hex(8);
    const std::string line = concat({text, "\n"});
    const os::Fd file(::open(draft.c_str(), O_WRONLY | O_CREAT | O_EXCL | O_CLOEXEC, S_IRUSR | S_IWUSR));
    errno = file ? ENOSPC : errno;  // A short write does not set errno, so preset it to ENOSPC for that case.
    const bool is_written =
        file && ::write(file.get(), line.data(), line.size()) == std::ssize(line) && ::fsync(file.get()) == 0;
    const bool is_placed = is_written && (replace ? std::rename : ::link)(draft.c_str(), path.c_str()) == 0;
    const int error = errno;
    ::unlink(draft.c_str());
    if (!is_placed && error != EEXIST) {
        return fail(std::strerror(error));
    }
    return is_placed;
}

Result<std::string> make_automatic_token(std::string& path) {
    const bool is_hidden = ::access(path.c_str(), F_OK) != 0 && errno == EACCES;
    const bool is_own = !path.empty() && lies_in_own_folder(std::filesystem::path(path).parent_path());
    if (is_hidden && is_own) {
        return fail("cannot look for the token " + path + ": " + std::strerror(EACCES) +
                    "; make its folders readable, or pass --token-file");
    }
    const std::string drawn = draw_token();
    if (!is_own || !write_token(path, concat({plan::kAutomaticMark, drawn}), false)) {
        path.clear();
        return drawn;
    }
    // Another node may have been first, so the file decides.
    const Result<plan::SecretFile> file = read_secret(path);
    const Result<plan::Token> token = file ? plan::parse_token(file->text, path) : unexpected(file.error());
    return token ? Result<std::string>(token->text) : unexpected(token.error());
}

// The numbers are those of statfs(2), and of the file systems' own headers. FUSE and 9p are left out, because they also
// hold the private files of rootless containers and of gVisor.
bool is_on_network(const std::string& path) {
    constexpr std::array<std::uint32_t, 12> kNetworkTypes{
        0x6969,      // NFS
        0x0BD00BD0,  // Lustre
        0x47504653,  // GPFS
        0x19830326,  // BeeGFS
        0x00C36400,  // CephFS
        0xFF534D42,  // CIFS
        0xFE534D42,  // SMB2
        0x5346414F,  // OpenAFS
        0xAAD7AAEA,  // PanFS
        0x01161970,  // GFS2
        0x7461636F,  // OCFS2
        0x18031977,  // WekaFS
    };
    struct statfs facts {};
    return !path.empty() && (::statfs(path.c_str(), &facts) != 0 ||
                             std::ranges::count(kNetworkTypes, static_cast<std::uint32_t>(facts.f_type)) > 0);
}

}  // namespace ddl::run
