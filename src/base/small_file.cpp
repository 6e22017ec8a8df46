#include "base/small_file.hpp"

#include <fcntl.h>
#include <poll.h>
#include <sys/stat.h>
#include <unistd.h>

#include <algorithm>
#include <array>
#include <cerrno>
#include <cstdint>
#include <cstring>

#include "base/concat.hpp"

// These are the C library's functions. <iconv.h> is not included, because GNU libiconv's header of that name renames
// them to its own, and precedes the system's header in conda's environments, such as that of the portable packages.
extern "C" {
void* iconv_open(const char* to, const char* from);
std::size_t iconv(void* converter, char** in, std::size_t* in_left, char** out, std::size_t* out_left);
int iconv_close(void* converter);
}

namespace ddl {
namespace {

constexpr std::size_t kLongest = 1U << 20U;
constexpr std::chrono::milliseconds kPatience(2'000);

class File {
public:
    explicit File(const std::string& path)  // without waiting for the other end of a pipe
        : descriptor_(::open(path.c_str(), O_RDONLY | O_CLOEXEC | O_NOCTTY | O_NONBLOCK)) {
    }
    File(const File&) = delete;
    File& operator=(const File&) = delete;
    ~File() {
        if (descriptor_ >= 0) {
            ::close(descriptor_);
        }
    }

    [[nodiscard]] bool is_open() const {
        return descriptor_ >= 0;
    }

    // Whether somebody writes to it, or has; true for anything but a pipe.
    [[nodiscard]] bool has_writer(std::chrono::milliseconds patience, std::string& text) const {
        struct stat info {};
        pollfd watched{descriptor_, POLLIN, 0};
        if (::fstat(descriptor_, &info) != 0 || !S_ISFIFO(info.st_mode) ||
            ::poll(&watched, 1, static_cast<int>(patience.count())) != 0) {
            return true;
        }
        std::array<char, 1> byte{};  // one that has connected, but is silent, makes this EAGAIN
        const ssize_t count = ::read(descriptor_, byte.data(), byte.size());
        text.append(byte.data(), static_cast<std::size_t>(std::max<ssize_t>(count, 0)));
        return count != 0;
    }

    // To its end, or until `text` is longer than `most`; an errno, or 0.
    [[nodiscard]] int read_into(std::string& text, std::size_t most) const {
        ::fcntl(descriptor_, F_SETFL, 0);  // from here on it may wait
        std::array<char, 16 * 1024> buffer;
        for (ssize_t count = 1; count != 0 && text.size() <= most;) {
            count = ::read(descriptor_, buffer.data(), buffer.size());
            if (count < 0 && errno != EINTR) {
                return errno;
            }
            text.append(buffer.data(), static_cast<std::size_t>(std::max<ssize_t>(count, 0)));
        }
        return 0;
    }

private:
    int descriptor_;
};

constexpr std::string_view kClosedFolder =
    ", because you have no access to its directory";  // who knows whether it is there

unexpected<Error> unreadable(const std::string& path, int error) {
    return fail("cannot read " + path + ": " + std::strerror(error));
}

struct WideEncoding {
    std::string_view mark;
    const char* name;
};

// The mark of UTF-32LE begins with that of UTF-16LE, so it has to come first.
constexpr std::array<WideEncoding, 4> kWideEncodings = {{{{"\xFF\xFE\0\0", 4}, "UTF-32LE"},
                                                         {{"\0\0\xFE\xFF", 4}, "UTF-32BE"},
                                                         {"\xFF\xFE", "UTF-16LE"},
                                                         {"\xFE\xFF", "UTF-16BE"}}};

// Returns "FILE:LINE" for the place that follows the text `before`.
std::string place_after(std::string_view before, const std::string& path) {
    return path + ":" + std::to_string(1 + std::ranges::count(before, '\n'));
}

Result<std::string> convert_to_utf8(std::string bytes, const char* encoding, const std::string& path) {
    void* const converter = ::iconv_open("UTF-8", encoding);
    if (reinterpret_cast<std::intptr_t>(converter) == -1) {
        return fail(concat({path, " is in ", encoding,
                            ", for which this system has no converter (glibc's gconv modules); save it as UTF-8"}));
    }
    std::string text(2 * bytes.size(), '\0');  // Two bytes of UTF-16 become at most three.
    char* in = bytes.data();
    char* out = text.data();
    std::size_t in_left = bytes.size();
    std::size_t out_left = text.size();
    ::iconv(converter, &in, &in_left, &out, &out_left);
    ::iconv_close(converter);
    text.resize(text.size() - out_left);
    if (in_left > 0) {
        return fail(concat({place_after(text, path), ": found a broken character of ", encoding,
                            ", which the file's byte order mark announces; save the file as UTF-8"}));
    }
    return text;
}

Result<std::string> decode_by_mark(std::string_view bytes, const std::string& path) {
    for (const WideEncoding& encoding : kWideEncodings) {
        if (bytes.starts_with(encoding.mark)) {
            return convert_to_utf8(std::string(bytes.substr(encoding.mark.size())), encoding.name, path);
        }
    }
    return std::string(without_utf8_mark(bytes));
}

Result<std::string> read_bytes_within(const std::string& path, std::chrono::milliseconds patience) {
    const File file(path);
    if (!file.is_open()) {
        const int error = errno;
        const bool closed = error == EACCES && ::access(path.c_str(), F_OK) != 0;
        return unexpected(
            Error{"cannot read " + path + ": " + std::strerror(error) + std::string(closed ? kClosedFolder : ""),
                  closed || error == ENOENT || error == ENOTDIR});
    }
    std::string bytes;
    if (!file.has_writer(patience, bytes)) {
        return fail("cannot read " + path + ": it is a pipe that nobody writes to");
    }
    if (const int error = file.read_into(bytes, kLongest); error != 0) {
        return unreadable(path, error);
    }
    return bytes.size() > kLongest ? Result<std::string>(fail(path + " is longer than 1 MiB")) : std::move(bytes);
}

}  // namespace

std::string_view without_utf8_mark(std::string_view text) {
    constexpr std::string_view kMark = "\xEF\xBB\xBF";
    return text.substr(text.starts_with(kMark) ? kMark.size() : 0);
}

Result<std::string> text_of_file(std::string_view bytes, const std::string& path) {
    Result<std::string> text = decode_by_mark(bytes, path);
    if (const std::size_t zero = text ? text->find('\0') : std::string::npos; zero != std::string::npos) {
        return fail(place_after(text->substr(0, zero), path) +
                    ": found a zero byte; expected text in UTF-8, or in UTF-16 with a byte order mark");
    }
    return text;
}

Result<std::string> read_small_file_within(const std::string& path, std::chrono::milliseconds patience) {
    Result<std::string> bytes = read_bytes_within(path, patience);
    return bytes ? text_of_file(*bytes, path) : bytes;
}

Result<std::string> read_small_bytes(const std::string& path) {
    return read_bytes_within(path, kPatience);
}

Result<std::string> read_small_file(const std::string& path) {
    return read_small_file_within(path, kPatience);
}

}  // namespace ddl
