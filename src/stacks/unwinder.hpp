// Turns registers and return addresses of one process into readable stacks, using the module that links libdw.
//
// It runs in the stack reader's process, because libdw reads files that may be large, damaged or on a stalled disk. It
// stops no thread. It caches the description of each address.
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

inline constexpr char kUnwindModule[] = "ddlaunch-unwind.so";

// Loads kUnwindModule. On failure, the error is one line that names the missing file or package.
[[nodiscard]] Result<const UnwindTable*> load_unwind_module();

class Unwinder {
public:
    // For a process that has already ended, pass 0 as `pid`, and the text of its memory map as `maps`.
    Unwinder(const UnwindTable& module, pid_t pid, ReadAt memory, std::string maps = "", bool with_lines = true);
    Unwinder(const Unwinder&) = delete;
    Unwinder& operator=(const Unwinder&) = delete;
    ~Unwinder();

    // Returns the address of each frame, innermost first. The thread must not run during the call.
    [[nodiscard]] std::vector<std::uint64_t> unwind(const Registers& registers);
    // Looks up the names of `addresses`. The result's `thread` is the function that the thread was started with.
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
    std::map<std::uint64_t, std::string> pages_;  // cached memory pages of the stack that is being unwound
    std::map<std::uint64_t, NativeFrame> frames_;
    bool has_met_unknown_code_ = false;
    Instant opened_at_{};
};

}  // namespace ddl::stacks
