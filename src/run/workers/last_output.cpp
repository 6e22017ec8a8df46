#include "run/workers/last_output.hpp"

#include <algorithm>
#include <array>
#include <cstddef>
#include <span>
#include <utility>

#include "core/agent/last_words.hpp"
#include "os/clock.hpp"
#include "wire/agent_message.hpp"

namespace ddl::run {
namespace {

constexpr std::size_t kStdioBufferBytes = 4096;

std::vector<std::string> last_of(std::span<const std::string> lines) {
    lines = lines.last(std::min(lines.size(), wire::kMaxStderrTailLines));
    return {lines.begin(), lines.end()};
}

bool complains(const std::string& line) {
    constexpr std::array kWords = {"rror", "ERROR", "atal", "FATAL", "ailed", "annot", "ould not", "nable to"};
    return std::ranges::any_of(kWords, [&line](const char* word) { return line.find(word) != std::string::npos; }) ||
           core::last_words("", {line}).kind != core::Words::kNoError;
}

std::vector<std::string> up_to_last_complaint(std::span<const std::string> lines) {
    for (std::size_t after = 0; !lines.empty() && after <= kStdioBufferBytes; lines = lines.first(lines.size() - 1)) {
        if (complains(lines.back())) {
            return last_of(lines);
        }
        after += lines.back().size() + 1;
    }
    return {};
}

}  // namespace

LastOutput last_output_of(int local_rank, const std::string& error_file, LogPump& pump) {
    LeftInFiles left = pump.look(local_rank, error_file);
    LastOutput last;
    last.at = os::now();
    last.message = std::move(left.message);
    const std::vector<std::string> lines = core::without_frames(std::move(left.stderr_tail));
    last.stderr_tail = last_of(lines);
    const core::Words words = core::last_words(last.message, last.stderr_tail).kind;
    last.is_error = words != core::Words::kNoError;
    if (last.is_error && core::last_words(last.message, lines).kind != words) {
        // What led to this error is further up. The report is to show both.
        const std::vector<std::string> cause = core::lines_of_error(lines, wire::kMaxStderrTailLines / 4);
        last.stderr_tail.erase(last.stderr_tail.begin(),
                               last.stderr_tail.begin() + std::min(std::ssize(cause), std::ssize(last.stderr_tail)));
        last.stderr_tail.insert(last.stderr_tail.begin(), cause.begin(), cause.end());
    }
    if (!last.is_error) {
        last.message = left.disk;
        const std::vector<std::string> error = core::lines_of_error(left.stdout_tail, wire::kMaxStderrTailLines);
        last.stdout_tail = error.empty() ? last_of(left.stdout_tail) : error;
        last.earlier_error = core::lines_of_error(lines, wire::kMaxStderrTailLines);
        if (left.has_stdout && std::ranges::none_of(last.stderr_tail, complains)) {
            last.before_exit_flush = up_to_last_complaint(lines);
        }
        last.wrote_at = last.at - left.stderr_age.value_or(Duration::zero());
    } else {
        last.at -= (last.message.empty() ? left.stderr_age : left.message_age).value_or(Duration::zero());
    }
    return last;
}

void LastOutput::drop_exit_flush() {
    if (!is_error && !before_exit_flush.empty()) {
        stderr_tail = std::move(before_exit_flush);
    }
}

void LastOutput::take_earlier_error() {
    if (!is_error && !earlier_error.empty()) {
        is_error = true;
        at = wrote_at;
        stderr_tail = std::move(earlier_error);
    }
}

}  // namespace ddl::run
