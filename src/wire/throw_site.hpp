// Records where an exception was first thrown, when run_elastic has caught it and throws it again.
//
// The worker library keeps a ThrowSite on the throwing thread's stack. If nobody catches the exception, the process
// aborts without unwinding. The copy of the stack in the crash record then contains the ThrowSite, and the launcher
// searches for it there. The library and the launcher may be of different releases, so any change to this struct's
// layout needs a new mark. This code does no I/O.
#pragma once

#include <array>
#include <cstdint>
#include <cstring>
#include <string_view>
#include <vector>

namespace ddl::wire {

struct ThrowSite {
    // While the exception is being rethrown, this holds mark_at() of the struct's own address.
    std::uint64_t mark = 0;
    // A code address for each frame of the original throw, innermost first. A zero ends the list.
    std::array<std::uint64_t, 255> calls{};

    // Returns the magic number that identifies a ThrowSite at `address`. It depends on the address, so that a stray
    // copy of the number elsewhere on the stack is not mistaken for a ThrowSite.
    [[nodiscard]] static constexpr std::uint64_t mark_at(std::uint64_t address) {
        return address ^ 0x64646C7468726F77U;  // The constant is "ddlthrow" in ASCII.
    }
};

// Searches a copy of a thread's stack for a marked ThrowSite, and returns its calls, or an empty list if there is none.
// `address` is where the first byte of `stack` lay in the process, and must be aligned.
[[nodiscard]] inline std::vector<std::uint64_t> find_throw_site(std::string_view stack, std::uint64_t address) {
    ThrowSite site;
    std::vector<std::uint64_t> calls;
    for (std::size_t at = 0; at + sizeof site <= stack.size(); at += alignof(ThrowSite)) {
        std::memcpy(&site.mark, stack.data() + at, sizeof site.mark);
        if (site.mark == ThrowSite::mark_at(address + at)) {
            std::memcpy(&site, stack.data() + at, sizeof site);
            for (std::size_t i = 0; i < site.calls.size() && site.calls[i] != 0; ++i) {
                calls.push_back(site.calls[i]);
            }
            break;
        }
    }
    return calls;
}

}  // namespace ddl::wire
