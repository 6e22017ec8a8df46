#include "core/agent/last_words.hpp"

#include <algorithm>
#include <array>
#include <charconv>
#include <csignal>
#include <cstddef>
#include <iterator>
#include <optional>
#include <set>
#include <span>
#include <utility>

#include "base/text.hpp"
#include "core/agent/error_texts.hpp"
#include "wire/agent_message.hpp"

namespace ddl::core {
namespace {

using namespace std::string_view_literals;

constexpr std::string_view kIgnored = "Exception ignored ";  // by Python, in a destructor or an exit handler
constexpr std::size_t kMaxExceptionLines = 8;                // NCCL's errors take five

// What C++ programs, shells and other run times say last.
constexpr std::array kFatalWords = {
    "terminate called"sv,  "Fatal Python error"sv,     "Assertion `"sv,        "panic: "sv,
    "panicked at"sv,       "(core dumped)"sv,          "Segmentation fault"sv, "Terminating process because"sv,
    "*** Check failure"sv, "*** An error occurred "sv, "): Fatal error in "sv,
};

// A program that writes such lines after an error has either caught it, or logs its clean-up.
constexpr std::array kOfRunningPrograms = {
    "%|"sv, "it/s"sv, "s/it"sv, "INFO"sv, "DEBUG"sv,
};

// These words mark a line about a fault that the program has got over. Some lack a letter that may be a capital.
constexpr std::array kOfWarnings = {"WARNING"sv, "arning"sv, "etrying"sv, "kipping"sv, "aught"sv, "INFO:"sv};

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
    // tqdm does not end its line, so the next text follows its bar: "410/1000 [14:58<21:32, 2.19s/it]Traceback".
    const std::size_t bar_end = text.find(']', std::min(text.find("it/s"), text.find("s/it")));
    if (bar_end != std::string::npos && !trim(std::string_view(text).substr(bar_end + 1)).empty()) {
        text.erase(0, bar_end + 1);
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

// Also within a box, as the library "rich" draws it.
bool is_indented(std::string_view line) {
    return line.empty() || line.front() == ' ' || line.front() == '\t' || line.starts_with("\xE2\x94") ||
           line.starts_with("\xE2\x95");
}

// A group's first member has no traceback if it was never raised, so the rule above that member counts too.
bool begins_traceback(std::string_view line) {
    return line.starts_with(kTraceback) || (is_indented(line) && line.find(kTraceback) != std::string_view::npos) ||
           trim(line).starts_with("+-+-");
}

bool links_exceptions(std::string_view line) {
    return starts_with_any(line,
                           {"During handling of the above exception", "The above exception was the direct cause"});
}

// Python draws this rule after each member of an exception group.
bool ends_member(std::string_view line) {
    return is_indented(line) && trim(line).starts_with("+----------------");
}

// "torch.distributed.DistBackendError: NCCL error in: ...", "KeyError"
bool is_exception(std::string_view line) {
    const std::string_view name = line.substr(0, line.find(':'));
    const bool is_name = !name.empty() && std::all_of(name.begin(), name.end(), [](char c) {
        return (c >= 'a' && c <= 'z') || (c >= 'A' && c <= 'Z') || (c >= '0' && c <= '9') || c == '.' || c == '_';
    });
    return is_name && (name.ends_with("Error") || name.ends_with("Exception"));
}

enum class Form : std::uint8_t {
    kLine,    // the program has printed it without a traceback
    kFatal,   // a run time has ended the program
    kRaised,  // with a traceback
    kLogged   // a library has only logged a failed collective
};

// An error spans the lines [begin, end). The report quotes `line`.
struct Error {
    Form form = Form::kLine;
    Words kind = Words::kOwnError;
    std::size_t begin = 0;
    std::size_t line = 0;
    std::size_t end = 0;
};

using Lines = std::vector<std::string>;

std::string text_of(const Lines& lines, std::size_t begin, std::size_t end) {
    std::string text;
    for (std::size_t i = begin; i < end; ++i) {
        text += lines[i] + "\n";
    }
    return text;
}

// Only PyTorch's errors go on over several lines, and those whose line ends in a colon. After others, "closing NCCL"
// must not make them NCCL's.
Error raised_at(const Lines& lines, std::size_t header, std::size_t line) {
    const bool is_multiline = has_one_of(lines[line], std::array{"NCCL"sv, "torch.distributed."sv});
    std::size_t end = line + 1;
    while ((is_multiline || trim(lines[end - 1]).ends_with(':')) && end < lines.size() &&
           end - line < kMaxExceptionLines && !begins_traceback(lines[end]) && !links_exceptions(lines[end]) &&
           !ends_member(lines[end]) && log_level(lines[end]) == '\0') {
        ++end;
    }
    std::size_t place = line;
    while (place > 0 && is_indented(lines[place - 1]) && !trim(lines[place]).starts_with("File \"")) {
        --place;
    }
    return {Form::kRaised, kind_of_error(text_of(lines, line, end), lines[place]), header, line, end};
}

// Returns the error that line `i` reports without a traceback, if there is one.
std::optional<Error> complaint_at(const Lines& lines, std::size_t i) {
    const std::string_view line = lines[i];
    const char level = log_level(line);
    if (level == '\0' && has_one_of(line, kFatalWords)) {
        const bool explains = i + 1 < lines.size() && trim(lines[i + 1]).starts_with("what():");
        const std::size_t end = std::min(i + 2 * kMaxExceptionLines, lines.size());  // MPICH names the reason last
        return Error{Form::kFatal, kind_of_error(text_of(lines, i, end)), i, explains ? i + 1 : i, end};
    }
    if (line.starts_with("DeepEP ") && line.find(" timeout") != std::string_view::npos) {
        return Error{Form::kLogged, Words::kTimedOut, i, i, i + 1};
    }
    // Frames quote source code, and libraries also log the connections that they close or try again.
    const bool is_of_nccl = (level == 'E' || level == 'F') && line.find("NCCL") < line.find("pp:");
    if ((level != '\0' && !is_of_nccl) || (is_indented(line) && i + 1 < lines.size()) ||
        has_one_of(line, std::array{"NCCL INFO"sv, "etrying"sv})) {
        return std::nullopt;
    }
    const Error error{is_of_nccl ? Form::kLogged : Form::kLine, kind_of_error(line), i, i, i + 1};
    return error.kind != Words::kOwnError || is_exception(line) ? std::optional(error) : std::nullopt;
}

// Of exceptions that led to each other only the first is listed. The lines may begin within a traceback.
std::vector<Error> errors_in(const Lines& lines) {
    std::vector<Error> errors;
    std::optional<std::size_t> header;
    bool is_linked = false;
    for (std::size_t i = 0; i < lines.size(); ++i) {
        const bool ends_frames = header ? !is_indented(lines[i]) && log_level(lines[i]) == '\0'
                                        : i > 0 && (is_linked || is_indented(lines[i - 1])) && is_exception(lines[i]);
        if (links_exceptions(lines[i])) {
            is_linked = !errors.empty();
        } else if (begins_traceback(lines[i])) {
            header = i;
        } else if (ends_frames) {
            const Error error = raised_at(lines, std::exchange(header, std::nullopt).value_or(i - 1), i);
            const bool is_ignored = error.begin > 0 && lines[error.begin - 1].find(kIgnored) != std::string::npos;
            if (!std::exchange(is_linked, false) && !is_ignored) {
                errors.push_back(error);
            }
            i = error.end - 1;
        } else if (const std::optional<Error> error = complaint_at(lines, i)) {
            errors.push_back(*error);
        }
    }
    return errors;
}

bool shows_progress(const Lines& lines, const Error& error, std::size_t end) {
    return has_one_of(text_of(lines, error.line + 1, end), kOfRunningPrograms);
}

struct Findings {
    std::optional<Error> own;
    std::optional<Error> of_peers;  // says that another rank is gone or never came

    // The error about a peer is preferred, because the program's own may have been caught, or be a result of it.
    // LastWords::has_own_error_too tells first_cause() that the rank may still be the culprit.
    [[nodiscard]] const std::optional<Error>& error() const {
        return of_peers ? of_peers : own;
    }
};

// PyTorch puts the rank only before a traceback that ends the program. `printed`: the lines as they came.
bool was_uncaught(const Lines& printed, const Error& error) {
    return error.form != Form::kLogged && printed[error.line].starts_with("[rank");
}

// True if the process met the `later` error only while it was exiting because of its `own`.
bool is_aftermath(const Lines& lines, const Lines& printed, const Error& own, const Error& later) {
    if (was_uncaught(printed, own)) {
        return !was_uncaught(printed, later);
    }
    const bool is_of_library = later.form == Form::kLogged || lines[later.line].find("NCCL WARN") != std::string::npos;
    const bool ends_the_process =
        later.kind == Words::kTimedOut || lines[later.line].find("Aborting process") != std::string::npos;
    return is_of_library && !ends_the_process && !shows_progress(lines, own, later.line);
}

// After a timeout that is only logged, a program goes on with wrong numbers. So any error is a result of it.
bool is_result(const Lines& lines, const Error& cause, const std::string& error) {
    return (cause.form == Form::kLogged && cause.kind == Words::kTimedOut) ||
           text_of(lines, cause.line + 1, lines.size()).find(error) != std::string::npos;
}

// Of two errors of its own the later one counts, unless that is a mere line on the program's way out.
bool replaces(const Lines& lines, const Lines& printed, const Error& own, const Error& later) {
    if (was_uncaught(printed, own)) {
        return was_uncaught(printed, later);
    }
    const bool is_thrown = later.form == Form::kRaised || trim(lines[later.line]).starts_with("what():");
    return is_thrown || own.form == Form::kLine || shows_progress(lines, own, later.line);
}

// Whether the program has got over an error about a peer, as at a slow start, before it raised its `own`. A survivor's
// clean-up fails within a few lines. The frames that PyTorch prints after an error do not count.
bool has_recovered_from(const Lines& lines, const Error& of_peers, const Error& own) {
    if (of_peers.form == Form::kLogged || own.form != Form::kRaised || own.begin < of_peers.end) {
        return false;
    }
    const auto between = std::span(lines).subspan(of_peers.end, own.begin - of_peers.end);
    const auto is_output = [](const std::string& line) {
        return !is_indented(line) && !line.starts_with("frame #");
    };
    return std::cmp_greater(std::ranges::count_if(between, is_output), wire::kMaxStderrTailLines);
}

// A line such as "Aborted" after the loss of a peer only tells how the survivor ended.
bool may_be_a_cause(const Error& own, const Error& of_peers) {
    return own.line < of_peers.line || (own.form == Form::kRaised && of_peers.form != Form::kLogged);
}

Findings findings_in(const Lines& lines, const Lines& printed) {
    Findings found;
    for (const Error& error : errors_in(lines)) {
        if (error.kind == Words::kOwnError) {
            found.own = !found.own || replaces(lines, printed, *found.own, error) ? error : found.own;
            if (found.of_peers && has_recovered_from(lines, *found.of_peers, error)) {
                found.of_peers.reset();
            }
        } else if (found.of_peers) {  // a timeout closes connections, so it explains their loss
            const bool is_same = error.kind == found.of_peers->kind;
            const bool says_more = is_same ? error.form == Form::kRaised || found.of_peers->form == Form::kLine
                                           : error.kind == Words::kTimedOut;
            found.of_peers = says_more ? error : found.of_peers;
        } else if (!found.own || !is_aftermath(lines, printed, *found.own, error)) {
            found.of_peers = error;
        }
    }
    return found;
}

// Returns the line that lists the failed ranks, if the error is one that a distributed checkpoint has passed on.
std::optional<std::size_t> list_of_ranks(const Lines& lines, const Error& error) {
    if (lines[error.begin].find("(RANK ") == std::string::npos) {
        return std::nullopt;
    }
    for (std::size_t i = error.begin; i-- > 0;) {
        if (lines[i].find(kFailedRanks) != std::string::npos && lines[i].ends_with("])")) {
            return i;
        }
    }
    return std::nullopt;
}

LastWords words_of(const Lines& lines, const Error& error) {
    LastWords words{error.kind, std::string(trim(lines[error.line])), error.form == Form::kLogged};
    const std::size_t end = error.form == Form::kRaised ? error.end : 0;
    for (std::size_t i = error.line + 1; i < end && trim(lines[i - 1]).ends_with(':'); ++i) {
        words.continued += " " + std::string(trim(lines[i]));
    }
    if (const std::optional<std::size_t> list = list_of_ranks(lines, error)) {
        const std::string_view ranks = std::string_view(lines[*list]).substr(lines[*list].rfind('[') + 1);
        for (const std::string_view rank : split(ranks.substr(0, ranks.find(']')), ',')) {
            if (const std::optional<std::int64_t> number = parse_integer(trim(rank))) {
                words.failed_ranks.push_back(static_cast<int>(*number));
            }
        }
    }
    return words;
}

// The agent sends an error from stdout only where it says more than stderr.
const Lines& lines_with_error(const wire::Death& death) {
    const bool is_on_stdout = death.stderr_tail.empty() || last_words("", death.stdout_tail).kind != Words::kNoError;
    return is_on_stdout ? death.stdout_tail : death.stderr_tail;
}

// Follows the exceptions that `first` led to. One that was being handled when the next was raised has been caught.
std::string text_of_chain(const Lines& lines, const Error& first) {
    std::string text = text_of(lines, first.form == Form::kFatal ? first.begin : first.line, first.end);
    bool is_linked = false;
    for (std::size_t i = first.end; i < lines.size() && lines[i].find(kIgnored) == std::string::npos; ++i) {
        if (links_exceptions(lines[i])) {
            is_linked = true;
            text = lines[i].starts_with("During") ? "" : text;
        } else if (is_linked && !is_indented(lines[i]) && !begins_traceback(lines[i])) {
            is_linked = false;
            text += text_of(lines, i, raised_at(lines, i, i).end);
        }
    }
    return text;
}

}  // namespace

// Tables and source code have bars too. So the margin is stripped only after a line that only a group prints.
std::vector<std::string> plain_lines(const std::vector<std::string>& lines) {
    Lines result;
    bool is_in_group = true;  // The lines may begin within a group.
    bool is_past_first = false;
    for (const std::string& line : lines) {
        std::string& text = result.emplace_back(plain(line));
        const std::string_view rest = trim(text);
        const bool is_header = rest.starts_with("+ Exception Group ");
        const bool is_title = rest.ends_with(" sub-exception)") || rest.ends_with(" sub-exceptions)");
        is_in_group = (is_header || rest == "|" || starts_with_any(rest, {"| ", "+-"})) &&
                      (is_in_group || is_header || is_title || begins_traceback(text) || ends_member(text));
        is_past_first = is_in_group && !is_header && (is_past_first || ends_member(text));
        if (is_in_group && (is_header || rest.starts_with('|'))) {
            const bool is_about_group = is_title || rest.find("Exception Group Traceback") != rest.npos;
            text.erase(0, is_past_first || is_about_group ? text.npos : text.find('|') + 2);
        }
    }
    return result;
}

LastWords last_words(std::string_view message, const std::vector<std::string>& lines) {
    const std::vector<std::string_view> of_message = split(trim(message), '\n');
    Lines of_file = plain_lines({of_message.begin(), of_message.end()});
    std::erase_if(of_file, [](const std::string& line) { return trim(line).empty(); });
    const Lines of_stderr = plain_lines(lines);
    const Findings found = findings_in(of_stderr, lines);
    const std::optional<Error>& error = found.error();
    // An error file holds only the last exception, which may be a result of a failed collective.
    const bool has_failed_collective =
        found.of_peers && (found.of_peers->form == Form::kRaised || found.of_peers->form == Form::kLogged);
    const bool explains_file =
        has_failed_collective && !of_file.empty() && is_result(of_stderr, *found.of_peers, of_file.back());
    if (of_file.empty() || explains_file) {
        LastWords words =
            error ? words_of(of_stderr, *error) : LastWords{Words::kNoError, lines.empty() ? "" : of_stderr.back()};
        words.has_own_error_too = found.own && found.of_peers && may_be_a_cause(*found.own, *found.of_peers);
        return words;
    }
    const std::optional<Error> raised = findings_in(of_file, of_file).error();
    return raised && raised->form == Form::kRaised ? words_of(of_file, *raised)
                                                   : LastWords{kind_of_error(message), of_file.front()};
}

bool repeats_error_of_others(const LastWords& words, int rank) {
    return rank >= 0 && !words.failed_ranks.empty() && std::ranges::count(words.failed_ranks, rank) == 0;
}

std::size_t find_last_traceback(std::string_view text, std::size_t from) {
    std::size_t last = text.npos;
    for (std::size_t at = text.find(kTraceback, from); at != text.npos; at = text.find(kTraceback, at + 1)) {
        std::string_view before = text.substr(0, at).substr(at - std::min(at, wire::kMaxLineBytes));
        before = before.substr(0, before.rfind('\n'));
        last = before.find(kIgnored, before.rfind('\n') + 1) == text.npos ? at : last;
    }
    return last;
}

ErrorContext context_of_error(const std::vector<std::string>& lines) {
    const Lines texts = plain_lines(lines);
    const std::optional<Error> error = findings_in(texts, lines).error();
    if (!error) {
        return {};
    }
    const bool is_final = was_uncaught(lines, *error);
    const bool is_far_up = lines.size() - error->line > wire::kMaxStderrTailLines;
    return {error->form == Form::kRaised, is_final,
            !is_final && (is_far_up || shows_progress(texts, *error, texts.size()))};
}

std::vector<std::string> lines_of_error(const std::vector<std::string>& lines, std::size_t limit) {
    const Lines texts = plain_lines(lines);
    const Findings found = findings_in(texts, lines);
    std::set<std::size_t> kept;
    const auto keep = [&kept, limit](std::size_t begin, std::size_t end) {
        while (end > begin && kept.size() < limit) {
            kept.insert(--end);
        }
    };
    const std::size_t frames = limit / (found.own && found.of_peers ? 8 : 3);
    for (const std::optional<Error>& error : {found.of_peers, found.own}) {
        if (error) {  // the next line with a text may link it to the next exception, or end a member of a group
            const std::size_t end = error->end + (error->end < texts.size() && texts[error->end].empty() ? 2 : 1);
            const std::size_t list = list_of_ranks(texts, *error).value_or(error->begin);
            keep(list, list + 1);
            keep(error->begin, error->begin + 1);
            keep(error->line, error->line + 1);
            keep(error->line - std::min(frames, error->line - error->begin), std::min(end, lines.size()));
        }
    }
    if (!kept.empty()) {
        keep(0, lines.size());  // The last lines fill up the limit.
    }
    Lines result;
    std::ranges::transform(kept, std::back_inserter(result), [&lines](std::size_t i) { return lines[i]; });
    return result;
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
    return last_words(death.message, lines_with_error(death));
}

std::string final_error(const wire::Death& death) {
    const bool has_file = !death.message.empty();
    const std::vector<std::string_view> of_file = split(death.message, '\n');
    const Lines printed = has_file ? Lines(of_file.begin(), of_file.end()) : lines_with_error(death);
    const Lines lines = plain_lines(printed);
    const std::optional<Error> error = findings_in(lines, printed).error();
    const bool is_thrown = error && error->form != Form::kLine;
    if (has_file || (is_thrown && was_uncaught(printed, *error))) {
        return is_thrown ? text_of_chain(lines, *error) : death.message;
    }
    const bool has_exited = death.kind == wire::DeathKind::kExited;
    const bool has_aborted = death.status == (has_exited ? 128 + SIGABRT : SIGABRT);
    const bool is_last = error && (error->end == lines.size() || ends_member(lines.back()));
    const bool is_recent = !death.may_be_old && !death.ran_on;
    // Python exits with 1 after an exception. Another code after further output means that the program went on.
    const bool fits_end = death.told_to_end || has_aborted || (has_exited && (death.status == 1 || is_last));
    if (is_thrown && is_recent && fits_end && !context_of_error(printed).is_followed) {
        return text_of_chain(lines, *error);
    }
    if (std::string call = has_exited || has_aborted ? failed_gpu_call(death) : ""; !call.empty()) {
        return call;
    }
    const Lines& tail = death.stderr_tail.empty() ? death.stdout_tail : death.stderr_tail;
    if (tail.empty() || !(has_exited || has_aborted) || (is_last && !is_recent)) {
        return "";
    }
    return has_one_of(tail.back(), kOfWarnings) ? "" : plain(tail.back());
}

// A macro may print a few lines, as do the macros of its callers. The first of these lines has the cause.
std::string failed_gpu_call(const wire::Death& death) {
    constexpr std::size_t kLastLines = 5;
    if (last_words(death).kind != Words::kNoError) {
        return "";
    }
    for (const Lines& lines : {plain_lines(death.stderr_tail), plain_lines(death.stdout_tail)}) {
        for (std::size_t i = lines.size() - std::min(lines.size(), kLastLines); i < lines.size(); ++i) {
            if (tells_of_failed_gpu_call(lines[i]) && !has_one_of(lines[i], kOfWarnings) &&
                !has_one_of(lines[i], kOfRunningPrograms)) {
                return lines[i].ends_with(':') && i + 1 < lines.size() ? lines[i] + " " + lines[i + 1] : lines[i];
            }
        }
    }
    return "";
}

// Gloo: "Timed out waiting 1800000ms for"; PyTorch: "ran for 600060 milliseconds", "timed out after 5813 ms".
Duration time_spent_waiting(const wire::Death& death) {
    std::uint32_t milliseconds = 0;
    if (last_words(death).kind == Words::kTimedOut) {
        const std::string text = death.message + "\n" + join(death.stderr_tail, "\n") + join(death.stdout_tail, "\n");
        for (const std::string_view lead : {"Timed out waiting "sv, ") ran for "sv, "Operation timed out after "sv}) {
            if (const std::size_t at = text.rfind(lead); at != std::string::npos) {
                std::from_chars(text.data() + at + lead.size(), text.data() + text.size(), milliseconds);
            }
        }
    }
    return std::max<Duration>(death.hang_limit, std::chrono::milliseconds(milliseconds));
}

// Only the dump of the threads and a shell's message may follow, or else the report was that of another process.
bool aborted_in_shutdown(const std::vector<std::string>& stderr_tail) {
    constexpr std::array kOfDump = {"hread 0x"sv, "Extension modules"sv, "Aborted"sv, "Stack ("sv, "'s C stack"sv};
    const auto last = std::find_if_not(stderr_tail.rbegin(), stderr_tail.rend(), [&kOfDump](const std::string& line) {
        return is_indented(line) || has_one_of(line, kOfDump);
    });
    return last != stderr_tail.rend() && last->starts_with("Python runtime state: finalizing");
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
