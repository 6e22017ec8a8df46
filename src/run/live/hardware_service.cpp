#include "run/live/hardware_service.hpp"

#include <sys/socket.h>
#include <unistd.h>

#include "os/gpus.hpp"
#include "os/infiniband.hpp"
#include "os/nvml.hpp"
#include "os/procfs.hpp"
#include "os/unix_socket.hpp"
#include "run/children/helper_process.hpp"

namespace ddl {
DDL_FIELDS(Gpu, uuid, pci, name, mig, instances)
DDL_FIELDS(GpuInventory, known, gpus, make, uncounted, lost)
}  // namespace ddl

namespace ddl::run {
namespace {

constexpr std::size_t kMaxUses = 1024;

// Returns an entry for each worker process on each GPU, largest memory use first, and one for each GPU without a
// worker. `ranks` maps the pids of the workers and their descendants to local ranks.
std::vector<GpuActivity> gpu_activities(const std::vector<GpuHealth>& gpus, const std::map<int, int>& ranks) {
    std::multimap<std::int64_t, GpuActivity, std::greater<>> by_bytes;
    for (const GpuHealth& gpu : gpus) {
        const std::size_t before = by_bytes.size();
        for (const auto& [pid, bytes] : gpu.process_bytes) {
            if (const auto rank = ranks.find(pid); rank != ranks.end()) {
                by_bytes.insert({bytes, {rank->second, gpu.busy_percent, gpu.memory_percent}});
            }
        }
        if (by_bytes.size() == before) {
            by_bytes.insert({0, {-1, gpu.busy_percent, gpu.memory_percent}});
        }
    }
    std::vector<GpuActivity> activities;
    for (const auto& [bytes, activity] : by_bytes) {
        activities.push_back(activity);
    }
    activities.resize(std::min(activities.size(), kMaxUses));
    return activities;
}

HardwareAnswer judge_hardware(core::HardwareJudge& judge, std::vector<GpuHealth> gpus) {
    HardwareReading reading{std::move(gpus)};
    std::vector<pid_t> workers;
    std::map<int, int> ranks_by_pid;
    for (const auto& [local_rank, pid] : judge.workers()) {
        workers.push_back(pid);
        ranks_by_pid[pid] = local_rank;
        for (const os::ProcessFacts& child : os::descendants_of(pid, {})) {
            reading.children[child.pid] = ranks_by_pid[child.pid] = local_rank;
        }
    }
    reading.ports = os::infiniband_ports(workers);
    std::vector<GpuUse> uses;
    for (const GpuHealth& gpu : reading.gpus) {
        for (const auto& [pid, bytes] : gpu.process_bytes) {
            uses.push_back({pid, bytes, gpu.busy_percent});
        }
    }
    uses.resize(std::min(uses.size(), kMaxUses));
    judge.on_reading(reading);
    return {judge.finding(), judge.late_memory(), std::move(uses), gpu_activities(reading.gpus, ranks_by_pid),
            judge.loads()};
}

}  // namespace

void serve_hardware(const os::Fd& socket, const core::HardwareUse& use) {
    using enum HardwareRequest::Kind;
    const auto read_gpus = os::open_gpu_health();
    core::HardwareJudge judge(use);
    // All requests have the same size, so an encoded default request gives the buffer its size.
    std::string packet = wire::encode_fields(HardwareRequest());
    while (::recv(socket.get(), packet.data(), packet.size(), 0) > 0) {
        const auto request = wire::decode_fields<HardwareRequest>(packet).value_or(HardwareRequest());
        if (request.kind == kMarkOld) {
            judge.mark_faults_old();
        } else if (request.kind == kBeginRound) {
            judge.begin_round(request.nodes);
        } else if (request.kind == kStarted) {
            judge.on_worker_started(request.local_rank, request.pid);
        } else if (request.kind == kEnded) {
            judge.on_worker_ended(request.local_rank);
        } else if (!os::send_whole(socket.get(), wire::encode_fields(judge_hardware(judge, read_gpus())))) {
            return;
        }
    }
}

GpuInventory list_gpus(const std::function<void(const std::string&)>& say) {
    if (!os::has_nvml() && ::access("/dev/nvidiactl", F_OK) != 0) {
        return os::gpus_of_other_makes({});
    }
    net::Loop loop;
    Children children(loop);
    std::optional<GpuInventory> listed;
    HelperProcess helper(
        children, [&listed](std::string_view packet) { listed = wire::decode_fields<GpuInventory>(packet); },
        [&loop] { loop.stop(); });
    const auto answer = [](const os::Fd& socket) {
        static_cast<void>(os::send_whole(socket.get(), wire::encode_fields(os::gpu_inventory())));
    };
    if (!helper.start(kHardwareProcessName, answer)) {
        return os::gpu_inventory();
    }
    helper.set_deadline(std::chrono::seconds(3), [&say, &helper] {
        say("waiting up to 30 s for the GPU driver to list its GPUs");
        helper.set_deadline(std::chrono::seconds(27), [&helper] { helper.end(); });
    });
    loop.run();
    if (!listed) {
        say("the GPU driver does not answer, so GPUs are counted by their files in /dev; look at nvidia-smi and dmesg");
        listed = os::gpus_at_a_glance();
        listed->uncounted = listed->gpus.empty() ? "GPUs behind a driver that does not answer" : "";
    }
    return *listed;
}

}  // namespace ddl::run
