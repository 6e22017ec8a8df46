// Holds the registers from which a thread's stack is unwound, in DWARF's numbering for this architecture.
//
// The launcher, the unwinding module and the preloaded shim all include this header, so it must need no C++ runtime.
#pragma once

#include <sys/ucontext.h>
#include <sys/user.h>

#include <array>
#include <cstdint>

namespace ddl::stacks {

struct Registers {
#if defined(__x86_64__)
    static constexpr unsigned kCount = 16;
    static constexpr unsigned kStackPointer = 7;
#else
    static constexpr unsigned kCount = 32;
    static constexpr unsigned kStackPointer = 31;
#endif

    std::array<std::uint64_t, kCount> values{};
    std::uint64_t pc = 0;
    bool is_complete = true;  // false if only `pc` and the stack pointer are known
};

#if defined(__x86_64__)
inline Registers registers_of(const user_regs_struct& r) {
    return {
        {r.rax, r.rdx, r.rcx, r.rbx, r.rsi, r.rdi, r.rbp, r.rsp, r.r8, r.r9, r.r10, r.r11, r.r12, r.r13, r.r14, r.r15},
        r.rip};
}

inline Registers registers_of(const mcontext_t& context) {
    Registers registers{.pc = static_cast<std::uint64_t>(context.gregs[REG_RIP])};
    unsigned number = 0;
    for (const int index : {REG_RAX, REG_RDX, REG_RCX, REG_RBX, REG_RSI, REG_RDI, REG_RBP, REG_RSP, REG_R8, REG_R9,
                            REG_R10, REG_R11, REG_R12, REG_R13, REG_R14, REG_R15}) {
        registers.values[number++] = static_cast<std::uint64_t>(context.gregs[index]);
    }
    return registers;
}
#else
// `context` is a user_regs_struct or an mcontext_t, whose members have the same names on this architecture.
inline Registers registers_of(const auto& context) {
    Registers registers{.pc = context.pc};
    for (unsigned number = 0; number < Registers::kStackPointer; ++number) {
        registers.values[number] = context.regs[number];
    }
    registers.values[Registers::kStackPointer] = context.sp;
    return registers;
}
#endif

}  // namespace ddl::stacks
