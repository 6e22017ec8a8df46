#include "os/module.hpp"

#include <dlfcn.h>
#include <limits.h>
#include <link.h>
#include <unistd.h>

#include <cstdlib>

#include "base/text.hpp"

namespace ddl::os {
namespace {

Result<const void*> table_in(const std::string& file, const ModuleNeed& need) {
    const Result<SharedLibrary> library = SharedLibrary::open(file);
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
    char program[PATH_MAX];
    const ssize_t size = ::readlink("/proc/self/exe", program, sizeof program);
    const std::string path(program, size > 0 ? static_cast<std::size_t>(size) : 0);
    const std::string folder = path.substr(0, path.rfind('/'));
    return {folder, folder + "/" DDLAUNCH_MODULE_PATH};
}

Result<const void*> module_table(const ModuleNeed& need, const std::vector<std::string>& folders) {
    for (const std::string& folder : folders) {
        const std::string file = folder + "/" + need.file;
        if (::access(file.c_str(), F_OK) == 0) {
            return table_in(file, need);
        }
    }
    return fail(std::string(need.purpose) + " needs " + need.file + ", which is not in " + join(folders, " and ") +
                "; set DDLAUNCH_MODULE_DIR to its directory, or build with " + need.development + " and run with " +
                need.package);
}

}  // namespace ddl::os
