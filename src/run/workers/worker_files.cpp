#include "run/workers/worker_files.hpp"

#include <sys/stat.h>
#include <sys/statvfs.h>

#include <algorithm>

#include "base/text.hpp"
#include "os/host.hpp"
#include "run/output/stderr_tail.hpp"
#include "run/workers/error_file.hpp"

namespace ddl::run {
namespace {

// The part of a file that was written since it had `start` bytes.
std::vector<std::string> tail_since(const std::string& path, std::int64_t start) {
    struct stat info {};
    if (path.empty() || ::stat(path.c_str(), &info) != 0 || info.st_size <= start) {
        return {};
    }
    const auto bytes = static_cast<int>(std::min<std::int64_t>(info.st_size - start, kBytesSearched));
    return lines_looked_at(os::tail_of_file(path, bytes, bytes));
}

// With --redirects a worker meets the full disk itself, and cannot write down that it died of it.
std::string full_disk(const std::string& directory) {
    constexpr std::uint64_t kNextToNothing = 64 * 1024;
    struct statvfs disk {};
    if (directory.empty() || ::statvfs(directory.c_str(), &disk) != 0 || disk.f_blocks == 0 ||
        std::uint64_t{disk.f_bavail} * disk.f_frsize >= kNextToNothing) {
        return "";
    }
    return "the disk with its log files is full (" + directory + "), so its last output may be missing";
}

// What one message has room for, without half a character at its end.
std::string beginning_of(const std::string& text) {
    constexpr std::size_t kMost = 80 * 1024;
    constexpr unsigned kKind = 0xC0;
    constexpr unsigned kContinues = 0x80;
    std::size_t end = std::min(text.size(), kMost);
    while (end < text.size() && end > 0 && (static_cast<unsigned char>(text[end]) & kKind) == kContinues) {
        --end;
    }
    return text.substr(0, end);
}

}  // namespace

LeftInFiles read_worker_files(const WorkerFiles& files) {
    LeftInFiles left;
    left.message = read_error_file(files.error_file);
    left.stderr_tail = tail_since(files.stderr_file, files.stderr_start);
    if (left.message.empty()) {  // an error file says more, and all three would not fit into the file process's answer
        left.stdout_tail = tail_since(files.stdout_file, files.stdout_start);
    }
    left.disk = full_disk(files.log_directory);
    return left;
}

std::vector<std::string> words_of(const WorkerFiles& files) {
    return {files.error_file,    files.stderr_file, std::to_string(files.stderr_start),
            files.log_directory, files.stdout_file, std::to_string(files.stdout_start)};
}

WorkerFiles worker_files_from(const std::vector<std::string>& words) {
    return {words.at(0), words.at(1), parse_integer(words.at(2)).value_or(0),
            words.at(3), words.at(4), parse_integer(words.at(5)).value_or(0)};
}

std::vector<std::string> words_of(const LeftInFiles& left) {
    std::vector<std::string> words = {beginning_of(left.message), left.disk, std::to_string(left.stdout_tail.size())};
    words.insert(words.end(), left.stdout_tail.begin(), left.stdout_tail.end());
    words.insert(words.end(), left.stderr_tail.begin(), left.stderr_tail.end());
    return words;
}

LeftInFiles left_in_files_from(const std::vector<std::string>& words) {
    const std::int64_t stdout_lines = parse_integer(words.at(2)).value_or(0);
    const auto of_stdout = words.begin() + 3;
    const auto of_stderr = of_stdout + std::clamp<std::int64_t>(stdout_lines, 0, words.end() - of_stdout);
    return {words.at(0), {}, {of_stderr, words.end()}, {}, words.at(1), false, {of_stdout, of_stderr}};
}

}  // namespace ddl::run
