// Decides whether the shim library (src/modules/shim.cpp) can safely be preloaded into a program.
//
// The agent asks this for a worker, and the shim asks it for each program that a shell or a tool executes. The code
// reads the program's file and allocates no memory, so it may run between vfork and exec.
#pragma once

#include <fcntl.h>
#include <link.h>
#include <sys/auxv.h>
#include <sys/stat.h>
#include <sys/xattr.h>
#include <unistd.h>

#include <algorithm>
#include <array>
#include <climits>
#include <cstdint>
#include <cstdio>
#include <cstring>
#include <span>
#include <string_view>

namespace ddl::stacks {

// This environment variable configures the shim. Its value is "AGENT RECORD RECORD_INODE STDOUT_INODE TOOL". AGENT is
// the agent's pid. RECORD is the agent's descriptor of the crash record, or -1 if crashes are not to be caught, and
// RECORD_INODE is that file's inode. The shim line-buffers stdout while its inode is STDOUT_INODE. TOOL is 0 or
// absent, except in a tool's helper process, where it is the tool's pid.
inline constexpr char kShimVariable[] = "DDLAUNCH_SHIM";

enum class ShimTarget : std::uint8_t { kLoadsIt, kStaticGlibc, kStaticOther, kPython, kOther };

namespace shim_detail {

template <class Value>
bool read_at(int fd, std::uint64_t offset, Value& value) {
    return ::pread(fd, &value, sizeof value, static_cast<off_t>(offset)) > 0;
}

// Whether the program uses the same dynamic loader as this process. If not, it has another C library or architecture.
inline bool has_our_loader(int fd, const ElfW(Phdr) & interpreter) {
    std::array<char, 256> name{};
    const std::span own(reinterpret_cast<const ElfW(Phdr)*>(::getauxval(AT_PHDR)), ::getauxval(AT_PHNUM));
    const auto table = std::ranges::find(own, PT_PHDR, &ElfW(Phdr)::p_type);
    const auto ours = std::ranges::find(own, PT_INTERP, &ElfW(Phdr)::p_type);
    return table != own.end() && ours != own.end() && read_at(fd, interpreter.p_offset, name) &&
           std::strncmp(name.data(), reinterpret_cast<const char*>(own.data()) - table->p_vaddr + ours->p_vaddr,
                        name.size()) == 0;
}

// Whether the program was built with a sanitizer, whose runtime must be the first library and reports crashes itself.
// Such a program either lists the runtime as a needed library, or exports the runtime's interceptors.
inline bool is_sanitized(int fd, const ElfW(Phdr) & dynamic, const ElfW(Phdr) & first_load) {
    std::array<ElfW(Dyn), 256> entries{};
    read_at(fd, dynamic.p_offset, entries);
    const std::span used(entries.begin(), std::ranges::find(entries, DT_NULL, &ElfW(Dyn)::d_tag));
    const auto table = std::ranges::find(used, DT_STRTAB, &ElfW(Dyn)::d_tag);
    const auto has = [&](std::uint64_t offset, auto text, std::string_view word) {
        return table != used.end() && read_at(fd, table->d_un.d_ptr - first_load.p_vaddr + offset, text) &&
               ::memmem(text.data(), text.size(), word.data(), word.size()) != nullptr;
    };
    return has(0, std::array<char, 16384>(), "__interceptor_") || std::ranges::any_of(used, [&](const auto& entry) {
               return entry.d_tag == DT_NEEDED && (has(entry.d_un.d_val, std::array<char, 12>(), "san.so") ||
                                                   has(entry.d_un.d_val, std::array<char, 12>(), "libclang_rt."));
           });
}

// Whether the note segment has the GNU ABI tag. glibc's start files add that tag; Go and musl programs lack it.
inline bool has_abi_tag(int fd, const ElfW(Phdr) & notes) {
    constexpr ElfW(Nhdr) kTag{sizeof ELF_NOTE_GNU, 16, NT_GNU_ABI_TAG};
    std::array<char, 256> bytes{};
    return read_at(fd, notes.p_offset, bytes) && ::memmem(bytes.data(), bytes.size(), &kTag, sizeof kTag) != nullptr;
}

inline ShimTarget elf_target(int fd, const ElfW(Ehdr) & header) {
    std::array<ElfW(Phdr), 32> all{};
    read_at(fd, header.e_phoff, all);
    const std::span segments(all.data(), std::min<std::size_t>(header.e_phnum, all.size()));
    const auto find = [segments](ElfW(Word) type) {
        const auto found = std::ranges::find(segments, type, &ElfW(Phdr)::p_type);
        return found == segments.end() ? ElfW(Phdr){} : *found;
    };
    if (find(PT_INTERP).p_type == PT_NULL) {
        const auto is_glibcs = [fd](const ElfW(Phdr) & segment) {
            return segment.p_type == PT_NOTE && has_abi_tag(fd, segment);
        };
        return std::ranges::any_of(segments, is_glibcs) ? ShimTarget::kStaticGlibc : ShimTarget::kStaticOther;
    }
    const bool fits = has_our_loader(fd, find(PT_INTERP)) && !is_sanitized(fd, find(PT_DYNAMIC), find(PT_LOAD));
    return fits ? ShimTarget::kLoadsIt : ShimTarget::kOther;
}

}  // namespace shim_detail

// Classifies the program at `path`. A script with a "#!" line is classified by its interpreter.
inline ShimTarget shim_target(const char* path, bool may_be_script = true) {
    const char* const slash = std::strrchr(path, '/');
    if (std::string_view(slash == nullptr ? path : slash + 1).starts_with("python")) {
        return ShimTarget::kPython;
    }
    struct stat info {};
    if (::stat(path, &info) != 0 || !S_ISREG(info.st_mode) || (info.st_mode & (S_ISUID | S_ISGID)) != 0 ||
        ::getxattr(path, "security.capability", nullptr, 0) > 0) {
        return ShimTarget::kOther;
    }
    const int fd = ::open(path, O_RDONLY | O_CLOEXEC);
    std::array<char, 256> line{};
    ElfW(Ehdr) header{};
    ShimTarget target = ShimTarget::kOther;
    if (shim_detail::read_at(fd, 0, line) && may_be_script && line[0] == '#' && line[1] == '!') {
        line.back() = '\0';
        char* const interpreter = &line[2] + std::strspn(&line[2], " \t");
        interpreter[std::strcspn(interpreter, " \t\n")] = '\0';
        target = shim_target(interpreter, false);
    } else if (shim_detail::read_at(fd, 0, header) && std::memcmp(header.e_ident, ELFMAG, SELFMAG) == 0 &&
               header.e_ident[EI_CLASS] == ELFCLASS64) {
        target = shim_detail::elf_target(fd, header);
    }
    ::close(fd);
    return target;
}

// Classifies the program that execvp() would run for `name` if PATH were `folders`.
inline ShimTarget shim_target_in_path(const char* name, const char* folders) {
    if (std::strchr(name, '/') != nullptr) {
        return shim_target(name);
    }
    for (const char* rest = folders; rest != nullptr && *rest != '\0';) {
        const std::size_t size = std::strcspn(rest, ":");
        std::array<char, PATH_MAX> path{};
        std::snprintf(path.data(), path.size(), "%.*s%s%s", static_cast<int>(size), rest, size > 0 ? "/" : "", name);
        if (::access(path.data(), X_OK) == 0) {
            return shim_target(path.data());
        }
        rest += size + (rest[size] == ':' ? 1 : 0);
    }
    return ShimTarget::kOther;
}

}  // namespace ddl::stacks
