#include "os/module.hpp"

#include <dlfcn.h>
#include <fcntl.h>
#include <link.h>
#include <sys/stat.h>
#include <unistd.h>

#include <cstdlib>
#include <filesystem>
#include <map>
#include <system_error>

#include "base/concat.hpp"
#include "base/text.hpp"
#include "os/own_program.hpp"

namespace ddl::os {
namespace {

// Maps the path of each kept module to the entry of its descriptor in /proc. That entry names the process that has kept
// the module, because its forks close the descriptors that they do not know.
std::map<std::string, std::string>& kept_modules() {
    static std::map<std::string, std::string> modules;
    return modules;
}

Result<SharedLibrary> open_module(const std::string& file) {
    const std::string kept = path_as_kept(file);
    if (kept != file) {
        // A packaged module finds the libraries that it needs relative to its own path, which fails for a path in
        // /proc. So first load the file that is now at the module's original path, only to get those libraries into
        // the process. The dynamic linker then reuses them for the kept module, since their names are the same.
        static_cast<void>(SharedLibrary::open(file));
    }
    return SharedLibrary::open(kept);
}

Result<const void*> table_in(const std::string& file, const ModuleNeed& need) {
    const Result<SharedLibrary> library = open_module(file);
    const void* (*entry)() = nullptr;
    if (!library || !library->find(need.entry, entry)) {
        const std::string why = library ? std::string("it has no ") + need.entry : library.error().message;
        const bool lacks_library = why.find(need.library) != std::string::npos;
        return fail(need.purpose + (" needs " + file) + ", which cannot be loaded: " + why +
                    (lacks_library ? std::string("; try: apt-get install ") + need.package : ""));
    }
    const void* const table = entry();
    const std::uint32_t version = *static_cast<const std::uint32_t*>(table);
    if (version != need.version) {
        return fail(std::string(need.file) + " belongs to another release of ddlaunch (interface " +
                    std::to_string(version) + ", expected " + std::to_string(need.version) +
                    "); install the launcher and its modules from one release");
    }
    return table;
}

}  // namespace

Result<SharedLibrary> SharedLibrary::open(const std::string& name) {
    void* const handle = ::dlopen(name.c_str(), RTLD_NOW | RTLD_LOCAL);
    if (handle == nullptr) {
        const char* const why = ::dlerror();
        return fail(why != nullptr ? why : "unknown error");
    }
    return SharedLibrary(handle);
}

std::string SharedLibrary::path() const {
    link_map* map = nullptr;
    return ::dlinfo(handle_, RTLD_DI_LINKMAP, &map) == 0 ? map->l_name : "";
}

void SharedLibrary::unload() {
    ::dlclose(handle_);
}

void* SharedLibrary::address_of(const char* name) const {
    return ::dlsym(handle_, name);
}

std::vector<std::string> module_folders() {
    if (const char* named = std::getenv("DDLAUNCH_MODULE_DIR"); named != nullptr && *named != '\0') {
        return {named};
    }
    const std::string folder = own_folder();
    return {folder, folder + "/" DDLAUNCH_MODULE_PATH};
}

void keep_module(std::string_view file) {
    for (const std::string& folder : module_folders()) {
        const std::string path = concat({folder, "/", file});
        if (const int fd = ::open(path.c_str(), O_RDONLY | O_CLOEXEC); fd >= 0) {
            // /proc may belong to another pid namespace, so it is asked for this process's number.
            std::error_code ignored;
            const std::string process = std::filesystem::read_symlink("/proc/self", ignored);
            kept_modules()[path] = concat({"/proc/", process, "/fd/", std::to_string(fd)});
            return;
        }
    }
}

std::string path_as_kept(const std::string& path) {
    const auto found = kept_modules().find(path);
    struct stat kept {};
    if (found == kept_modules().end() || ::stat(found->second.c_str(), &kept) != 0) {
        return path;
    }
    struct stat now {};
    const bool is_in_place = ::stat(path.c_str(), &now) == 0 && now.st_dev == kept.st_dev && now.st_ino == kept.st_ino;
    return is_in_place ? path : found->second;
}

Result<const void*> module_table(const ModuleNeed& need, const std::vector<std::string>& folders) {
    for (const std::string& folder : folders) {
        const std::string file = folder + "/" + need.file;
        if (::access(path_as_kept(file).c_str(), F_OK) == 0) {
            return table_in(file, need);
        }
    }
    return fail(std::string(need.purpose) + " needs " + need.file + ", which is not in " + join(folders, " and ") +
                "; set DDLAUNCH_MODULE_DIR to its directory, or build with " + need.development + " and run with " +
                need.package);
}

}  // namespace ddl::os
