#include "core/agent/last_words.hpp"

#include <algorithm>
#include <array>
#include <charconv>
#include <cstddef>
#include <iterator>
#include <optional>
#include <utility>

#include "base/text.hpp"
#include "core/agent/error_texts.hpp"

namespace ddl::core {
namespace {

using namespace std::string_view_literals;

constexpr std::string_view kTraceback = "Traceback (most recent call last)";
constexpr std::size_t kMostMessageLines = 8;  // NCCL's errors take five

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

// 'W' of "[rank1]:[W1224 15:03:06 ProcessGroupNCCL.cpp:1538] ...", 'E' of "[E NCCLUtils.hpp:475] ..."; 0: no such line.
char log_level(std::string_view line) {
    if (line.starts_with("[rank")) {
        line.remove_prefix(std::min(line.find(':') + 1, line.size()));
    }
    constexpr std::string_view kLevels = "IWEF";
    const bool is_log = line.size() > 2 && line[0] == '[' && kLevels.find(line[1]) != std::string_view::npos &&
                        (line[2] == ' ' || (line[2] >= '0' && line[2] <= '9')) &&
                        line.find("pp:") != std::string_view::npos;
    return is_log ? line[1] : '\0';
}

bool is_library_log(std::string_view line) {
    return log_level(line) != '\0';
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

// Of the lines that say it, `line` says it best.
struct Error {
    std::size_t line = 0;
    std::size_t begin = 0;
    std::size_t end = 0;
    std::optional<Words> kind{};  // unset: its text tells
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
    if (last != lines.rend() && (is_exception(*last) || kind_of_error(*last) != Words::kOwnError)) {
        const auto at = static_cast<std::size_t>(lines.rend() - last) - 1;
        return Error{at, at, at + 1};
    }
    return std::nullopt;
}

Words kind_of(const std::vector<std::string>& lines, const Error& error) {
    std::string text;
    for (std::size_t i = error.begin; i < error.end; ++i) {
        text += lines[i] + "\n";
    }
    std::size_t place = error.line;
    while (place > 0 && is_indented(lines[place - 1]) && !trim(lines[place]).starts_with("File \"")) {
        --place;
    }
    return error.kind.value_or(kind_of_error(text, lines[place]));
}

bool went_on(const std::vector<std::string>& lines, const Error& error) {
    return std::any_of(lines.begin() + static_cast<std::ptrdiff_t>(error.line) + 1, lines.end(),
                       [](const std::string& line) { return has_one_of(line, kOfRunningPrograms); });
}

// A failed collective that is only logged: by a thread of PyTorch's NCCL backend, or by a kernel of DeepEP.
std::optional<Error> first_logged_failure(const std::vector<std::string>& lines) {
    for (std::size_t i = 0; i < lines.size(); ++i) {
        const std::string_view line = lines[i];
        const char level = log_level(line);
        const bool is_of_nccl = (level == 'E' || level == 'F') && line.find("NCCL") < line.find("pp:");
        const bool is_of_deepep = line.starts_with("DeepEP ") && line.find(" timeout") != std::string_view::npos;
        const Error error{i, i, i + 1,
                          is_of_deepep ? Words::kTimedOut
                          : is_of_nccl ? kind_of_error(line)
                                       : Words::kOwnError};
        const bool is_fatal = level == 'F' || line.find("Aborting process on rank") != std::string_view::npos;
        if (error.kind != Words::kOwnError && (is_fatal || !went_on(lines, error))) {
            return error;
        }
    }
    return std::nullopt;
}

// After a failed collective a program goes on with wrong numbers, so any later error is a result of it. And a rank that
// waited until its timeout has caught what it raised before, unless PyTorch has put the rank before that traceback: it
// does so only for one that ends the program. `printed`: the lines as they came.
std::optional<Error> error_in(const std::vector<std::string>& lines, const std::vector<std::string>& printed) {
    const std::optional<Error> traceback = last_traceback(lines);
    const std::optional<Error> error = traceback ? traceback : last_complaint(lines);
    const std::optional<Error> logged = first_logged_failure(lines);
    if (!error || went_on(lines, *error)) {
        return logged;
    }
    const Words kind = kind_of(lines, *error);
    if (!logged || (traceback && (kind == logged->kind || kind == Words::kTimedOut))) {
        return error;
    }
    const bool was_uncaught = traceback && printed[error->line].starts_with("[rank");
    return (logged->kind == Words::kTimedOut && !was_uncaught) || logged->line < error->line ? logged : error;
}

std::vector<std::string> plain(const std::vector<std::string>& lines) {
    std::vector<std::string> result;
    std::ranges::transform(lines, std::back_inserter(result), [](const std::string& line) { return plain(line); });
    return result;
}

}  // namespace

LastWords last_words(std::string_view message, const std::vector<std::string>& lines) {
    std::vector<std::string> of_file;
    for (const std::string_view line : split(trim(message), '\n')) {
        if (std::string text = plain(line); !trim(text).empty()) {
            of_file.push_back(std::move(text));
        }
    }
    const std::vector<std::string> of_stderr = plain(lines);
    const std::optional<Error> error = error_in(of_stderr, lines);
    if (of_file.empty() || (error && error->kind && (error->kind == Words::kTimedOut || last_traceback(of_stderr)))) {
        return error ? LastWords{kind_of(of_stderr, *error), std::string(trim(of_stderr[error->line])),
                                 error->kind.has_value()}
                     : LastWords{Words::kNoError, lines.empty() ? "" : of_stderr.back()};
    }
    if (const std::optional<Error> raised = last_traceback(of_file)) {
        return {kind_of(of_file, *raised), of_file[raised->line]};
    }
    return {kind_of_error(message), of_file.front()};
}

std::vector<std::string> lines_of_error(const std::vector<std::string>& lines, std::size_t limit) {
    const std::vector<std::string> plain_lines = plain(lines);
    const std::optional<Error> error = error_in(plain_lines, lines);
    if (!error || (!error->kind && !last_traceback(plain_lines))) {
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

// Gloo: "Timed out waiting 1800000ms for"; PyTorch: "ran for 600060 milliseconds", "timed out after 5813 ms".
Duration time_spent_waiting(const wire::Death& death) {
    std::uint32_t milliseconds = 0;
    if (last_words(death).kind == Words::kTimedOut) {
        const std::string text = death.message + "\n" + join(death.stderr_tail, "\n");
        for (const std::string_view lead : {"Timed out waiting "sv, ") ran for "sv, "Operation timed out after "sv}) {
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
        // And PyTorch's handler of SIGCHLD raises while Python prints that error, which Python takes for a lost stderr.
        return line == "lost sys.stderr" || line.find("RuntimeError: DataLoader worker (pid") != std::string::npos ||
               line.find("/multiprocessing/resource_sharer.py\", line") != std::string::npos;
    });
}

}  // namespace ddl::core
