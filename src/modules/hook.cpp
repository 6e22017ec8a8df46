// The agent preloads this library with --snapshots. In a Python process, it puts the folder of ddlaunch's import hook
// first in PYTHONPATH.
//
// Setting PYTHONPATH for the worker is not enough: many wrapper scripts overwrite it, and a Python in a virtual
// environment has no other variable that loads code. Every descendant of a worker loads this library, so it replaces no
// function and uses no C++ runtime.
#include <cstdlib>
#include <cstring>

// NOLINTBEGIN(readability-identifier-naming,bugprone-reserved-identifier): Python and AddressSanitizer choose the names

// The address of this weak symbol is null in every program other than Python.
extern "C" __attribute__((weak, visibility("default"))) const char* Py_GetVersion();

// Without this option, a program built with AddressSanitizer refuses to start if another library is preloaded.
extern "C" __attribute__((visibility("default"))) const char* __asan_default_options() {
    return "verify_asan_link_order=0";
}

// NOLINTEND(readability-identifier-naming,bugprone-reserved-identifier)

namespace {

__attribute__((constructor)) void put_hook_first() {
    const char* const folder = &Py_GetVersion == nullptr ? nullptr : std::getenv("DDLAUNCH_HOOK");
    // Under ddlaunch's Python preloader, the preloader's folder must stay first in PYTHONPATH. Its sitecustomize module
    // runs that of the hook, whose folder comes next.
    if (folder == nullptr || std::getenv("DDLAUNCH_PRELOAD_ROLE") != nullptr) {
        return;
    }
    const char* const others = std::getenv("PYTHONPATH");
    if (others == nullptr || *others == '\0') {
        ::setenv("PYTHONPATH", folder, 1);
        return;
    }
    const std::size_t length = std::strlen(folder);
    if (std::strcspn(others, ":") == length && std::strncmp(others, folder, length) == 0) {
        return;
    }
    if (auto* const path = static_cast<char*>(std::malloc(length + std::strlen(others) + 2))) {
        ::stpcpy(::stpcpy(::stpcpy(path, folder), ":"), others);
        ::setenv("PYTHONPATH", path, 1);
        std::free(path);
    }
}

}  // namespace
