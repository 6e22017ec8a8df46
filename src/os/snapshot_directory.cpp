#include "os/snapshot_directory.hpp"

#include <fcntl.h>
#include <fnmatch.h>
#include <unistd.h>

#include <algorithm>
#include <array>
#include <cerrno>
#include <filesystem>

#include "base/concat.hpp"
#include "os/durable_file.hpp"
#include "os/fd.hpp"

namespace ddl::os {
namespace {

// These patterns match the names in wire/snapshot_name.hpp, and the temporary files of state/memory/buffer.cpp.
constexpr std::array kOwnNames{"run[0-9]*-gen[0-9]*-step[0-9]*-of[0-9]*", "training-????????????????.*", ".overflow-*",
                               ".gitignore"};

// The patterns have no slash, so that they apply in the subfolder of rejected snapshots too.
std::string ignore_file_text() {
    std::string text = "# ddlaunch has written this file to keep its snapshots out of Git.\n";
    for (const char* pattern : kOwnNames) {
        text += concat({pattern, "\n"});
    }
    return text;
}

bool is_own_name(const std::string& name) {
    return name == "rejected" || std::ranges::any_of(kOwnNames, [&name](const char* pattern) {
               return ::fnmatch(pattern, name.c_str(), 0) == 0;
           });
}

bool is_ignore_file(const std::string& name) {
    return name == kIgnoreFile;
}

// Returns false also if the directory cannot be read.
bool has_only(const std::string& directory, bool (*is_wanted)(const std::string& name)) {
    std::error_code error;
    std::filesystem::directory_iterator file(directory, error);
    while (file != decltype(file)() && is_wanted(file->path().filename())) {
        file.increment(error);
    }
    return file == decltype(file)() && !error;
}

bool has_text(const std::string& path, const std::string& text) {
    const Fd file(::open(path.c_str(), O_RDONLY | O_CLOEXEC));
    std::string found(text.size() + 1, '\0');
    const ssize_t size = file ? ::read(file.get(), found.data(), found.size()) : -1;
    return size == static_cast<ssize_t>(text.size()) && found.starts_with(text);
}

}  // namespace

bool create_snapshot_directory(const std::string& path, std::error_code& error) {
    const bool is_new = std::filesystem::create_directories(path, error);
    const std::string file = concat({path, "/", kIgnoreFile});
    if (!error && is_absent(file) && has_only(path, is_own_name)) {
        // A file that a full disk has left empty is removed, so that a later call writes it again.
        const int failure = write_and_close(file, O_CREAT | O_EXCL, ignore_file_text());
        if (failure != 0 && failure != EEXIST) {
            ::unlink(file.c_str());
        }
    }
    return is_new;
}

void remove_snapshot_directory_if_empty(const std::string& path) {
    const std::string file = concat({path, "/", kIgnoreFile});
    if (has_only(path, is_ignore_file) && has_text(file, ignore_file_text())) {
        ::unlink(file.c_str());
    }
    ::rmdir(path.c_str());
}

}  // namespace ddl::os
