#include "run/output/result_file.hpp"

#include <fcntl.h>
#include <sys/file.h>
#include <sys/stat.h>
#include <unistd.h>

#include <algorithm>
#include <cerrno>
#include <cstring>
#include <ctime>

#include "base/message_layout.hpp"
#include "os/fd.hpp"
#include "os/write_all.hpp"
#include "run/output/report.hpp"
#include "run/output/result_merge.hpp"
#include "wire/error_report.hpp"

namespace ddl::run {
namespace {

constexpr const char* kCoordinatorMark = "\n  \"coordinator\": true,";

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
// Returns 0 or an errno, which is EWOULDBLOCK if another writer still holds the lock.
int take_turn(const os::Fd& file) {
    constexpr int kTries = 200;
    constexpr timespec kPause{0, 5'000'000};
    for (int i = 0; i < kTries; ++i) {
        if (::flock(file.get(), LOCK_EX | LOCK_NB) == 0) {
            return 0;
        }
        if (errno != EWOULDBLOCK) {
            return errno;
        }
        ::nanosleep(&kPause, nullptr);
    }
    return EWOULDBLOCK;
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

// The file first grows by spaces, so that it holds a whole result even after SIGKILL or on a full disk.
int rewrite_in_place(const os::Fd& file, std::size_t present_size, const std::string& text) {
    const std::size_t size = std::max(present_size, text.size());
    ::lseek(file.get(), 0, SEEK_END);
    if (const int error = os::write_all(file.get(), std::string(size - present_size, ' ')); error != 0) {
        return error;
    }
    ::lseek(file.get(), 0, SEEK_SET);
    if (const int error = os::write_all(file.get(), text + std::string(size - text.size(), ' ')); error != 0) {
        return error;
    }
    return ::ftruncate(file.get(), static_cast<off_t>(text.size())) == 0 ? 0 : errno;
}

// On a file system without locks, only the coordinator amends a result.
int merge_into_file(const os::Fd& file, const std::string& present, const FileText& target, int lock_error) {
    const bool yields = knows_better(present, target);
    const bool coordinates = target.text.find(kCoordinatorMark) != std::string::npos;
    if (yields && lock_error != 0 && (lock_error == EWOULDBLOCK || !coordinates)) {
        return 0;
    }
    const std::string text = yields ? merged_results(present, target.text) : merged_results(target.text, present);
    return text == present ? 0 : rewrite_in_place(file, present.size(), text);
}

// Returns 0 or an errno.
int overwrite(const os::Fd& file, const FileText& target) {
    if (state_of(file)) {
        const int lock_error = take_turn(file);
        const FileState now = state_of(file).value_or(FileState{});
        if (target.if_still && now.size > 0 && now != *target.if_still) {
            return merge_into_file(file, present_text(target.path, now.size), target, lock_error);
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
                     const std::string& stopped_by, const core::SavedWork& work, const LocalProgram& local) {
    const bool by_coordinator = coordinates && !over.without_quorum;
    return {"--result-file", path,
            result_json(over, os::wall_now(), past, by_coordinator, resumes, stopped_by, work, local) + "\n", at_start,
            over.without_quorum ? "" : kCoordinatorMark};
}

FileText own_error_text(const std::string& path, const wire::JobOver& over) {
    return {wire::kErrorFileVariable, path,
            wire::error_report(over.why, render(failure_report(over, over.exit_code)), std::time(nullptr)),
            std::nullopt};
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
