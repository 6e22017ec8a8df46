#include "run/output/stdout_purpose.hpp"

#include <sys/stat.h>
#include <unistd.h>

#include <filesystem>
#include <system_error>

#include "os/procfs.hpp"

namespace ddl::run {
namespace {

std::filesystem::path descriptors_of(pid_t pid) {
    return "/proc/" + std::to_string(pid) + "/fd";
}

// Returns the target of a link in /proc/PID/fd, or "" if the descriptor is closed or belongs to another user.
std::string name_of_descriptor(const std::filesystem::path& link) {
    std::error_code unreadable;
    return std::filesystem::read_symlink(link, unreadable).string();
}

// Whether the process has `pipe` open for reading. The permission bits of a link in /proc/PID/fd show the mode in which
// the descriptor was opened (see proc(5)).
bool reads_from(pid_t pid, const std::string& pipe) {
    std::error_code error;
    for (std::filesystem::directory_iterator it(descriptors_of(pid), error), end; !error && it != end;
         it.increment(error)) {
        struct stat link {};
        if (name_of_descriptor(it->path()) == pipe && ::lstat(it->path().c_str(), &link) == 0 &&
            (link.st_mode & S_IRUSR) != 0) {
            return true;
        }
    }
    return false;
}

bool are_two_pipes(const StreamFacts& facts) {
    return facts.out.starts_with("pipe:") && facts.err.starts_with("pipe:") && facts.out != facts.err;
}

std::optional<PipeCreator> find_creator(const StreamFacts& ours) {
    for (auto ancestor = os::read_process(::getppid()); ancestor; ancestor = os::read_process(ancestor->parent)) {
        const bool shares_stderr = name_of_descriptor(descriptors_of(ancestor->pid) / "2") == ours.err;
        if (!shares_stderr || name_of_descriptor(descriptors_of(ancestor->pid) / "1") != ours.out) {
            return PipeCreator{ancestor->command, ancestor->session == ::getsid(0), shares_stderr,
                               reads_from(ancestor->pid, ours.err)};
        }
    }
    return std::nullopt;
}

}  // namespace

StreamFacts read_stream_facts(int out, int err) {
    const std::filesystem::path own = "/proc/self/fd";
    StreamFacts facts{name_of_descriptor(own / std::to_string(out)), name_of_descriptor(own / std::to_string(err))};
    facts.creator = are_two_pipes(facts) ? find_creator(facts) : std::nullopt;
    return facts;
}

bool is_log_pipe(const StreamFacts& facts) {
    const PipeCreator creator = facts.creator.value_or(PipeCreator{});
    // A parent that captures our output may parse it as data. A service also captures output, but only to log it, and
    // is recognized by starting its child in a new session.
    const bool is_data = creator.shares_stderr || (creator.reads_stderr && creator.is_in_our_session);
    // slurmstepd would look like a consumer of data by both tests, although it only logs: it keeps a task in its own
    // session, and shares the task's stderr to write its own errors there.
    return are_two_pipes(facts) && (!is_data || creator.command == "slurmstepd");
}

}  // namespace ddl::run
