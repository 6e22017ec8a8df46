#include "run/preload/preload_folder.hpp"

#include <fcntl.h>
#include <sys/stat.h>
#include <unistd.h>

#include <array>
#include <cerrno>
#include <chrono>
#include <cstring>
#include <filesystem>
#include <future>
#include <optional>
#include <string_view>
#include <system_error>
#include <thread>
#include <utility>

#include "base/text.hpp"
#include "os/host.hpp"
#include "os/leftovers.hpp"
#include "os/procfs.hpp"
#include "os/write_all.hpp"

namespace ddl::run {

// Names and texts of the files in python/, each ended by a zero byte.
extern const std::string_view kPreloaderFiles;
extern const std::string_view kPreloaderDigest;

namespace {

constexpr auto kCacheLimit = std::chrono::seconds(5);
constexpr auto kCacheLife = std::chrono::days(30);
constexpr mode_t kPrivateFile = S_IRUSR | S_IWUSR;

// 0, or an errno.
int write_file(const std::string& path, std::string_view text) {
    const os::Fd file(::open(path.c_str(), O_WRONLY | O_CREAT | O_TRUNC | O_CLOEXEC, kPrivateFile));
    return file ? os::write_all(file.get(), text) : errno;
}

// The thread may outlive the caller, so `work` must own what it uses. Invalid if no thread can be started.
template <class Work>
auto in_background(Work work) {
    std::packaged_task<decltype(work())()> task(std::move(work));
    auto result = task.get_future();
    try {
        std::thread(std::move(task)).detach();
    } catch (const std::system_error&) {
        result = {};
    }
    return result;
}

template <class T>
bool is_done_within(const std::future<T>& result, std::chrono::seconds limit) {
    return result.valid() && result.wait_for(limit) == std::future_status::ready;
}

// Only below a folder of this user: root must not leave files in the home directory that sudo has kept.
bool make_cache(const std::filesystem::path& folder) {
    struct stat info {};
    if (::stat(folder.c_str(), &info) == 0) {
        return info.st_uid == ::geteuid();
    }
    return folder.has_relative_path() && folder.parent_path() != "/" && make_cache(folder.parent_path()) &&
           (::mkdir(folder.c_str(), S_IRWXU) == 0 || errno == EEXIST);
}

std::string read_own_file(const std::string& path) {
    struct stat info {};
    const bool is_own = ::stat(path.c_str(), &info) == 0 && S_ISREG(info.st_mode) && info.st_uid == ::geteuid() &&
                        (info.st_mode & (S_IWGRP | S_IWOTH)) == 0;
    return is_own ? os::read_whole(path).value_or("") : "";
}

void remove_old_files(const std::string& folder) {
    std::error_code error;
    const auto oldest = std::filesystem::file_time_type::clock::now() - kCacheLife;
    for (std::filesystem::directory_iterator file(folder, error), end; !error && file != end; file.increment(error)) {
        std::error_code gone;
        if (file->last_write_time(gone) < oldest && !gone) {
            std::filesystem::remove(file->path(), gone);
        }
    }
}

}  // namespace

PreloadFolder::PreloadFolder(net::Loop& loop, Options options, OnNews on_news)
    : loop_(loop), options_(std::move(options)), on_news_(std::move(on_news)), path_(options_.parent + "/preload") {
}

PreloadFolder::~PreloadFolder() {
    os::remove_private_directory(path_);
    ::rmdir(options_.parent.c_str());
}

Result<void> PreloadFolder::make() {
    const std::string news = path_ + "/news";
    if (news_ && ::access(news.c_str(), F_OK) == 0 && ::access(record_file().c_str(), F_OK) == 0) {
        return {};
    }
    if (path_.find(':') != std::string::npos) {
        return fail("PYTHONPATH cannot name the temporary directory " + path_);
    }
    const bool has_parent = ::mkdir(options_.parent.c_str(), S_IRWXU) == 0 ||
                            (errno == EEXIST && os::restore_directory(options_.parent).has_value());
    os::remove_private_directory(path_);
    int error =
        has_parent && ::mkdir(path_.c_str(), S_IRWXU) == 0 && ::mkfifo(news.c_str(), kPrivateFile) == 0 ? 0 : errno;
    const std::vector<std::string_view> parts = split(kPreloaderFiles, '\0');
    for (std::size_t i = 0; error == 0 && i + 1 < parts.size(); i += 2) {
        error = write_file(path_ + "/" + std::string(parts[i]), parts[i + 1]);
    }
    error = error != 0 ? error : write_file(path_ + "/settings", options_.settings);
    error = error != 0 ? error : write_file(record_file(), "");
    watch_.reset();
    news_.reset(error == 0 ? ::open(news.c_str(), O_RDWR | O_NONBLOCK | O_CLOEXEC) : -1);
    if (!news_) {
        return fail("cannot write to " + path_ + ": " + std::strerror(error != 0 ? error : errno));
    }
    watch_ = loop_.watch_readable(news_.get(), [this] { read_news(); });
    return {};
}

void PreloadFolder::read_news() {
    std::array<char, 4096> bytes{};
    for (ssize_t count = 0; news_ && (count = ::read(news_.get(), bytes.data(), bytes.size())) > 0;) {
        unfinished_line_.append(bytes.data(), static_cast<std::size_t>(count));
    }
    for (std::size_t end = 0; (end = unfinished_line_.find('\n')) != std::string::npos;) {
        const std::string line = unfinished_line_.substr(0, end);
        unfinished_line_.erase(0, end + 1);
        if (!line.empty()) {
            on_news_(line.front(), line.substr(1));
        }
    }
}

std::string PreloadFolder::record_file() const {
    return path_ + "/record";
}

std::string PreloadFolder::kept_file() const {
    return options_.cache + "/record-" + digest(std::string(kPreloaderDigest) + options_.program);
}

std::string PreloadFolder::code_file() const {
    return (options_.cache.empty() ? path_ : options_.cache) + "/code-" + std::string(kPreloaderDigest);
}

std::uintmax_t PreloadFolder::record_size() const {
    std::error_code error;
    const std::uintmax_t size = std::filesystem::file_size(record_file(), error);
    return error ? 0 : size;
}

void PreloadFolder::clear_record() {
    cleared_ = cleared_ || stored_size_ > 0;
    static_cast<void>(write_file(record_file(), ""));
}

bool PreloadFolder::fetch_record() {
    if (options_.cache.empty()) {
        return false;
    }
    auto fetching = in_background([folder = options_.cache, file = kept_file()] {
        return make_cache(folder) ? std::optional(read_own_file(file)) : std::nullopt;
    });
    const std::optional<std::string> found = is_done_within(fetching, kCacheLimit) ? fetching.get() : std::nullopt;
    if (!found) {
        options_.cache.clear();
    }
    return found && adopt_record(*found);
}

bool PreloadFolder::poll_record() {
    if (options_.cache.empty() || (polling_.valid() && !is_done_within(polling_, {}))) {
        return false;
    }
    const std::string text = polling_.valid() ? polling_.get() : "";
    polling_ = in_background([file = kept_file()] { return read_own_file(file); });
    const std::string before = std::exchange(polled_digest_, digest(text));
    return polled_digest_ == before && polled_digest_ != adopted_digest_ && adopt_record(text);
}

bool PreloadFolder::adopt_record(const std::string& text) {
    if (write_file(record_file(), text) != 0) {
        clear_record();
    }
    adopted_digest_ = digest(text);
    cleared_ = false;
    stored_size_ = record_size();
    return stored_size_ > 0;
}

void PreloadFolder::store_record() {
    const std::uintmax_t size = record_size();
    const bool is_busy = storing_.valid() && !is_done_within(storing_, {});
    if (options_.cache.empty() || is_busy || (size == stored_size_ && !cleared_)) {
        return;
    }
    stored_size_ = size;
    cleared_ = false;
    std::string text = os::read_whole(record_file()).value_or("");
    storing_ = in_background([folder = options_.cache, file = kept_file(), text = std::move(text)] {
        const std::string partial = file + "." + os::random_hex(8);
        if (text.empty() || write_file(partial, text) != 0 || ::rename(partial.c_str(), file.c_str()) != 0) {
            ::unlink(partial.c_str());
            ::unlink(file.c_str());
        }
        remove_old_files(folder);
    });
}

void PreloadFolder::store_record_and_wait() {
    if (!storing_.valid() || is_done_within(storing_, kCacheLimit)) {
        store_record();
        static_cast<void>(is_done_within(storing_, kCacheLimit));
    }
}

}  // namespace ddl::run
