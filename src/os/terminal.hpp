// Terminals: whether this process may read one, its settings, and a second one for output that is read first.
//
// Used by run/ for workers that meet the terminal from which the launcher was started. Nothing here blocks, or stops
// this process for want of the foreground.
#pragma once

#include <termios.h>

#include <optional>
#include <span>

#include "base/message_layout.hpp"
#include "base/result.hpp"
#include "os/fd.hpp"

namespace ddl::os {

// A terminal whose input is meant for this process: the shell that has put a job into the background reads it itself.
// It stays ours while a child's process group has it (run::TerminalGroup).
[[nodiscard]] bool is_our_terminal(int fd);

// Says how messages to `fd` are laid out. A terminal with TERM=dumb counts as a file, and NO_COLOR turns colours off.
[[nodiscard]] TerminalStyle style_of(int fd);

// The settings of the terminal `fd`, to be put back after programs that died while they had changed them (an editor
// line without echo).
class TerminalSettings {
public:
    explicit TerminalSettings(int fd);
    void restore() const;

private:
    int fd_;
    std::optional<termios> settings_;  // none: it is no terminal of ours
};

// `theirs` is a terminal with the size and settings of `model`. What is written to it can be read from `ours`.
// `model` may be -1.
struct CopiedTerminal {
    Fd ours;
    Fd theirs;
};
[[nodiscard]] Result<CopiedTerminal> open_copied_terminal(int model);

// As read(), also of a pipe. Settings that a program has changed in the copy, as curses does, are passed on to `model`.
[[nodiscard]] ssize_t read_copied_terminal(int ours, int model, std::span<char> buffer);

void copy_window_size(int from, int to);

}  // namespace ddl::os
