// Functions that the packages' compiler calls, and that an older libstdc++ lacks.
//
// The packages' worker libraries contain them, so that g++ 8 can link ddlaunch::bootstrap, and g++ 12 can link
// ddlaunch::worker_static. They do what libstdc++'s own do, and are weak, so they disturb no program that has a newer
// libstdc++.
#include <cxxabi.h>

#include <cstdlib>
#include <exception>
#include <new>
#include <stdexcept>
#include <string>

template void std::string::_M_replace_cold(char*, std::size_t, const char*, std::size_t, std::size_t);

namespace ddl {

[[noreturn, gnu::weak, gnu::visibility("hidden")]] void throw_bad_array_new_length() asm(
    "_ZSt28__throw_bad_array_new_lengthv");

// This is the move constructor of std::runtime_error, in the form that a derived class calls.
[[gnu::weak, gnu::visibility("hidden")]] void move_runtime_error(void* place, const std::runtime_error& error) noexcept
    asm("_ZNSt13runtime_errorC2EOS_");

// The compiler calls this function when an exception leaves a noexcept function.
[[noreturn, gnu::weak, gnu::visibility("hidden")]] void call_terminate(void* exception) noexcept
    asm("__cxa_call_terminate");

// The shared library takes exception_ptr from the compiler's archive, and that code calls this function. The archive's
// own would bring a second std::set_terminate along, whose handler the program's libstdc++ would never call.
[[noreturn, gnu::weak, gnu::visibility("hidden")]] void terminate_with(std::terminate_handler handler) noexcept
    asm("_ZN10__cxxabiv111__terminateEPFvvE");

void throw_bad_array_new_length() {
    throw std::bad_array_new_length();
}

// A copy shares the text, as a move does.
void move_runtime_error(void* place, const std::runtime_error& error) noexcept {
    new (place) std::runtime_error(error);
}

// The exception counts as caught, so that the terminate handler can print it.
void call_terminate(void* exception) noexcept {
    if (exception != nullptr) {
        abi::__cxa_begin_catch(exception);
    }
    std::terminate();
}

void terminate_with(std::terminate_handler handler) noexcept {
    handler();
    std::abort();
}

}  // namespace ddl
