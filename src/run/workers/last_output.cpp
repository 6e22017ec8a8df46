#include "run/workers/last_output.hpp"

#include <algorithm>
#include <array>
#include <cstddef>
#include <span>
#include <utility>

#include "base/text.hpp"
#include "core/agent/error_texts.hpp"
#include "core/agent/last_words.hpp"
#include "core/rounds/first_cause.hpp"
#include "wire/agent_message.hpp"

namespace ddl::run {
namespace {

constexpr std::size_t kStdioBufferBytes = 4096;

std::vector<std::string> last_of(std::span<const std::string> lines) {
    lines = lines.last(std::min(lines.size(), wire::kMaxStderrTailLines));
    return {lines.begin(), lines.end()};
}

// Some words lack their first letter, so that they match with and without a capital.
bool complains(const std::string& line) {
    constexpr std::array kWords = {"rror", "ERROR", "atal", "FATAL", "ailed", "annot", "ould not", "nable to"};
    return std::ranges::any_of(kWords, [&line](const char* word) { return line.find(word) != std::string::npos; });
}

// On a pipe that both streams share, a C program's exit() writes the buffer of stdout behind its error.
std::vector<std::string> before_exit_flush(std::span<const std::string> all) {
    std::span lines = all;
    for (std::size_t after = 0; !lines.empty() && after <= kStdioBufferBytes; lines = lines.first(lines.size() - 1)) {
        if (complains(lines.back())) {
            return last_of(all.size() - lines.size() < wire::kMaxStderrTailLines ? all : lines);
        }
        after += lines.back().size() + 1;
    }
    return last_of(all);
}

struct Stream {
    std::vector<std::string> tail;
    core::LastWords words;
    core::ErrorContext context{};
    bool is_dated = false;
    Duration age{};  // of its error, if that is dated; else of its last line

    [[nodiscard]] bool has_error() const {
        return words.kind != core::Words::kNoError;
    }
    [[nodiscard]] bool has_just_logged_an_error() const {
        return age <= core::kSlowestExit && !core::last_logged_error(tail).empty();
    }
    [[nodiscard]] bool may_be_old() const {
        return !context.is_final && (age > core::kSlowestExit || (context.is_followed && !is_dated));
    }
};

Stream read_stream(const std::vector<std::string>& printed, std::optional<Duration> age,
                   std::optional<Duration> traceback_age) {
    const std::vector<std::string> lines = core::without_frames(printed);
    Stream stream{last_of(lines), core::last_words("", lines)};
    if (stream.has_error()) {
        stream.context = core::context_of_error(lines);
        if (core::last_words("", stream.tail) != stream.words) {
            stream.tail = core::lines_of_error(lines, wire::kMaxStderrTailLines);
        }
    }
    stream.is_dated = stream.context.has_traceback && traceback_age;
    stream.age = (stream.is_dated ? traceback_age : age).value_or(Duration::zero());
    return stream;
}

bool stdout_has_better_error(const Stream& out, const Stream& err) {
    if (!out.has_error() || !err.has_error()) {
        return out.has_error();
    }
    if (err.words.kind != core::Words::kOwnError) {
        return false;  // a lost peer counts on either stream
    }
    if (out.words.kind != core::Words::kOwnError) {  // but NCCL also warns a culprit whose peers have gone
        return out.words.error.find("NCCL WARN") == std::string::npos;
    }
    return !err.context.is_final && out.is_dated && out.age < err.age;
}

// `silent` is the time since the worker last wrote to either stream.
void date_error(LastOutput& last, const Stream& stream, Fate fate, Duration silent) {
    const Duration wrote_after_error =
        stream.context.is_final ? Duration::zero() : stream.age - std::min(silent, stream.age);
    last.may_be_old = stream.may_be_old();
    if (fate == Fate::kIsStopped) {
        const bool has_recovered =
            wrote_after_error > core::kSlowestExit && stream.words.kind == core::Words::kOwnError;
        last.is_error = !has_recovered;
        last.ran_on = stream.context.is_followed;
        last.at -= stream.age;
    } else {  // if it may have caught the error, its end dates its failure
        last.ran_on = wrote_after_error > core::kSlowestTidying;
        last.at -= last.may_be_old || last.ran_on ? Duration::zero() : stream.age;
    }
}

}  // namespace

LastOutput last_output_of(LeftInFiles left, Fate fate, Instant now) {
    const Stream err = read_stream(left.stderr_tail, left.stderr_age, left.stderr_traceback_age);
    const Stream out = read_stream(left.stdout_tail, left.stdout_age, left.stdout_traceback_age);
    const bool is_on_stdout = stdout_has_better_error(out, err);
    LastOutput last{true, now, std::move(left.message), err.tail, {}};
    if (!last.message.empty()) {
        last.at -= left.message_age.value_or(Duration::zero());
    } else if (err.has_error() || out.has_error()) {
        date_error(last, is_on_stdout ? out : err, fate,
                   std::min(left.stderr_age.value_or(Duration::max()), left.stdout_age.value_or(Duration::max())));
    } else if (fate == Fate::kIsStopped && (err.has_just_logged_an_error() || out.has_just_logged_an_error())) {
        last.may_be_old = true;  // so it is named only if nothing else explains the round, and counts for no node
        last.at -= err.has_just_logged_an_error() ? err.age : out.age;
    } else {
        last.is_error = false;
        last.message = left.disk;
        if (left.has_stdout && fate == Fate::kExited) {
            last.stderr_tail = before_exit_flush(left.stderr_tail);
        }
    }
    const bool may_lack_reason = !err.has_error() || err.context.is_followed || last.may_be_old || last.ran_on;
    if (is_on_stdout || (may_lack_reason && !out.has_error())) {
        last.stdout_tail = out.tail;
    }
    return last;
}

bool shows_a_failed_script(const LeftInFiles& left, std::optional<Duration> since_caught_error) {
    const auto shows_failure = [&](const std::vector<std::string>& lines, std::optional<Duration> traceback_age) {
        if (core::last_words("", lines).kind == core::Words::kTimedOut) {
            return true;
        }
        return traceback_age ? *traceback_age < since_caught_error.value_or(Duration::max())
                             : core::find_last_traceback(join(lines, "\n")) != std::string::npos;
    };
    return !left.message.empty() || shows_failure(left.stderr_tail, left.stderr_traceback_age) ||
           shows_failure(left.stdout_tail, left.stdout_traceback_age);
}

void LastOutput::move_to(core::WorkerEnded& ended, Instant now) {
    ended.error_age = is_error ? std::optional<Duration>(now - at) : std::nullopt;
    ended.ran_on = ran_on;
    ended.may_be_old = may_be_old;
    ended.message = std::move(message);
    ended.stderr_tail = std::move(stderr_tail);
    ended.stdout_tail = std::move(stdout_tail);
}

}  // namespace ddl::run
