// Any text as a Slurm job's id with squeue's output below it, as the answers and the record that --requeue reads, and
// as a line that comes through srun.
#include <string_view>

#include "base/slurm_job.hpp"
#include "base/slurm_queue.hpp"
#include "core/requeue/requeue_policy.hpp"
#include "fuzz_target.hpp"
#include "wire/relay_line.hpp"

extern "C" int LLVMFuzzerTestOneInput(const std::uint8_t* data, std::size_t size) {
    const std::string_view text(reinterpret_cast<const char*>(data), size);
    const std::vector<ddl::QueuedJob> queue = ddl::parse_squeue(text);
    for (const ddl::QueuedJob& job : queue) {
        ddl::fuzz::promise(!job.time_left || *job.time_left >= ddl::Duration::zero(), "no time is negative");
    }
    if (const auto id = ddl::parse_slurm_job_id(text.substr(0, text.find('\n')))) {
        const auto chosen = ddl::choose_allocations(*id, queue, 0);
        ddl::fuzz::promise(chosen ? !chosen->empty() : !chosen.error().message.empty(), "a job or a reason");
    }
    if (const auto job = ddl::parse_slurm_job(text)) {
        const std::vector<std::string> replaceable = ddl::replaceable_nodes(*job, {"n1"}, text);
        ddl::fuzz::promise(job->restarts >= 0 && replaceable.size() <= 1, "only a sick node is replaced");
    }
    if (const auto record = ddl::core::parse_requeue_record(text)) {
        ddl::fuzz::promise(ddl::core::parse_requeue_record(to_text(*record)) == record, "a record is read back");
    }
    if (const auto line = ddl::wire::decode_relay_line(text)) {
        std::string again = ddl::wire::encode_relay_line(*line);
        again.pop_back();
        ddl::fuzz::promise(ddl::wire::decode_relay_line(again) == line, "a line survives another trip");
    }
    return 0;
}
