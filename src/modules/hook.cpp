// What the agent preloads with --snapshots: in a Python, it puts the folder of the import hook first in PYTHONPATH.
//
// Many wrapper scripts overwrite PYTHONPATH, and a Python in a virtual environment has no other variable that loads
// code. Every process below a worker loads this library. It replaces no function and uses no C++ runtime.
#include <cstdlib>
#include <cstring>

// NOLINTBEGIN(readability-identifier-naming,bugprone-reserved-identifier): Python and AddressSanitizer choose the names

// This is null in other programs than Python.
extern "C" __attribute__((weak, visibility("default"))) const char* Py_GetVersion();

// Without this, a program with AddressSanitizer refuses to start behind a preloaded library.
extern "C" __attribute__((visibility("default"))) const char* __asan_default_options() {
    return "verify_asan_link_order=0";
}

// NOLINTEND(readability-identifier-naming,bugprone-reserved-identifier)

namespace {

__attribute__((constructor)) void put_hook_first() {
    const char* const folder = &Py_GetVersion == nullptr ? nullptr : std::getenv("DDLAUNCH_HOOK");
    // The preloader's folder has to stay first. Its sitecustomize runs the hook's, which is next.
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
