#include "core/agent/last_words.hpp"

#include <algorithm>
#include <array>
#include <charconv>
#include <cstddef>
#include <iterator>
#include <optional>
#include <utility>

#include "base/text.hpp"

namespace ddl::core {
namespace {

using namespace std::string_view_literals;

constexpr std::string_view kTraceback = "Traceback (most recent call last)";
constexpr std::size_t kMostMessageLines = 8;  // NCCL's errors take five

// Lower case. Gloo, TCPStore and NCCL name the peer after these words, so they are looked for anywhere in an error.
constexpr std::array kTimedOutWords = {
    "timed out waiting"sv,             // Gloo: "... 1800000ms for recv operation to complete"
    "application timeout caused"sv,    // Gloo: "... pair closure"
    "read timeout ["sv,                // Gloo, with the peer's address
    "write timeout ["sv,               //
    "connect timeout ["sv,             //
    "collective operation timeout"sv,  // c10d's watchdog
    "collective operation timed out"sv,
    "nccl operation timed out"sv,
    "nccl timeout"sv,
    "monitoredbarrier"sv,       // "Rank 2 failed to pass monitoredBarrier in 5000 ms"
    "checktimeout"sv,           // where it throws
    "barrier timeout after"sv,  // TCPStore
    "store based barrier"sv,    // c10d until 2.1
    "socket timeout"sv,         // TCPStore
    "not made within"sv,        // ddlaunch's contexts, communicators and process groups
    "not taken it within"sv,    // ddlaunch's communicators: call()
    "not done within"sv,        // wait() and close()
    "wait timeout"sv,
    "timeout waiting for key"sv,
    "waiting for clients"sv,  // "Timed out after 61 seconds ... 1/2 clients joined"
    "client socket has timed out"sv,
};
constexpr std::array kPeerLostWords = {
    "closed by peer"sv,                // Gloo, NCCL's RAS
    "closed by remote peer"sv,         // NCCL
    "closed by localrank"sv,           // NCCL's service thread
    "remote peer closed"sv,            // TCPStore
    "connection was likely closed"sv,  // TCPStore
    "socket closed"sv,                 // Gloo
    "socket unexpectedly closed"sv,    // Gloo
    "reset by peer"sv,
    "reset by remote peer"sv,  // UCX, below MPI
    "endpoint timeout"sv,
    "destination is unreachable"sv,
    "communication error with rank"sv,  // MPICH
    "ofi poll failed"sv,
    "mpi_err_proc_failed"sv,  // Open MPI
    "broken pipe"sv,
    "connection refused"sv,
    "ncclremoteerror"sv,
    "remote process exited"sv,  // the same, as text
    "remote process error"sv,
    "communicator was aborted"sv,                   // c10d: by the watchdog, for one of the above
    "eof: end of file"sv,                           // TensorPipe
    "horovod has been shut down"sv,                 // "... by an exception on one of the ranks"
    "distributed service detected fatal errors"sv,  // JAX: "... that another task died"
    "the connection was lost before"sv,             // this launcher's worker library
    "the server closed the connection"sv,
    "the round is broken"sv,
};

// What C++ programs, shells and other run times say last.
constexpr std::array kFatalWords = {
    "terminate called"sv,  "Fatal Python error"sv,     "Assertion `"sv,        "panic: "sv,
    "panicked at"sv,       "(core dumped)"sv,          "Segmentation fault"sv, "Terminating process because"sv,
    "*** Check failure"sv, "*** An error occurred "sv, "): Fatal error in "sv,
};

// Whoever writes such lines after an error has caught it.
constexpr std::array kOfRunningPrograms = {
    "%|"sv, "it/s"sv, "s/it"sv, "INFO"sv, "DEBUG"sv,
};

template <std::size_t N>
bool has_one_of(std::string_view text, const std::array<std::string_view, N>& words) {
    return std::any_of(words.begin(), words.end(),
                       [text](std::string_view word) { return text.find(word) != std::string_view::npos; });
}

// Without escape sequences, and without the rank that PyTorch puts before the lines of a traceback.
std::string plain(std::string_view line) {
    std::string text;
    for (std::size_t i = 0; i < line.size(); ++i) {
        if (line[i] == '\x1b' && i + 1 < line.size() && line[i + 1] == '[') {
            i = std::min(line.find_first_not_of("0123456789;", i + 2), line.size() - 1);
        } else {
            text += line[i];
        }
    }
    if (const std::size_t end = text.find("]: "); text.starts_with("[rank") && end != std::string::npos) {
        text.erase(0, end + 3);
    }
    return text;
}

// "[rank1]:[W1224 15:03:06 ProcessGroupNCCL.cpp:1538] ...", "[E ProcessGroupNCCL.cpp:475] ..."
bool is_library_log(std::string_view line) {
    if (line.starts_with("[rank")) {
        line.remove_prefix(std::min(line.find(':') + 1, line.size()));
    }
    constexpr std::string_view kLevels = "IWEF";
    return line.size() > 2 && line[0] == '[' && kLevels.find(line[1]) != std::string_view::npos &&
           (line[2] == ' ' || (line[2] >= '0' && line[2] <= '9')) && line.find(".cpp:") != std::string_view::npos;
}

// Also within a box, as the library "rich" draws it.
bool is_indented(std::string_view line) {
    return line.empty() || line.front() == ' ' || line.front() == '\t' || line.starts_with("\xE2\x94") ||
           line.starts_with("\xE2\x95");
}

bool begins_traceback(std::string_view line) {
    return line.starts_with(kTraceback) || (is_indented(line) && line.find(kTraceback) != std::string_view::npos);
}

bool links_exceptions(std::string_view line) {
    return line.starts_with("During handling of the above exception") ||
           line.starts_with("The above exception was the direct cause");
}

// "torch.distributed.DistBackendError: NCCL error in: ...", "KeyError"
bool is_exception(std::string_view line) {
    const std::string_view name = line.substr(0, line.find(':'));
    const bool is_name = !name.empty() && std::all_of(name.begin(), name.end(), [](char c) {
        return (c >= 'a' && c <= 'z') || (c >= 'A' && c <= 'Z') || (c >= '0' && c <= '9') || c == '.' || c == '_';
    });
    return is_name && (name.ends_with("Error") || name.ends_with("Exception"));
}

Words kind_of(std::string_view error) {
    std::string text(error);
    std::transform(text.begin(), text.end(), text.begin(),
                   [](char c) { return c >= 'A' && c <= 'Z' ? static_cast<char>(c - 'A' + 'a') : c; });
    return has_one_of(text, kTimedOutWords)   ? Words::kTimedOut
           : has_one_of(text, kPeerLostWords) ? Words::kPeerLost
                                              : Words::kOwnError;
}

// Of the lines that say it, `line` says it best.
struct Error {
    std::size_t line = 0;
    std::size_t begin = 0;
    std::size_t end = 0;
};

// The line after the frames of a traceback whose header, or the rest of whose frames, is at `from`.
std::size_t after_frames(const std::vector<std::string>& lines, std::size_t from) {
    while (from < lines.size() && is_indented(lines[from])) {
        ++from;
    }
    return from;
}

std::size_t end_of_message(const std::vector<std::string>& lines, std::size_t first) {
    std::size_t end = first + 1;
    while (end < lines.size() && end - first < kMostMessageLines && !begins_traceback(lines[end]) &&
           !links_exceptions(lines[end]) && !is_library_log(lines[end])) {
        ++end;
    }
    return end;
}

// Of the last traceback, and those that led to it, the first.
std::optional<Error> last_traceback(const std::vector<std::string>& lines) {
    std::optional<Error> found;
    bool linked = false;
    std::size_t i = 0;
    // Only the last lines are there: they may begin within a traceback.
    if (!lines.empty() && lines[0].starts_with("  ") && after_frames(lines, 0) < lines.size() &&
        is_exception(lines[after_frames(lines, 0)])) {
        i = after_frames(lines, 0);
        found = Error{i, i, end_of_message(lines, i)};
    }
    for (; i < lines.size(); ++i) {
        if (links_exceptions(lines[i])) {
            linked = true;
        } else if (begins_traceback(lines[i])) {
            const std::size_t first = after_frames(lines, i + 1);
            if (first < lines.size() && !(linked && found)) {
                found = Error{first, first, end_of_message(lines, first)};
            }
            linked = false;
        }
    }
    return found;
}

// Without a traceback: the last word of a C++ program, whose libraries have explained themselves before, or an
// exception that the program has printed as its last line.
std::optional<Error> last_complaint(const std::vector<std::string>& lines) {
    for (std::size_t i = 0; i < lines.size(); ++i) {
        if (has_one_of(lines[i], kFatalWords)) {
            const bool explains = i + 1 < lines.size() && trim(lines[i + 1]).starts_with("what():");
            return Error{explains ? i + 1 : i, 0, lines.size()};
        }
    }
    const auto last = std::find_if_not(lines.rbegin(), lines.rend(), is_library_log);
    if (last != lines.rend() && (is_exception(*last) || kind_of(*last) != Words::kOwnError)) {
        const auto at = static_cast<std::size_t>(lines.rend() - last) - 1;
        return Error{at, at, at + 1};
    }
    return std::nullopt;
}

std::string text_of(const std::vector<std::string>& lines, const Error& error) {
    std::string text;
    for (std::size_t i = error.begin; i < error.end; ++i) {
        text += lines[i] + "\n";
    }
    return text;
}

bool went_on(const std::vector<std::string>& lines, const Error& error) {
    return std::any_of(lines.begin() + static_cast<std::ptrdiff_t>(error.line) + 1, lines.end(),
                       [](const std::string& line) { return has_one_of(line, kOfRunningPrograms); });
}

LastWords words_in(const std::vector<std::string>& lines) {
    const std::string last = lines.empty() ? "" : lines.back();
    const std::optional<Error> traceback = last_traceback(lines);
    const std::optional<Error> error = traceback ? traceback : last_complaint(lines);
    if (!error || went_on(lines, *error)) {
        return {Words::kNoError, last};
    }
    return {kind_of(text_of(lines, *error)), std::string(trim(lines[error->line]))};
}

}  // namespace

LastWords last_words(std::string_view message, const std::vector<std::string>& lines) {
    std::vector<std::string> plain_lines;
    for (const std::string_view line : split(trim(message), '\n')) {
        if (std::string text = plain(line); !trim(text).empty()) {
            plain_lines.push_back(std::move(text));
        }
    }
    if (plain_lines.empty()) {
        std::transform(lines.begin(), lines.end(), std::back_inserter(plain_lines), plain);
        return words_in(plain_lines);
    }
    if (const std::optional<Error> error = last_traceback(plain_lines)) {
        return {kind_of(text_of(plain_lines, *error)), plain_lines[error->line]};
    }
    return {kind_of(message), plain_lines.front()};
}

std::vector<std::string> lines_of_error(const std::vector<std::string>& lines, std::size_t limit) {
    std::vector<std::string> plain_lines;
    std::transform(lines.begin(), lines.end(), std::back_inserter(plain_lines), plain);
    const std::optional<Error> error = last_traceback(plain_lines);
    if (!error || went_on(plain_lines, *error)) {
        return {};
    }
    const std::size_t after = std::min(limit / 4, lines.size() - error->line);
    const std::size_t end = error->line + after;
    const auto begin = static_cast<std::ptrdiff_t>(end - std::min(end, limit));
    return {lines.begin() + begin, lines.begin() + static_cast<std::ptrdiff_t>(end)};
}

std::vector<std::string> without_frames(std::vector<std::string> lines) {
    constexpr std::string_view kFrame = "frame #";
    constexpr std::size_t kDigit = kFrame.size();
    std::erase_if(lines, [kFrame](const std::string& line) {
        const std::string text = plain(line);
        const bool is_one_of_the_first = text.size() > kDigit + 1 && text[kDigit] <= '2' && text[kDigit + 1] == ':';
        return text.starts_with(kFrame) && !is_one_of_the_first;
    });
    return lines;
}

LastWords last_words(const wire::Death& death) {
    return last_words(death.message, death.stderr_tail.empty() ? death.stdout_tail : death.stderr_tail);
}

// Gloo: "Timed out waiting 1800000ms for"; c10d's watchdog: "ran for 600060 milliseconds before timing out".
Duration time_spent_waiting(const wire::Death& death) {
    std::uint32_t milliseconds = 0;
    if (last_words(death).kind == Words::kTimedOut) {
        const std::string text = death.message + "\n" + join(death.stderr_tail, "\n");
        for (const std::string_view lead : {"Timed out waiting "sv, ") ran for "sv}) {
            if (const std::size_t at = text.rfind(lead); at != std::string::npos) {
                std::from_chars(text.data() + at + lead.size(), text.data() + text.size(), milliseconds);
            }
        }
    }
    return std::max<Duration>(death.hang_limit, std::chrono::milliseconds(milliseconds));
}

bool has_lost_a_loader(const std::vector<std::string>& stderr_tail) {
    return std::ranges::any_of(stderr_tail, [](const std::string& line) {
        // A loader that dies while it hands over a batch causes a connection error in that module instead.
        return line.find("RuntimeError: DataLoader worker (pid") != std::string::npos ||
               line.find("/multiprocessing/resource_sharer.py\", line") != std::string::npos;
    });
}

}  // namespace ddl::core
