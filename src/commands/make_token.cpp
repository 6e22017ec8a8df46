// Implements `ddlaunch token`, which creates the token file that this user's later jobs find automatically.
#include <fcntl.h>
#include <sys/stat.h>
#include <unistd.h>

#include <cerrno>
#include <cstdio>
#include <cstring>

#include "commands/subcommands.hpp"
#include "os/fd.hpp"
#include "os/host.hpp"
#include "os/leftovers.hpp"
#include "plan/rendezvous/token.hpp"

namespace ddl::commands {
namespace {

constexpr int kNewTokenBytes = 32;

// Writes a new random token to `path`. The file is created atomically, so nodes that share a home directory and run
// this at the same time all end up with the same token. Returns false if the file exists and `replace` is false.
Result<bool> write_token(const std::string& path, bool replace) {
    const std::size_t slash = path.rfind('/');
    if (const std::error_code error = slash == std::string::npos || slash == 0
                                          ? std::error_code()
                                          : os::make_directories(path.substr(0, slash))) {
        return fail(error.message());
    }
    const std::string draft = path + "." + os::random_hex(8);
    const std::string text = os::random_hex(kNewTokenBytes) + "\n";
    const os::Fd file(::open(draft.c_str(), O_WRONLY | O_CREAT | O_EXCL | O_CLOEXEC, S_IRUSR | S_IWUSR));
    errno = file ? ENOSPC : errno;  // A short write does not set errno, so preset it to ENOSPC for that case.
    const bool is_written =
        file && ::write(file.get(), text.data(), text.size()) == std::ssize(text) && ::fsync(file.get()) == 0;
    const bool is_placed = is_written && (replace ? std::rename : ::link)(draft.c_str(), path.c_str()) == 0;
    const int error = errno;
    ::unlink(draft.c_str());
    if (!is_placed && error != EEXIST) {
        return fail(std::strerror(error));
    }
    return is_placed;
}

}  // namespace

int perform(const plan::MakeToken& wish, const plan::HostFacts& host) {
    const std::string path = wish.output.empty() ? plan::standard_token_path(host) : wish.output;
    if (path.empty()) {
        return complain({"token: neither HOME nor XDG_CONFIG_HOME is set; try --output FILE"});
    }
    const Result<bool> is_new = write_token(path, wish.force);
    if (!is_new) {
        return complain({"token: cannot write " + path + ": " + is_new.error().message});
    }
    if (!*is_new) {
        const Result<plan::Token> kept = plan::find_token(path, host);
        return kept ? print(path + " holds a token already; --force replaces it.\n")
                    : complain({"token: " + path + " exists, but holds no token; --force replaces it"});
    }
    return print("Wrote " + path + ".\n" +
                 (wish.output.empty() ? "Your multi-node jobs use it from now on. If the nodes do not share this "
                                        "directory, copy the file to each.\n"
                                      : "Pass it to every node with --token-file.\n"));
}

}  // namespace ddl::commands
