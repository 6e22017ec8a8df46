#include "base/slurm_queue.hpp"

#include <algorithm>
#include <array>
#include <utility>

#include "base/concat.hpp"
#include "base/text.hpp"

namespace ddl {
namespace {

bool is_job_number(std::string_view text) {
    constexpr std::size_t kMaxDigits = 10;
    return !text.empty() && text.size() <= kMaxDigits && text.find_first_not_of("0123456789") == std::string_view::npos;
}

bool is_task_range(std::string_view text) {
    return text.size() > 1 && text.front() == '[' && text.find_first_not_of("0123456789,-:%]", 1) == std::string::npos;
}

// Whether `id` refers to this line of squeue. A job array has the same number as one of its tasks, so "11" is taken to
// mean the whole array, and "11.0" to mean step 0 of that one task.
bool is_named_by(const SlurmJobId& id, const QueuedJob& job) {
    const bool is_of_array = id.step.empty() && job.id.rfind(id.job + "_", 0) == 0;
    return job.id == id.job || job.number == id.job || job.srun_job_id() == id.job || is_of_array;
}

std::string why_not_running(const QueuedJob& job) {
    if (job.state == "PENDING") {
        const bool has_reason = !job.reason.empty() && job.reason != "None";
        return "is pending" + (has_reason ? " (" + job.reason + ")" : "") + "; to cancel it, run scancel " + job.id;
    }
    return "is not running; its state is " + job.state;
}

}  // namespace

std::optional<Duration> parse_slurm_duration(std::string_view text) {
    constexpr std::int64_t kMaxCount = 99'999;  // this keeps the days from overflowing a Duration
    constexpr std::array<std::int64_t, 4> kSeconds = {1, 60, 3600, 86'400};
    std::string fields(text);
    std::replace(fields.begin(), fields.end(), '-', ':');
    const std::vector<std::string_view> counts = split(fields, ':');
    std::int64_t seconds = 0;
    for (std::size_t i = 0; i < counts.size(); ++i) {
        const std::optional<std::int64_t> count = parse_integer(counts[counts.size() - 1 - i]);
        if (i >= kSeconds.size() || !count || *count > kMaxCount) {
            return std::nullopt;
        }
        seconds += *count * kSeconds[i];
    }
    return std::chrono::seconds(seconds);
}

std::optional<SlurmJobId> parse_slurm_job_id(std::string_view text) {
    const std::size_t dot = text.find('.');
    const std::string_view job = text.substr(0, dot);
    const std::string_view step = dot == std::string_view::npos ? "" : text.substr(dot + 1);
    const std::size_t mark = job.find_first_of("_+");
    const bool has_valid_part = mark == std::string_view::npos || is_job_number(job.substr(mark + 1)) ||
                                (job[mark] == '_' && is_task_range(job.substr(mark + 1)));
    const bool has_valid_step = dot == std::string_view::npos || is_job_number(step) || step == "batch";
    if (!is_job_number(job.substr(0, mark)) || !has_valid_part || !has_valid_step) {
        return std::nullopt;
    }
    return SlurmJobId{std::string(job), std::string(step)};
}

std::string QueuedJob::srun_job_id() const {
    return component().empty() ? number : id.substr(0, id.find('+'));
}

std::string QueuedJob::component() const {
    const std::size_t plus = id.find('+');
    return plus == std::string::npos ? "" : id.substr(plus + 1);
}

std::vector<std::string> squeue_command(std::string_view job) {
    return {"squeue",
            "--noheader",
            "--array",
            "--states=all",
            "--format=%i|%A|%U|%u|%T|%L|%N|%r",
            concat({"--jobs=", job.substr(0, job.find("_["))})};
}

std::vector<QueuedJob> parse_squeue(std::string_view output) {
    constexpr std::size_t kFields = 8;
    std::vector<QueuedJob> queue;
    for (const std::string_view line : split(output, '\n')) {
        const std::vector<std::string_view> views = split(line, '|');
        const std::vector<std::string> fields(views.begin(), views.end());
        if (fields.size() < kFields || !parse_slurm_job_id(fields[0]) || !is_job_number(fields[1])) {
            continue;
        }
        if (const std::optional<std::int64_t> uid = parse_integer(fields[2])) {
            queue.push_back({fields[0], fields[1], *uid, fields[3], fields[4], parse_slurm_duration(fields[5]),
                             fields[6], fields[7]});
        }
    }
    return queue;
}

Result<std::vector<QueuedJob>> choose_allocations(const SlurmJobId& id, std::vector<QueuedJob> queue,
                                                  std::int64_t uid) {
    const std::string name = "Slurm job " + id.job;
    if (id.job.find('[') != std::string::npos) {
        return fail(name + " stands for array tasks that have not started; to cancel them, use scancel");
    }
    queue.erase(std::remove_if(queue.begin(), queue.end(), [&id](const auto& job) { return !is_named_by(id, job); }),
                queue.end());
    if (queue.empty()) {
        return fail(name + " has ended or does not exist; see sacct -j " + id.job);
    }
    if (queue.front().uid != uid) {
        return fail(name + " belongs to " + queue.front().user + "; only its owner can see or steer it");
    }
    const auto is_running = [](const QueuedJob& job) {
        return job.state == "RUNNING";
    };
    std::sort(queue.begin(), queue.end(), [](const auto& a, const auto& b) { return natural_less(a.id, b.id); });
    const auto running = std::find_if(queue.begin(), queue.end(), is_running);
    if (queue.size() > 1 && queue.front().component().empty()) {
        return fail(name + (running == queue.end() ? " is an array, and none of its tasks is running"
                                                   : " is an array; name one of its tasks, such as " + running->id));
    }
    if (running == queue.end()) {
        return fail(name + " " + why_not_running(queue.front()));
    }
    queue.erase(std::remove_if(queue.begin(), queue.end(), [&](const auto& job) { return !is_running(job); }),
                queue.end());
    return queue;
}

std::vector<std::string> without_slurm_options(std::vector<std::string> environment) {
    const auto is_option = [](const std::string& variable) {
        return starts_with_any(variable, {"SLURM_", "SRUN_", "SQUEUE_"}) &&
               !starts_with_any(variable, {"SLURM_CONF=", "SLURM_CONF_SERVER=", "SLURM_JWT="});
    };
    environment.erase(std::remove_if(environment.begin(), environment.end(), is_option), environment.end());
    return environment;
}

}  // namespace ddl
