// Loads what is optional: a library of the machine (NVML, munge, NCCL) or one of the launcher's own modules.
//
// Called at first use, so that a plain launch loads nothing but libc. A module is a file that links one further library
// and exports one function, which returns a table of functions that begins with the version of its interface.
//
// An upgrade may replace the modules while a job runs, so an agent keeps those that it needs later.
#pragma once

#include <cstdint>
#include <string>
#include <string_view>
#include <vector>

#include "base/result.hpp"

namespace ddl::os {

// Stays loaded beyond the life of this object, so that its functions may be kept.
class SharedLibrary {
public:
    // `name`: a path, or a name for the dynamic loader to search. Error: the loader's words.
    [[nodiscard]] static Result<SharedLibrary> open(const std::string& name);

    // False, and a null `function`, if it has none of that name.
    template <class Function>
    bool find(const char* name, Function*& function) const {
        function = reinterpret_cast<Function*>(address_of(name));
        return function != nullptr;
    }

    [[nodiscard]] std::string path() const;

    // Neither this object nor a function that it has found may be used afterwards.
    void unload();

private:
    explicit SharedLibrary(void* handle) : handle_(handle) {
    }
    [[nodiscard]] void* address_of(const char* name) const;

    void* handle_;
};

struct ModuleNeed {
    const char* file;         // "ddlaunch-etcd.so"
    const char* entry;        // the function that it exports
    std::uint32_t version;    // of its interface
    const char* purpose;      // "rendezvous by etcd"
    const char* library;      // "libcurl"
    const char* package;      // which brings that library: "libcurl4"
    const char* development;  // what a build needs for it: "libcurl4-openssl-dev"
};

// The folder named by DDLAUNCH_MODULE_DIR, if set, else the program's own folder and ../lib/ddlaunch beside that.
[[nodiscard]] std::vector<std::string> module_folders();

// Opens the module's file for the life of this process. If the file is later removed or replaced, this process and its
// forks go on using the one that was opened.
void keep_module(std::string_view file);

// Returns `path`, unless a module that was kept from there has since been removed or replaced. The result is then a
// path below /proc, through which this user's processes can load the kept file.
[[nodiscard]] std::string path_as_kept(const std::string& path);

// The table of the module in the first of `folders` that has its file. Error: one line with the file and, if its
// library is what is missing, the package that has it.
[[nodiscard]] Result<const void*> module_table(const ModuleNeed& need, const std::vector<std::string>& folders);

template <class Table>
[[nodiscard]] Result<const Table*> load_module(const ModuleNeed& need,
                                               const std::vector<std::string>& folders = module_folders()) {
    const Result<const void*> table = module_table(need, folders);
    if (!table) {
        return unexpected(table.error());
    }
    return static_cast<const Table*>(*table);
}

}  // namespace ddl::os
