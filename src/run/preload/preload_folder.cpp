#include "run/preload/preload_folder.hpp"

#include <fcntl.h>
#include <sys/stat.h>
#include <unistd.h>

#include <array>
#include <cerrno>
#include <cstring>
#include <filesystem>
#include <utility>

#include "base/text.hpp"
#include "os/leftovers.hpp"
#include "os/write_all.hpp"

namespace ddl::run {

// The files of python/preload/, embedded in the binary. Names and contents alternate, each ended by a zero byte.
extern const std::string_view kPreloaderFiles;

PreloadFolder::PreloadFolder(net::Loop& loop, std::string parent, std::string settings, bool dumps, OnNews on_news)
    : loop_(loop),
      parent_(std::move(parent)),
      settings_(std::move(settings)),
      dumps_(dumps),
      on_news_(std::move(on_news)),
      path_(parent_ + "/preload") {
}

PreloadFolder::~PreloadFolder() {
    os::remove_private_directory(path_);
    ::rmdir(parent_.c_str());
}

Result<void> PreloadFolder::make() {
    const std::string news = path_ + "/news";
    if (news_ && ::access(news.c_str(), F_OK) == 0 && ::access((path_ + "/record").c_str(), F_OK) == 0) {
        return {};
    }
    if (path_.find(':') != std::string::npos) {
        return fail("PYTHONPATH cannot name the temporary directory " + path_);
    }
    const bool has_parent =
        ::mkdir(parent_.c_str(), S_IRWXU) == 0 || (errno == EEXIST && os::restore_directory(parent_).has_value());
    os::remove_private_directory(path_);
    int error = has_parent && ::mkdir(path_.c_str(), S_IRWXU) == 0 && ::mkfifo(news.c_str(), S_IRUSR | S_IWUSR) == 0
                    ? 0
                    : errno;
    const std::vector<std::string_view> parts = split(kPreloaderFiles, '\0');
    for (std::size_t i = 0; error == 0 && i + 1 < parts.size(); i += 2) {
        error = write(parts[i], parts[i + 1]);
    }
    error = error != 0 ? error : write("settings", settings_);
    error = error != 0 || !dumps_ ? error : write("dumps", "");
    error = error != 0 ? error : write("record", "");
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

int PreloadFolder::write(std::string_view name, std::string_view text) const {
    const std::string path = path_ + "/" + std::string(name);
    const os::Fd file(::open(path.c_str(), O_WRONLY | O_CREAT | O_TRUNC | O_CLOEXEC, S_IRUSR | S_IWUSR));
    return file ? os::write_all(file.get(), text) : errno;
}

bool PreloadFolder::add_to_record(std::string_view lines) const {
    const os::Fd file(::open((path_ + "/record").c_str(), O_WRONLY | O_APPEND | O_CLOEXEC));
    return file && os::write_all(file.get(), lines) == 0;
}

std::uintmax_t PreloadFolder::record_size() const {
    std::error_code error;
    const std::uintmax_t size = std::filesystem::file_size(path_ + "/record", error);
    return error ? 0 : size;
}

}  // namespace ddl::run
