// Finds the error in a process's last output, and tells an error of its own from the loss of a peer.
//
// The one place that knows how Python and C++ print errors; the libraries' texts are in error_texts.hpp. Used by
// run::Workers for what a worker had said before it was signalled, by core for the first cause, and by the report.
// Pure.
#pragma once

#include <cstddef>
#include <cstdint>
#include <string>
#include <string_view>
#include <vector>

#include "wire/death.hpp"

namespace ddl::core {

enum class Words : std::uint8_t {
    kNoError,    // nothing, or what a program writes while it runs
    kOwnError,   // "ValueError: shard 17 is damaged"
    kPeerLost,   // "Connection closed by peer": another rank had gone before
    kTimedOut,   // "Timed out waiting 1800000ms for recv operation": another rank never came
    kPeerMemory  // "Invalid access of peer GPU memory": that GPU or its rank failed, or else the access was wrong
};

struct LastWords {
    Words kind = Words::kNoError;
    std::string error;                // the line that says it; without an error the last line
    bool is_logged = false;           // A library logged the failure; any later exception was caused by it.
    bool has_own_error_too = false;   // Beside this error about a peer, it has printed one of its own.
    std::string continued{};          // If `error` ends in a colon, this is the text that follows, after a space.
    std::vector<int> failed_ranks{};  // A distributed checkpoint has raised the error of these ranks on all ranks.

    friend bool operator==(const LastWords&, const LastWords&) = default;
};

// `message`: of the error file; it counts for more than `lines`, the last ones on stderr. Of exceptions that led to
// each other, or that form a group, the first one counts. No later text cancels an error.
[[nodiscard]] LastWords last_words(std::string_view message, const std::vector<std::string>& lines);
[[nodiscard]] LastWords last_words(const wire::Death& death);

// Whether the rank has only repeated the error that other ranks have met in a distributed checkpoint.
[[nodiscard]] bool repeats_error_of_others(const LastWords& words, int rank);

// Returns the lines without colours, PyTorch's rank prefix and the margin of an exception group. Of a group, only the
// first member remains, and the lines of the others are empty.
[[nodiscard]] std::vector<std::string> plain_lines(const std::vector<std::string>& lines);

// Returns the whole text of the error that ended the worker, with the exceptions that were its direct cause. An error
// that the program has caught is left out. Without an exception, it is a failed_gpu_call(), or else the last line,
// unless that is a warning.
[[nodiscard]] std::string final_error(const wire::Death& death);

// Returns the line in which a checking macro has reported a failed call of CUDA, NCCL or a similar library, just before
// the worker ended. It is empty if there is none, or if last_words() finds an error.
[[nodiscard]] std::string failed_gpu_call(const wire::Death& death);

// How long it had made no progress when it failed: the limit that it missed, or the timeout that its error names.
[[nodiscard]] Duration time_spent_waiting(const wire::Death& death);

inline constexpr std::string_view kTraceback = "Traceback (most recent call last)";
// This text precedes the list of failed ranks. A traceback for each of these ranks follows the list.
inline constexpr std::string_view kFailedRanks = "CheckpointException ranks:dict_keys([";

// Where the last traceback from `from` on begins, or npos. Those that Python has ignored do not count.
[[nodiscard]] std::size_t find_last_traceback(std::string_view text, std::size_t from = 0);

// How the error among some lines was printed.
struct ErrorContext {
    bool has_traceback = false;
    bool is_final = false;     // PyTorch has marked it as uncaught
    bool is_followed = false;  // Many lines, a progress bar or INFO/DEBUG lines came after it.
};
[[nodiscard]] ErrorContext context_of_error(const std::vector<std::string>& lines);

// At most `limit` of many lines: those of the error among them, and then the last ones. Empty: there is no error.
[[nodiscard]] std::vector<std::string> lines_of_error(const std::vector<std::string>& lines, std::size_t limit);

// Of the C++ frames that PyTorch puts after an error, often more than a report has lines, the first ones stay.
[[nodiscard]] std::vector<std::string> without_frames(std::vector<std::string> lines);

// Whether the lines end with Python's report of a fatal error that it met while it tore down its interpreter.
[[nodiscard]] bool aborted_in_shutdown(const std::vector<std::string>& stderr_tail);

// PyTorch has found a process of a DataLoader dead.
[[nodiscard]] bool has_lost_a_loader(const std::vector<std::string>& stderr_tail);

}  // namespace ddl::core
