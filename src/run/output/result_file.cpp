#include "run/output/result_file.hpp"

#include <fcntl.h>
#include <sys/file.h>
#include <sys/stat.h>
#include <unistd.h>

#include <algorithm>
#include <cerrno>
#include <cstring>
#include <ctime>

#include "os/fd.hpp"
#include "os/write_all.hpp"
#include "run/output/report.hpp"
#include "run/output/result_merge.hpp"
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
// Returns false if another writer still holds the lock.
bool take_turn(const os::Fd& file) {
    constexpr int kTries = 200;
    constexpr timespec kPause{0, 5'000'000};
    for (int i = 0; i < kTries; ++i) {
        if (::flock(file.get(), LOCK_EX | LOCK_NB) == 0 || errno != EWOULDBLOCK) {
            return true;
        }
        ::nanosleep(&kPause, nullptr);
    }
    return false;
}

std::string present_text(const std::string& path, std::int64_t size) {
    constexpr std::int64_t kMaxResultBytes = 64 << 20;
    const os::Fd file(::open(path.c_str(), O_RDONLY | O_CLOEXEC | O_NONBLOCK));
    std::string text(static_cast<std::size_t>(std::min(size, kMaxResultBytes)), '\0');
    const ssize_t count = file ? ::read(file.get(), text.data(), text.size()) : 0;
    text.resize(static_cast<std::size_t>(std::max<ssize_t>(count, 0)));
    return text;
}

bool knows_better(const std::string& present, const FileText& target) {
    const std::string& mark = target.better_mark;
    return mark.empty() || (present.find(mark) != std::string::npos && target.text.find(mark) == std::string::npos);
}

// Returns 0 or an errno.
int overwrite(const os::Fd& file, const FileText& target) {
    std::string text = target.text;
    if (state_of(file)) {
        const bool has_turn = take_turn(file);
        const FileState now = state_of(file).value_or(FileState{});
        if (target.if_still && now.size > 0 && now != *target.if_still) {
            const std::string present = present_text(target.path, now.size);
            const bool yields = knows_better(present, target);
            text = yields ? merged_results(present, text) : merged_results(text, present);
            if (text == present || (yields && !has_turn)) {
                return 0;
            }
        }
        if (::ftruncate(file.get(), 0) != 0) {
            return errno;
        }
    }
    return os::write_all(file.get(), text);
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
                     const std::string& stopped_by, const core::SavedWork& work) {
    const bool by_coordinator = coordinates && !over.without_quorum;
    return {"--result-file", path,
            result_json(over, os::wall_now(), past, by_coordinator, resumes, stopped_by, work) + "\n", at_start,
            over.without_quorum ? "" : "\n  \"coordinator\": true,"};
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
