// The shim's replacements for open(), openat(), fopen() and rename(). They record which files the executable reads and
// writes, so that the worker library can treat those that it only reads as settings of the training.
//
// The worker library reads the list through ddl_shim_file(). Calls from shared libraries are not recorded, except for
// the file streams of the C++ library. Allocators and signal handlers also call open(), even before any constructor has
// run, so it takes no lock and allocates no memory.

// In a fortified build, <fcntl.h> would define open() and openat() inline.
#undef _FORTIFY_SOURCE

#include <dlfcn.h>
#include <fcntl.h>
#include <sys/syscall.h>
#include <unistd.h>

#include <array>
#include <atomic>
#include <cerrno>
#include <cstdarg>
#include <cstdio>
#include <cstring>
#include <string_view>

#include "modules/shim_callers.hpp"

#define DDL_EXPORT extern "C" __attribute__((visibility("default")))

namespace ddl::stacks {
namespace {

// Files in these places are not recorded, unless they lie below the working directory.
constexpr std::array<std::string_view, 8> kSystemPlaces{"/proc/", "/sys/",     "/dev/",       "/etc/",
                                                        "/run/",  "/var/run/", "/usr/share/", "/usr/lib/"};
// Nor are files with one of these parts in their path, unless the working directory has that part too.
constexpr std::array<std::string_view, 6> kPlacesOfTools{"/.cache/", "/.config/",   "/.aws/",
                                                         "/.git/",   "/.gitconfig", "/.netrc"};

using Path = std::array<char, 509>;  // A file with a longer path is not recorded.

struct FileSlot {
    std::atomic<bool> is_taken = false;
    std::atomic<bool> is_filled = false;
    std::atomic<bool> is_written = false;
    Path path{};
};
constinit std::array<FileSlot, 512> file_slots;
constinit LoadedObject cpp_library;
constinit std::atomic<int (*)(const char*, int, ...)> real_open = nullptr;
constinit std::atomic<int (*)(int, const char*, int, ...)> real_openat = nullptr;
constinit std::atomic<FILE* (*)(const char*, const char*)> real_fopen = nullptr;
constinit std::atomic<int (*)(const char*, const char*)> real_rename = nullptr;

template <typename Function>
Function looked_up(std::atomic<Function>& real, const char* name) {
    if (real.load() == nullptr) {
        real = reinterpret_cast<Function>(::dlsym(RTLD_NEXT, name));
    }
    return real;
}

// The real functions are looked up in a constructor, because dlsym() may allocate memory.
__attribute__((constructor)) void find_real_functions() {
    looked_up(real_open, "open");
    looked_up(real_openat, "openat");
    looked_up(real_fopen, "fopen");
    looked_up(real_rename, "rename");
    const auto find_cpp_library = [](dl_phdr_info* object, std::size_t, void*) {
        const std::string_view name = object->dlpi_name;
        if (name.contains("/libstdc++.so") || name.contains("/libc++.so")) {
            cpp_library = {{object->dlpi_phdr, object->dlpi_phnum}, object->dlpi_addr};
        }
        return 0;
    };
    ::dl_iterate_phdr(find_cpp_library, nullptr);
}

// Writes the absolute path of `name` to `path`. Returns false if the file is not to be recorded.
bool resolve(std::string_view name, Path& path) {
    const int saved_errno = errno;
    // The system call returns the size with the null byte. Unlike getcwd(), it never allocates memory.
    const long result = ::syscall(SYS_getcwd, path.data(), path.size());
    errno = saved_errno;
    std::size_t size = result > 0 ? static_cast<std::size_t>(result) : 0;
    if (size > 0) {
        path[size - 1] = '/';
    }
    if (name.starts_with('/')) {
        const auto holds_file = [name](std::string_view place) {
            return !place.empty() && name.starts_with(place);
        };
        const auto is_of_tool = [name, folder = std::string_view(path.data(), size)](std::string_view part) {
            return name.contains(part) && !folder.contains(part);
        };
        if ((!holds_file({path.data(), size}) && std::ranges::any_of(kSystemPlaces, holds_file)) ||
            std::ranges::any_of(kPlacesOfTools, is_of_tool)) {
            return false;
        }
        size = 0;
    } else if (size == 0) {
        return false;
    }
    if (size + name.size() >= path.size()) {
        return false;
    }
    *std::ranges::copy(name, path.data() + size).out = '\0';
    return true;
}

// Adds the file to the list unless it is there. Two threads may add the same file at once, which does no harm.
void note_file(const char* name, bool is_written, const void* caller) {
    Path path{};
    if ((!is_written && file_slots.back().is_taken) || !(is_in_executable(caller) || cpp_library.contains(caller)) ||
        !resolve(name, path)) {
        return;
    }
    for (FileSlot& slot : file_slots) {
        if (!slot.is_taken && !slot.is_taken.exchange(true)) {
            slot.path = path;
            slot.is_written = is_written;
            slot.is_filled = true;
            return;
        }
        if (slot.is_filled && std::strcmp(slot.path.data(), path.data()) == 0) {
            if (is_written) {
                slot.is_written = true;
            }
            return;
        }
    }
}

// `folder` is null for open(). `rest` holds the mode, if the flags call for one.
int open_file(const int* folder, const char* name, int flags, va_list rest, const void* caller) {
    const mode_t mode = (flags & O_CREAT) != 0 || (flags & O_TMPFILE) == O_TMPFILE ? va_arg(rest, mode_t) : 0;
    const int base = folder != nullptr ? *folder : AT_FDCWD;
    int file = -1;
    if (real_openat.load() == nullptr) {
        file = static_cast<int>(::syscall(SYS_openat, base, name, flags, mode));
    } else {
        file = folder != nullptr ? real_openat.load()(base, name, flags, mode) : real_open.load()(name, flags, mode);
    }
    if (file >= 0 && (base == AT_FDCWD || name[0] == '/')) {
        note_file(name, (flags & O_ACCMODE) != O_RDONLY, caller);
    }
    return file;
}

}  // namespace

DDL_EXPORT int open(const char* name, int flags, ...) {
    va_list rest;
    va_start(rest, flags);
    const int file = open_file(nullptr, name, flags, rest, __builtin_return_address(0));
    va_end(rest);
    return file;
}

DDL_EXPORT int openat(int folder, const char* name, int flags, ...) {
    va_list rest;
    va_start(rest, flags);
    const int file = open_file(&folder, name, flags, rest, __builtin_return_address(0));
    va_end(rest);
    return file;
}

DDL_EXPORT FILE* fopen(const char* name, const char* mode) {
    FILE* const file = looked_up(real_fopen, "fopen")(name, mode);
    if (file != nullptr) {
        note_file(name, mode[0] != 'r' || std::strchr(mode, '+') != nullptr, __builtin_return_address(0));
    }
    return file;
}

DDL_EXPORT int rename(const char* from, const char* to) noexcept {
    const int result = looked_up(real_rename, "rename")(from, to);
    if (result == 0) {
        note_file(to, true, __builtin_return_address(0));
    }
    return result;
}

// On a 64-bit system, these functions do the same as those above.
static_assert(sizeof(long) == sizeof(off64_t));
DDL_EXPORT int open64(const char*, int, ...) __attribute__((alias("open")));
DDL_EXPORT int openat64(int, const char*, int, ...) __attribute__((alias("openat")));
DDL_EXPORT FILE* fopen64(const char*, const char*) __attribute__((alias("fopen")));

// Returns the absolute path at `index` among the files that the executable has opened, or null past the last one. It
// sets `is_written` to 1 if the file has been opened for writing or replaced by now, and to 0 otherwise.
DDL_EXPORT const char* ddl_shim_file(std::size_t index, int* is_written) noexcept {
    if (index >= file_slots.size() || !file_slots[index].is_filled) {
        return nullptr;
    }
    *is_written = file_slots[index].is_written ? 1 : 0;
    return file_slots[index].path.data();
}

}  // namespace ddl::stacks
