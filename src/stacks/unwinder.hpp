// Makes stacks of one process from registers and addresses, with the module that links libdw.
//
// Used in the stack reader's process, because libdw reads files that may be large, damaged or on a stalled disk. It
// stops no thread. What it has learnt of an address it keeps.
#pragma once

#include <sys/types.h>

#include <map>
#include <span>
#include <string>
#include <vector>

#include "base/result.hpp"
#include "base/time.hpp"
#include "stacks/elf.hpp"
#include "stacks/frame_names.hpp"
#include "stacks/unwind_abi.hpp"

namespace ddl::stacks {

// Error: one line that names the missing file or package.
[[nodiscard]] Result<const UnwindTable*> load_unwind_module();

class Unwinder {
public:
    // `pid` 0: the process has ended, and had the memory map `maps`.
    Unwinder(const UnwindTable& module, pid_t pid, ReadAt memory, std::string maps = "", bool with_lines = true);
    Unwinder(const Unwinder&) = delete;
    Unwinder& operator=(const Unwinder&) = delete;
    ~Unwinder();

    // Innermost first. The thread must stand still meanwhile.
    [[nodiscard]] std::vector<std::uint64_t> unwind(const Registers& registers);
    // Its `thread` is the function that the thread was started with.
    [[nodiscard]] wire::Stack stack_of(std::span<const std::uint64_t> addresses);

private:
    void open_session();
    [[nodiscard]] int open_file(const std::string& path) const;
    [[nodiscard]] bool read_word(std::uint64_t address, std::uint64_t& word);
    [[nodiscard]] const NativeFrame& frame_at(std::uint64_t address);

    const UnwindTable& module_;
    pid_t pid_;
    ReadAt memory_;
    std::string maps_;
    bool with_lines_;
    void* session_ = nullptr;
    std::map<std::uint64_t, std::string> pages_;  // of the stack that is being unwound
    std::map<std::uint64_t, NativeFrame> frames_;
    bool has_met_unknown_code_ = false;
    Instant opened_at_{};
};

}  // namespace ddl::stacks
