#include "run/output/result_file.hpp"

#include <fcntl.h>
#include <sys/file.h>
#include <sys/stat.h>
#include <unistd.h>

#include <array>
#include <cerrno>
#include <cstring>
#include <ctime>

#include "os/fd.hpp"
#include "os/write_all.hpp"
#include "run/output/report.hpp"
#include "wire/error_report.hpp"

namespace ddl::run {
namespace {

std::optional<FileState> state_of(const os::Fd& file) {
    constexpr std::int64_t kNanoseconds = 1'000'000'000;
    struct stat info {};
    if (!file || ::fstat(file.get(), &info) != 0 || !S_ISREG(info.st_mode)) {
        return std::nullopt;
    }
    return FileState{info.st_size, info.st_mtim.tv_sec * kNanoseconds + info.st_mtim.tv_nsec};
}

// The nodes of a job end at the same moment, with texts of different lengths. A file system without locks, or a holder
// that does not let go, must not cost the result.
void take_turn(const os::Fd& file) {
    constexpr int kTries = 200;
    constexpr timespec kPause{0, 5'000'000};
    for (int i = 0; i < kTries && ::flock(file.get(), LOCK_EX | LOCK_NB) != 0 && errno == EWOULDBLOCK; ++i) {
        ::nanosleep(&kPause, nullptr);
    }
}

bool knows_better(const FileText& target) {
    if (target.better_mark.empty()) {
        return true;
    }
    const os::Fd file(::open(target.path.c_str(), O_RDONLY | O_CLOEXEC | O_NONBLOCK));
    std::array<char, 512> start{};
    const ssize_t count = file ? ::read(file.get(), start.data(), start.size()) : 0;
    return count > 0 && std::string_view(start.data(), static_cast<std::size_t>(count)).find(target.better_mark) !=
                            std::string_view::npos;
}

// Returns 0 or an errno.
int overwrite(const os::Fd& file, const FileText& target) {
    if (state_of(file)) {
        take_turn(file);
        const FileState now = state_of(file).value_or(FileState{});
        if (target.if_still && now.size > 0 && now != *target.if_still && knows_better(target)) {
            return 0;
        }
        if (::ftruncate(file.get(), 0) != 0) {
            return errno;
        }
    }
    return os::write_all(file.get(), target.text);
}

}  // namespace

Result<std::optional<FileState>> check_result_file(const std::string& path) {
    constexpr int kFlags = O_WRONLY | O_CREAT | O_APPEND | O_CLOEXEC | O_NONBLOCK;
    const os::Fd file(::open(path.c_str(), kFlags, 0666));
    if (!file && errno != ENXIO) {  // a pipe's reader may come until the end
        return fail("--result-file: cannot open " + path + ": " + std::strerror(errno));
    }
    return state_of(file);
}

FileText result_text(const std::string& path, const wire::JobOver& over, const std::optional<FileState>& at_start,
                     const wire::JobStatus& past, bool coordinates, const std::vector<wire::ResumeNote>& resumes,
                     const std::string& stopped_by) {
    const bool by_coordinator = coordinates && !over.without_quorum;
    return {"--result-file", path, result_json(over, os::wall_now(), past, by_coordinator, resumes, stopped_by) + "\n",
            by_coordinator ? std::nullopt : at_start, over.without_quorum ? "" : "\n  \"coordinator\": true,"};
}

FileText own_error_text(const std::string& path, const wire::JobOver& over) {
    return {wire::kErrorFileVariable, path,
            wire::error_report(over.why, failure_report(over, over.exit_code), std::time(nullptr)), std::nullopt};
}

Result<void> replace_file(const FileText& target) {
    const os::Fd file(::open(target.path.c_str(), O_WRONLY | O_CREAT | O_CLOEXEC | O_NONBLOCK, 0666));
    int error = file ? overwrite(file, target) : errno;
    if (error == EPERM) {  // a mount of S3 replaces an object, but changes none
        ::unlink(target.path.c_str());
        const os::Fd fresh(::open(target.path.c_str(), O_WRONLY | O_CREAT | O_TRUNC | O_CLOEXEC, 0666));
        error = fresh ? os::write_all(fresh.get(), target.text) : errno;
    }
    if (error != 0) {
        return fail("cannot write " + target.what + " " + target.path + ": " + std::strerror(error));
    }
    return {};
}

}  // namespace ddl::run
