// Registers a function of this library that runs when the process calls exit(), and gets the exit code.
//
// The handler that was registered last runs first. A forked child inherits the handlers, so each must check its pid.
#pragma once

#include <dlfcn.h>

#include <cstdlib>

namespace ddl::worker {

// Unlike with atexit, dlclose does not remove a handler of on_exit, so the library is pinned in memory. Returns whether
// the handler was registered.
inline bool call_at_exit(void (*handler)(int code, void* unused)) {
    if (Dl_info own{}; ::dladdr(reinterpret_cast<const void*>(handler), &own) != 0) {
        ::dlopen(own.dli_fname, RTLD_LAZY | RTLD_NOLOAD | RTLD_NODELETE);
    }
    return ::on_exit(handler, nullptr) == 0;
}

}  // namespace ddl::worker
