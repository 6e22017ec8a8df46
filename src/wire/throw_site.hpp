// Where an exception was thrown that run_elastic has caught and is throwing again.
//
// The worker library keeps it on its thread's stack. If nobody catches the exception, the process aborts without
// unwinding, so the copy of the stack in the crash record contains it, and the stack reader looks for it there. The
// library and the launcher may be of different releases, so another layout needs another mark. Pure.
#pragma once

#include <array>
#include <cstdint>
#include <cstring>
#include <string_view>
#include <vector>

namespace ddl::wire {

struct ThrowSite {
    std::uint64_t mark = 0;                  // mark_at(its own address) while the exception is thrown again
    std::array<std::uint64_t, 255> calls{};  // an address within each call, innermost first; 0 ends them

    // The mark depends on the address, so that a copy of it elsewhere on the stack means nothing.
    [[nodiscard]] static constexpr std::uint64_t mark_at(std::uint64_t address) {
        return address ^ 0x64646C7468726F77U;  // "ddlthrow"
    }
};

// The calls of the marked site in `stack`, whose first byte had that aligned address. Empty: there is none.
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
