// Decides to which programs a process passes the shim library (src/modules/shim.cpp) on.
//
// A shell passes it to all that it runs. Any other process passes it to a program that its own arguments name, as in
// `perf stat ./train`, and to the helpers through which it may start that program. So the programs that a training
// starts by itself do not get it. The code allocates no memory, so it may run between vfork and exec.
#pragma once

#include <cerrno>  // It declares program_invocation_short_name.
#include <cstdio>
#include <utility>

#include "stacks/shim_target.hpp"

namespace ddl::stacks {

enum class ShimRole : std::uint8_t {
    kNone,
    kProgram,   // The shim catches its crashes, and line-buffers its stdout.
    kEmulated,  // The shim only line-buffers its stdout, because valgrind reports a crash itself.
    kHelper,    // The shim does nothing there but wait for the program that the tool's arguments name.
};

// Whether a program's name without a slash is a file in the working directory, or is looked up in PATH.
enum class NameRule : std::uint8_t { kAsPath, kSearch };

inline std::pair<dev_t, ino_t> root_folder() {
    struct stat info {};
    ::stat("/", &info);
    return {info.st_dev, info.st_ino};
}

// Describes the process that has loaded the shim, as it was at its start.
struct ShimCarrier {
    pid_t tool = 0;  // This is the process itself, or the tool whose helper it is.
    bool is_helper = false;
    char* const* arguments = nullptr;  // This is the argv of main().
    std::pair<dev_t, ino_t> root{};
};

namespace shim_detail {

using Text = std::array<char, 4096>;

// Returns the start of the file as words that each end in a zero byte. A command for a shell is split too.
inline std::string_view read_words(const char* path, Text& text) {
    const int fd = ::open(path, O_RDONLY | O_CLOEXEC);
    const std::span read(text.data(),
                         static_cast<std::size_t>(std::max<ssize_t>(::read(fd, text.data(), text.size() - 1), 0)));
    ::close(fd);
    std::ranges::replace_if(
        read, [](char letter) { return std::strchr(" \t\n;", letter) != nullptr; }, '\0');
    return {read.data(), read.size()};
}

// Returns the first word for which `fits` holds, or null. Options and assignments are passed over.
inline const char* find_word(std::string_view words, const auto& fits) {
    for (const char* word = words.begin(); word < words.end(); word += std::strlen(word) + 1) {
        const bool is_assignment = word[std::strcspn(word, "=/")] == '=';
        if (*word != '\0' && *word != '-' && !is_assignment && fits(word)) {
            return word;
        }
    }
    return nullptr;
}

// A blank counts as a slash does, because read_words() splits a name at its blanks.
inline std::string_view file_name(std::string_view path) {
    path.remove_prefix(path.find_last_of("/ ") + 1);
    return path;
}

inline bool has_file_name(std::string_view words, std::string_view path) {
    return find_word(words, [path](const char* word) { return file_name(word) == file_name(path); }) != nullptr;
}

// This also finds a program behind arguments that are too long for read_words().
inline bool is_an_argument(char* const* arguments, std::string_view path) {
    for (std::size_t i = 0; arguments != nullptr && arguments[i] != nullptr; ++i) {
        if (i > 0 && file_name(arguments[i]) == file_name(path)) {
            return true;
        }
    }
    return false;
}

inline bool lies_beside_own_file(std::string_view path) {
    Text own{};
    const bool is_read = ::readlink("/proc/self/exe", own.data(), own.size() - 1) > 0;
    const auto folder = [](std::string_view file) {
        file.remove_suffix(file.size() - (file.rfind('/') + 1));
        return file;
    };
    return is_read && folder(own.data()) == folder(path);
}

// Whether the first program that the words name can load the shim.
inline bool names_fitting_program(std::string_view words, const char* folders) {
    ShimTarget target = ShimTarget::kOther;
    find_word(words, [&target, folders](const char* word) {
        target = shim_target_in_path(word, folders);
        return target != ShimTarget::kOther;
    });
    return target == ShimTarget::kLoadsIt;
}

}  // namespace shim_detail

// The system's shells are listed in /etc/shells, which a small container may lack.
inline bool is_shell(std::string_view path) {
    shim_detail::Text text{};
    const std::string_view name = shim_detail::file_name(path);
    const auto is_its_entry = [name](const char* word) {
        return *word == '/' && shim_detail::file_name(word) == name;
    };
    return name == "sh" || name == "bash" ||
           shim_detail::find_word(shim_detail::read_words("/etc/shells", text), is_its_entry) != nullptr;
}

// Returns the role of `program`, which the carrier or a fork of it is about to execute. `folders` is the value of PATH.
inline ShimRole role_of(const char* program, NameRule name_rule, char* const* arguments, const char* folders,
                        const ShimCarrier& carrier) {
    using namespace shim_detail;
    if (root_folder() != carrier.root) {
        return ShimRole::kNone;  // In a container the C library may be too old for the shim.
    }
    const auto target = [&] {
        return shim_target_in_path(program, name_rule == NameRule::kSearch ? folders : ".");
    };
    std::array<char, 32> file{"/proc/self/cmdline"};
    if (carrier.is_helper) {
        std::snprintf(file.data(), file.size(), "/proc/%d/cmdline", carrier.tool);
    }
    Text text{};
    std::string_view words = read_words(file.data(), text);
    words.remove_prefix(std::strlen(text.data()));
    const bool is_named =
        has_file_name(words, program) || (!carrier.is_helper && is_an_argument(carrier.arguments, program));
    if (is_named || (!carrier.is_helper && is_shell(program_invocation_short_name))) {
        return target() == ShimTarget::kLoadsIt ? ShimRole::kProgram : ShimRole::kNone;
    }
    // valgrind hands its own argv to a static executable, which loads the program itself and honours LD_PRELOAD.
    if (arguments == carrier.arguments && target() == ShimTarget::kStaticOther) {
        return names_fitting_program(words, folders) ? ShimRole::kEmulated : ShimRole::kNone;
    }
    // gdb starts the program through a shell. nsys and compute-sanitizer use executables from their own folders.
    const bool may_help = is_shell(program) || lies_beside_own_file(program);
    return may_help && target() == ShimTarget::kLoadsIt && names_fitting_program(words, folders) ? ShimRole::kHelper
                                                                                                 : ShimRole::kNone;
}

}  // namespace ddl::stacks
