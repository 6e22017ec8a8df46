#include "run/linked_libraries.hpp"

#include <fcntl.h>
#include <sys/stat.h>
#include <unistd.h>

#include <algorithm>
#include <array>
#include <climits>
#include <cstdlib>
#include <cstring>
#include <deque>
#include <set>

#include "base/text.hpp"
#include "os/fd.hpp"
#include "stacks/elf.hpp"

namespace ddl::run {
namespace {

constexpr std::size_t kMaxLibraries = 256;
constexpr std::size_t kMaxLoaderCacheBytes = std::size_t{8} << 20U;

// Name prefixes of libraries that never depend on MPI. The search skips them.
constexpr auto kRuntimeLibraries = std::to_array<std::string_view>(
    {"libc.so", "libm.so", "libdl.so", "librt.so", "libpthread.so", "libgcc_s.so", "libstdc++.so", "libgomp.so",
     "ld-linux", "libtinfo.so", "libselinux.so", "libz.so", "libcuda", "libcublas", "libcudnn", "libnccl.so"});

class RegularFile {
public:
    // Opens `path` only if it is a regular file, because opening a device or a pipe may have side effects.
    explicit RegularFile(const std::string& path) {
        struct stat info {};
        if (::stat(path.c_str(), &info) == 0 && S_ISREG(info.st_mode)) {
            fd_.reset(::open(path.c_str(), O_RDONLY | O_CLOEXEC | O_NONBLOCK));
            size_ = fd_ ? static_cast<std::uint64_t>(info.st_size) : 0;
        }
    }

    [[nodiscard]] std::string read(std::uint64_t offset, std::size_t count) const {
        if (offset >= size_) {
            return "";
        }
        std::string bytes(std::min<std::uint64_t>(count, size_ - offset), '\0');
        const ssize_t got = ::pread(fd_.get(), bytes.data(), bytes.size(), static_cast<off_t>(offset));
        bytes.resize(static_cast<std::size_t>(std::max<ssize_t>(got, 0)));
        return bytes;
    }

private:
    os::Fd fd_;
    std::uint64_t size_ = 0;
};

struct ElfFile {
    std::string path;
    stacks::ElfNeeds needs;
    // The RPATH of the files through which this file was reached, with $ORIGIN expanded.
    std::string inherited_rpath{};
};

std::optional<ElfFile> open_elf(const std::string& path) {
    const RegularFile file(path);
    auto needs =
        stacks::elf_needs([&file](std::uint64_t offset, std::size_t count) { return file.read(offset, count); });
    return needs ? std::optional(ElfFile{path, std::move(*needs)}) : std::nullopt;
}

// The note is that of worker/library_note.hpp.
bool has_library_note(const std::string& path) {
    const RegularFile file(path);
    return stacks::has_note(std::bind_front(&RegularFile::read, &file), "ddlaunch");
}

// The static libraries of release 0.7.0 have no note, but they bring this message of World::from_environment().
bool has_library_of_release_7(const std::string& path) {
    constexpr std::string_view kMessage = "start the program with ddlaunch or torchrun, or unset them all";
    constexpr std::size_t kBlockBytes = std::size_t{1} << 20U;
    const RegularFile file(path);
    std::string block = file.read(0, kBlockBytes + kMessage.size());
    for (std::uint64_t offset = kBlockBytes; !block.empty(); offset += kBlockBytes) {
        if (::memmem(block.data(), block.size(), kMessage.data(), kMessage.size()) != nullptr) {
            return true;
        }
        block = file.read(offset, kBlockBytes + kMessage.size());
    }
    return false;
}

std::string with_origin(std::string folders, const std::string& file) {
    for (const std::string_view token : {"${ORIGIN}", "$ORIGIN"}) {
        std::array<char, PATH_MAX> real{};
        if (folders.find(token) == std::string::npos || ::realpath(file.c_str(), real.data()) == nullptr) {
            continue;
        }
        const std::string_view path = real.data();
        const std::string_view origin = path.substr(0, path.rfind('/'));
        for (std::size_t at = folders.find(token); at != std::string::npos;
             at = folders.find(token, at + origin.size())) {
            folders.replace(at, token.size(), origin);
        }
    }
    return folders;
}

class LibrarySearch {
public:
    explicit LibrarySearch(std::string library_path) : library_path_(std::move(library_path)) {
    }

    [[nodiscard]] std::optional<ElfFile> find(const std::string& name, const std::string& rpath = "",
                                              const std::string& runpath = "") {
        if (name.find('/') != std::string::npos) {
            return open_elf(name);
        }
        std::optional<ElfFile> file = in_folders(name, rpath + ":" + library_path_ + ":" + runpath);
        if (!file) {
            file = in_cache(name);
        }
        return file ? file : in_folders(name, "/usr/lib64:/usr/lib");
    }

    // Returns the libraries that `program` links, directly or indirectly, in the loader's breadth-first order. Those in
    // kRuntimeLibraries are skipped, except for the library named `wanted`.
    [[nodiscard]] std::vector<plan::LinkedLibrary> libraries_of(const std::string& program,
                                                                std::string_view wanted = {}) {
        std::vector<plan::LinkedLibrary> found;
        std::set<std::string> seen;
        std::deque<ElfFile> files;
        if (std::optional<ElfFile> file = open_elf(program)) {
            files.push_back(std::move(*file));
        }
        for (; !files.empty() && found.size() < kMaxLibraries; files.pop_front()) {
            const ElfFile& file = files.front();
            const std::string rpath = with_origin(file.needs.rpath, file.path) + ":" + file.inherited_rpath;
            const std::string runpath = with_origin(file.needs.runpath, file.path);
            for (const std::string& name : file.needs.libraries) {
                if ((is_runtime(name) && name != wanted) || !seen.insert(name).second) {
                    continue;
                }
                std::optional<ElfFile> library = find(name, runpath.empty() ? rpath : "", runpath);
                found.push_back({name.substr(name.rfind('/') + 1), library ? library->path : ""});
                if (library) {
                    library->inherited_rpath = rpath;
                    files.push_back(std::move(*library));
                }
            }
        }
        return found;
    }

private:
    static bool is_runtime(const std::string& name) {
        return std::ranges::any_of(kRuntimeLibraries, [&name](std::string_view one) { return name.starts_with(one); });
    }

    static std::optional<ElfFile> in_folders(const std::string& name, const std::string& folders) {
        for (const std::string_view folder : split(folders, ':')) {
            if (std::optional<ElfFile> file =
                    folder.empty() ? std::nullopt : open_elf(std::string(folder) + "/" + name)) {
                return file;
            }
        }
        return std::nullopt;
    }

    // Looks up a library in /etc/ld.so.cache. A plain text search suffices, because every version of the cache's format
    // stores full paths as C strings.
    std::optional<ElfFile> in_cache(const std::string& name) {
        if (!cache_) {
            cache_ = RegularFile("/etc/ld.so.cache").read(0, kMaxLoaderCacheBytes);
        }
        const std::string ending = "/" + name + '\0';
        for (std::size_t at = cache_->find(ending); at != std::string::npos; at = cache_->find(ending, at + 1)) {
            const std::size_t begin = cache_->rfind('\0', at) + 1;
            if (std::optional<ElfFile> file = open_elf(cache_->substr(begin, at + 1 - begin) + name)) {
                return file;
            }
        }
        return std::nullopt;
    }

    std::string library_path_;
    std::optional<std::string> cache_;
};

}  // namespace

std::string linked_library(const std::string& file, const std::string& name, const std::string& library_path) {
    const std::vector<plan::LinkedLibrary> all = LibrarySearch(library_path).libraries_of(file, name);
    const auto found = std::ranges::find(all, name, &plan::LinkedLibrary::name);
    return found == all.end() ? "" : found->path;
}

std::vector<plan::LinkedLibrary> linked_libraries(const std::string& program, const std::string& library_path) {
    return LibrarySearch(library_path).libraries_of(program);
}

std::string find_library(const std::string& name, const std::string& library_path) {
    return LibrarySearch(library_path).find(name).value_or(ElfFile()).path;
}

bool links_worker_library(const std::string& program, const std::string& library_path) {
    const auto is_ours = [](const plan::LinkedLibrary& library) {
        return library.name.starts_with("libddlaunch_worker.so") || has_library_note(library.path);
    };
    return has_library_note(program) || std::ranges::any_of(linked_libraries(program, library_path), is_ours) ||
           has_library_of_release_7(program);
}

}  // namespace ddl::run
