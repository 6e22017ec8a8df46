#include "run/workers/last_output.hpp"

#include <algorithm>
#include <cstddef>
#include <utility>

#include "core/agent/last_words.hpp"
#include "os/clock.hpp"
#include "wire/agent_message.hpp"

namespace ddl::run {

LastOutput last_output_of(int local_rank, const std::string& error_file, LogPump& pump) {
    LeftInFiles left = pump.look(local_rank, error_file);
    LastOutput last;
    last.at = os::now();
    last.message = std::move(left.message);
    const std::vector<std::string> lines = core::without_frames(std::move(left.stderr_tail));
    last.stderr_tail = {lines.end() - static_cast<std::ptrdiff_t>(std::min(lines.size(), wire::kMaxStderrTailLines)),
                        lines.end()};
    last.is_error = core::last_words(last.message, last.stderr_tail).kind != core::Words::kNoError;
    if (!last.is_error) {
        last.message = left.disk;
        last.earlier_error = core::lines_of_error(lines, wire::kMaxStderrTailLines);
        last.wrote_at = last.at - left.stderr_age.value_or(Duration::zero());
    } else {
        last.at -= (last.message.empty() ? left.stderr_age : left.message_age).value_or(Duration::zero());
    }
    return last;
}

void LastOutput::take_earlier_error() {
    if (!is_error && !earlier_error.empty()) {
        is_error = true;
        at = wrote_at;
        stderr_tail = std::move(earlier_error);
    }
}

}  // namespace ddl::run
