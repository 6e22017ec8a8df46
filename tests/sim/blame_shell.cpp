#include "sim/blame_shell.hpp"

#include <utility>

#include "base/text.hpp"
#include "run/output/stderr_tail.hpp"
#include "run/workers/last_output.hpp"

namespace ddl::sim::blame {

struct WatchedWorker::State {
    run::StderrTail standard_err;
    run::StderrTail standard_out;
    std::string error_file;
    Instant error_file_at{};
    std::optional<run::LastOutput> last;

    // As LogPump::look().
    [[nodiscard]] run::LeftInFiles look(Instant now) const {
        run::LeftInFiles left;
        left.message = error_file;
        left.message_age = error_file.empty() ? std::nullopt : std::optional(now - error_file_at);
        left.stderr_tail = standard_err.lines();
        left.stderr_age = standard_err.age(now);
        left.stderr_traceback_age = standard_err.traceback_age(now);
        left.stdout_tail = standard_out.lines();
        left.stdout_age = standard_out.age(now);
        left.stdout_traceback_age = standard_out.traceback_age(now);
        return left;
    }
};

WatchedWorker::WatchedWorker() : state_(std::make_unique<State>()) {
}

WatchedWorker::~WatchedWorker() = default;

void WatchedWorker::on_written(Action::Kind stream, const std::string& text, Instant now) {
    if (stream == Action::Kind::kErrorFile) {
        state_->error_file = trim(text);
        state_->error_file_at = now;
    } else {
        (stream == Action::Kind::kStderr ? state_->standard_err : state_->standard_out).feed(text, now);
    }
}

// As Workers::signal().
void WatchedWorker::before_sigterm(std::optional<bool> is_in_main_module, Instant now) {
    run::LastOutput& last = state_->last.emplace(run::last_output_of(state_->look(now), run::Fate::kIsStopped, now));
    if (last.is_error && last.message.empty()) {
        last.ran_on = is_in_main_module.value_or(last.ran_on);
    }
}

// As Workers::ended().
void WatchedWorker::add_last_output(core::WorkerEnded& ended, Instant now) {
    if (!state_->last) {
        const run::Fate own_end = ended.signalled ? run::Fate::kSignalled : run::Fate::kExited;
        state_->last = run::last_output_of(state_->look(now), ended.stopped ? run::Fate::kIsStopped : own_end, now);
    }
    if ((!ended.stopped && ended.status != 0) || state_->last->is_error) {
        state_->last->move_to(ended, now);
    }
}

void mark_wait_for_gpu(wire::Stack& stack) {
    stack.frames.insert(stack.frames.begin(), wire::Frame{"cudaStreamSynchronize", "libcudart.so.12"});
}

wire::Trace nccl_counters(std::vector<int> behind, bool are_all_equal) {
    const std::string status = are_all_equal ? " RUNNING      OK" : " RUNNING  MISMATCH";
    return {.text = "NCCL's RAS service:\n  " + status, .behind = std::move(behind)};
}

}  // namespace ddl::sim::blame
