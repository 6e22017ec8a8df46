#include "run/workers/save_watch.hpp"

#include <unistd.h>

#include <csignal>
#include <utility>

#include "os/bounded_read.hpp"
#include "os/clock.hpp"
#include "os/family.hpp"
#include "os/process.hpp"
#include "os/process_counters.hpp"
#include "os/procfs.hpp"
#include "run/hangs/nccl_ras.hpp"
#include "stacks/python_stack.hpp"

namespace ddl::run {
namespace {

bool survives_sigterm(const os::ProcessFacts& facts) {
    return ((facts.ignored_signals >> (SIGTERM - 1U)) & 1U) != 0 || os::catches(facts.pid, SIGTERM);
}

core::ProcessSample sample_of(const os::ProcessFacts& facts, bool was_signalled) {
    core::ProcessSample sample;
    sample.threads = os::bounded_read(facts.pid, [](pid_t pid) {
                         const std::optional<stacks::PythonProcess> python = stacks::PythonProcess::open(pid);
                         return python ? python->all_stacks() : std::vector<wire::Frames>();
                     }).value_or(std::vector<wire::Frames>());
    if (!sample.threads.empty()) {
        sample.has_nccl = has_nccl_communicator(facts.pid);
    }
    sample.written_bytes = os::read_io_counters(facts.pid).written_bytes;
    sample.resident_bytes = facts.resident_pages * ::sysconf(_SC_PAGESIZE);
    sample.cpu_time = Duration(std::chrono::seconds(1)) / ::sysconf(_SC_CLK_TCK) * facts.cpu_ticks;
    sample.is_running = facts.state == 'R';
    sample.is_suspended = facts.state == 'T';
    sample.is_wrapper = os::program_of(facts.pid) != facts.pid;
    sample.was_spared = !was_signalled && !survives_sigterm(facts);
    return sample;
}

}  // namespace

core::SavesSeen SaveWatch::look(const core::LookForSaves& effect, const std::function<pid_t(int)>& first_group) {
    const std::vector<os::ProcessFacts> processes = os::descendants_of(::getpid(), {});
    std::map<pid_t, core::SaveSigns> earlier = std::exchange(signs_, {});
    core::SavesSeen seen;
    for (const core::EndingWorker& worker : effect.workers) {
        const pid_t group = first_group(worker.local_rank);
        bool waits = false;
        for (const os::ProcessFacts& facts : processes) {
            if (!facts.ended && (facts.pid == worker.pid || facts.group == worker.pid || facts.group == group)) {
                core::SaveSigns& signs = signs_[facts.pid] = std::move(earlier[facts.pid]);
                const core::Activity activity = signs.next(sample_of(facts, worker.was_signalled), os::now());
                waits = waits || activity == core::Activity::kWaits;
                seen.may_save = seen.may_save || activity == core::Activity::kMaySave;
            }
        }
        if (waits) {
            seen.waiting.push_back(worker.local_rank);
        }
    }
    return seen;
}

}  // namespace ddl::run
