#include "commands/health/gather.hpp"

#include <dlfcn.h>
#include <fcntl.h>
#include <linux/capability.h>
#include <linux/ethtool.h>
#include <linux/sockios.h>
#include <net/if.h>
#include <netdb.h>
#include <pthread.h>
#include <sys/ioctl.h>
#include <sys/resource.h>
#include <sys/socket.h>
#include <sys/statvfs.h>
#include <sys/syscall.h>
#include <unistd.h>

#include <algorithm>
#include <array>
#include <cerrno>
#include <ctime>
#include <functional>
#include <memory>
#include <set>
#include <thread>

#include "base/text.hpp"
#include "commands/health/choices.hpp"
#include "commands/health/findings.hpp"
#include "core/agent/hardware_judge.hpp"
#include "os/clock.hpp"
#include "os/fd.hpp"
#include "os/gpus.hpp"
#include "os/host.hpp"
#include "os/infiniband.hpp"
#include "os/nvml.hpp"
#include "os/procfs.hpp"
#include "os/system_facts.hpp"
#include "plan/devices/devices.hpp"
#include "plan/host_facts.hpp"
#include "run/children/command.hpp"
#include "run/linked_libraries.hpp"

namespace ddl::commands::health {
namespace {

using std::chrono::seconds;
constexpr seconds kAnswerLimit(30);
constexpr seconds kLookUpLimit(5);
constexpr const char* kMissing = "missing";

// Runs a function that may hang in a separate thread, with a time limit. The function works on a copy of the facts, so
// the thread can be abandoned safely.
class Query {
public:
    Query(const NodeFacts& facts, std::function<void(NodeFacts&)> work, seconds limit)
        : state_(new State{facts, std::move(work)}) {
        ::clock_gettime(CLOCK_REALTIME, &deadline_);
        deadline_.tv_sec += limit.count();
        threaded_ = ::pthread_create(&thread_, nullptr, run, state_.get()) == 0;
        if (!threaded_) {
            run(state_.get());
        }
    }

    // Waits for the thread and moves its result into `facts`. Call this only once. Returns false if the time limit
    // passes first. The state is then leaked on purpose, because the thread may still use it.
    [[nodiscard]] bool finish(NodeFacts& facts) {
        if (threaded_ && ::pthread_timedjoin_np(thread_, nullptr, &deadline_) != 0) {
            static_cast<void>(state_.release());
            return false;
        }
        facts = std::move(state_->facts);
        return true;
    }

private:
    struct State {
        NodeFacts facts;
        std::function<void(NodeFacts&)> work;
    };
    static void* run(void* argument) {
        auto* const state = static_cast<State*>(argument);
        state->work(state->facts);
        return nullptr;
    }

    std::unique_ptr<State> state_;
    timespec deadline_{};
    pthread_t thread_{};
    bool threaded_ = false;
};

void ask(std::string_view whom, const std::function<void(const Settings&, NodeFacts&)>& work, const Settings& settings,
         NodeFacts& facts) {
    Query query(
        facts, [work, settings](NodeFacts& copy) { work(settings, copy); }, kAnswerLimit);
    if (!query.finish(facts) && facts.unanswered.empty()) {
        facts.unanswered = concat({whom, " within ", std::to_string(kAnswerLimit.count()), " s"});
    }
}

std::int64_t soft_limit(decltype(RLIMIT_NOFILE) resource) {
    rlimit limit{};
    return ::getrlimit(resource, &limit) == 0 ? static_cast<std::int64_t>(std::min<rlim_t>(limit.rlim_cur, kUnlimited))
                                              : kUnknown;
}

bool may_lock_all_memory() {
    __user_cap_header_struct header{_LINUX_CAPABILITY_VERSION_3, 0};
    std::array<__user_cap_data_struct, _LINUX_CAPABILITY_U32S_3> sets{};
    return ::syscall(SYS_capget, &header, sets.data()) == 0 && (sets[0].effective & (1U << CAP_IPC_LOCK)) != 0;
}

void read_gpus(const Settings& settings, NodeFacts& facts) {
    constexpr std::size_t kMostUsers = 8;
    const GpuInventory inventory = os::gpu_inventory();
    const std::string shown = settings["devices"];
    const auto devices = plan::visible_devices(shown == "all" ? std::nullopt : std::optional(shown), inventory);
    facts.has_gpus = !inventory.gpus.empty() && !devices.empty();
    facts.has_nvidia_gpus = facts.has_gpus && inventory.make == GpuMake::kNvidia;
    facts.has_mig = std::ranges::any_of(devices, &plan::VisibleDevice::mig);
    const std::string driver = os::nvidia_driver();
    facts.versions.push_back({"the NVIDIA driver", driver.empty() ? kMissing : driver});
    const char* const order = std::getenv("CUDA_DEVICE_ORDER");
    const auto is_certain = [&](const plan::VisibleDevice& device) {
        return devices.size() == inventory.gpus.size() ||
               !plan::index_is_ambiguous(device, inventory, order == nullptr ? "" : order);
    };
    std::vector<std::string> users;
    for (const GpuHealth& gpu : os::open_gpu_health()()) {
        const auto device = std::ranges::find_if(devices, [&](const plan::VisibleDevice& one) {
            // Skip MIG devices, because the processes on the other instances of such a GPU belong to other jobs.
            return one.gpu >= 0 && !one.mig && is_certain(one) &&
                   inventory.gpus[static_cast<std::size_t>(one.gpu)].uuid == gpu.gpu.uuid;
        });
        for (const auto& [number, bytes] : gpu.process_bytes) {
            const std::string pid = std::to_string(number);
            const bool serves_workers =
                os::read_whole("/proc/" + pid + "/comm").value_or("").starts_with("nvidia-cuda-mps");
            if (device != devices.end() && !serves_workers && users.size() < kMostUsers) {
                users.push_back(concat({"process ", pid, " holds ", bytes < 0 ? "memory" : size_text(bytes), " of GPU ",
                                        std::to_string(device->gpu)}));
            }
        }
    }
    facts.gpu_users = join(users, ", ");
}

// Returns the size and a digest of a file, so that the nodes can compare their copies. Returns an empty string if
// `path` is not a readable file, for example because it names a Python module or a program in PATH.
std::string file_version(const std::string& path) {
    constexpr off_t kMostRead = off_t{256} << 20;
    const os::Fd file(::open(path.c_str(), O_RDONLY | O_CLOEXEC | O_NONBLOCK));
    std::string block(kBlockBytes, '\0');
    std::string sum;
    ssize_t got = 0;
    for (off_t at = 0; at < kMostRead && (got = ::pread(file.get(), block.data(), block.size(), at)) > 0; at += got) {
        sum = digest(sum + digest({block.data(), static_cast<std::size_t>(got)}));
    }
    return got < 0
               ? ""
               : concat({std::to_string(::lseek(file.get(), 0, SEEK_END)), " bytes with digest ", sum.substr(0, 8)});
}

void read_files(const Settings& settings, NodeFacts& facts) {
    const std::string file = settings["file"];
    facts.versions.push_back({file.substr(file.rfind('/') + 1), file_version(file)});
    if (const std::string python = settings["python"]; python.find('/') != std::string::npos) {
        const std::vector<std::string> folders = os::package_folders(python);
        for (const char* name : {"torch", "numpy", "accelerate", "deepspeed", "megatron_core", "lightning"}) {
            const std::vector<std::string> found = os::python_packages(folders, {name});
            facts.versions.push_back({name, found.empty() ? kMissing : found[0].substr(found[0].find(' ') + 1)});
        }
    }
}

// Returns the paths from which the program might load NCCL, in order of precedence. The library in PyTorch's wheel
// comes before the default search, because PyTorch loads it regardless of LD_LIBRARY_PATH.
std::vector<std::string> nccl_candidates(const Settings& settings) {
    constexpr const char* kName = "libnccl.so.2";
    const std::string library_path = settings["LD_LIBRARY_PATH"];
    Dl_info preloaded{};
    if (::dladdr(::dlsym(RTLD_DEFAULT, "ncclGetVersion"), &preloaded) != 0) {
        return {preloaded.dli_fname};
    }
    std::vector<std::string> paths = {run::linked_library(settings["file"], kName, library_path)};
    if (const std::string python = settings["python"]; !python.empty()) {
        const std::string python_path = settings["PYTHONPATH"];
        const std::vector<std::string_view> first = split(python_path, ':');
        std::vector<std::string> folders(first.begin(), first.end());
        // The second path leads to the packages that `pip install --user` has installed.
        for (const std::string& one : {python, settings["HOME"] + "/.local/bin/python"}) {
            std::ranges::copy(os::package_folders(one), std::back_inserter(folders));
        }
        for (const std::string& folder : folders) {
            paths.push_back(concat({folder, "/nvidia/nccl/lib/", kName}));
            paths.push_back(run::linked_library(folder + "/torch/lib/libtorch_cuda.so", kName, library_path));
        }
    }
    std::erase(paths, "");
    paths.emplace_back(kName);
    return paths;
}

void read_nccl(const Settings& settings, NodeFacts& facts) {
    std::optional<os::Library> nccl;
    for (const std::string& path : nccl_candidates(settings)) {
        nccl = nccl ? nccl : os::nccl_library(path);
    }
    facts.versions.push_back({"NCCL", nccl ? nccl->version : kMissing});
    if (settings["nccl"] == "off") {
        return;
    }
    if (nccl) {
        facts.nccl_library = nccl->path;
        facts.nccl_version = nccl->version;
    } else {
        facts.gpus.push_back({.detail = "no libnccl.so.2 was found; name the program (ddlaunch test ./train), its "
                                        "Python (--python), or the library's folder (LD_LIBRARY_PATH)"});
    }
}

// Reads the MTU and the speed of `facts.interface`. It uses ioctl() because /sys may show the interfaces of another
// network namespace.
void read_interface(NodeFacts& facts) {
    const os::Fd fd(::socket(AF_INET, SOCK_DGRAM | SOCK_CLOEXEC, 0));
    ifreq request{};
    facts.interface.copy(request.ifr_name, IFNAMSIZ - 1);
    if (::ioctl(fd.get(), SIOCGIFMTU, &request) == 0) {
        facts.mtu = request.ifr_mtu;
    }
    ethtool_cmd command{};
    command.cmd = ETHTOOL_GSET;
    request.ifr_data = reinterpret_cast<char*>(&command);
    if (::ioctl(fd.get(), SIOCETHTOOL, &request) == 0 && static_cast<int>(ethtool_cmd_speed(&command)) > 0) {
        facts.megabits = ethtool_cmd_speed(&command);
    }
}

std::string addresses_of(const std::string& name) {
    addrinfo* list = nullptr;
    const addrinfo any{};
    if (const int error = ::getaddrinfo(name.c_str(), nullptr, &any, &list); error != 0) {
        return std::string(error == EAI_NONAME || error == EAI_NODATA ? kNothing : "");
    }
    std::set<std::string> found;
    for (const addrinfo* one = list; one != nullptr; one = one->ai_next) {
        std::array<char, NI_MAXHOST> text{};
        if (::getnameinfo(one->ai_addr, one->ai_addrlen, text.data(), text.size(), nullptr, 0, NI_NUMERICHOST) == 0) {
            found.insert(plain_address(text.data()));
        }
    }
    ::freeaddrinfo(list);
    return join({found.begin(), found.end()}, " ");
}

}  // namespace

std::string Settings::operator[](std::string_view name) const {
    return std::string(plan::lookup(variables, name).value);
}

void gather_machine(const Settings& settings, NodeFacts& facts) {
    struct statvfs shared {};
    if (::statvfs("/dev/shm", &shared) != 0) {
        facts.shm_bytes = 0;
    } else if (shared.f_blocks > 0) {
        // A tmpfs without a size limit reports 0 blocks, and its size then stays unknown.
        facts.shm_bytes = static_cast<std::int64_t>(shared.f_blocks * shared.f_frsize);
        facts.shm_free = static_cast<std::int64_t>(shared.f_bavail * shared.f_frsize);
    }
    facts.shm_read_only = ::access("/dev/shm", W_OK) != 0 && (errno == EROFS || errno == EACCES);
    facts.open_files = soft_limit(RLIMIT_NOFILE);
    facts.processes = soft_limit(RLIMIT_NPROC);
    facts.address_space = soft_limit(RLIMIT_AS);
    if (::access("/dev/infiniband", F_OK) == 0 && !may_lock_all_memory()) {
        facts.locked_memory = soft_limit(RLIMIT_MEMLOCK);
    }
    ask("the GPU driver", read_gpus, settings, facts);
}

std::function<void(NodeFacts&)> watch_hardware(const Settings& settings, NodeFacts& facts) {
    struct Watch {
        std::function<std::vector<GpuHealth>()> read_gpus = os::open_gpu_health();
        std::optional<core::HardwareJudge> judge;
        core::LastingFault lasting{seconds(3)};
    };
    // The setting nccl is "off" only if the test runs ahead of a job (--test-first). Then only the GPUs of the job's
    // workers are checked, so that an unused GPU cannot fail the test. Otherwise 1024 workers stand for all GPUs.
    const std::int64_t workers =
        settings["nccl"] == "off" ? parse_integer(settings["LOCAL_WORLD_SIZE"]).value_or(1) : 1024;
    const std::string shown = settings["devices"];
    const core::HardwareUse use{
        .devices = shown == "all" ? std::nullopt : std::optional(shown),
        .workers = static_cast<int>(workers),
        .adapters = settings["NCCL_IB_HCA"],
        .gpus_per_worker = static_cast<int>(parse_integer(settings["gpus-per-worker"]).value_or(1))};
    const auto look = [use, state = std::make_shared<std::optional<Watch>>()](const Settings& /*settings*/,
                                                                              NodeFacts& found) {
        const bool is_first = !state->has_value();
        Watch& watch = is_first ? state->emplace() : **state;
        core::HardwareJudge& judge = watch.judge ? *watch.judge : watch.judge.emplace(use);
        do {
            std::this_thread::sleep_for(std::chrono::milliseconds(watch.lasting.is_in_doubt() ? 100 : 0));
            judge.on_reading({watch.read_gpus()});
            watch.lasting.on_finding(judge.finding(), os::now());
        } while (watch.lasting.is_in_doubt());
        found.hardware_fault = watch.lasting.fault().text;
        found.ports_down.clear();
        for (const PortHealth& port : os::infiniband_ports()) {
            if (!port.is_up && port.has_gone_down && core::is_port_selected(port.name, use.adapters)) {
                found.ports_down += (found.ports_down.empty() ? "" : ", ") + port.name;
            }
        }
        if (!is_first) {
            // Close NVML here, in the thread that has a time limit, because closing it may block too.
            state->reset();
        }
    };
    auto look_in_time = [look, settings](NodeFacts& found) {
        if (found.unanswered.empty()) {
            ask("the GPU driver", look, settings, found);
        }
    };
    look_in_time(facts);
    return look_in_time;
}

void gather_versions(const Settings& settings, NodeFacts& facts) {
    facts.versions.push_back({"ddlaunch", settings["version"]});
    ask("the files of the program and its libraries", read_files, settings, facts);
    if (const std::string python = settings["python"]; !python.empty() && facts.unanswered.empty()) {
        facts.versions.push_back({"the interpreter", run::version_of_program(python, kLookUpLimit)});
    }
}

void gather_nccl(const Settings& settings, NodeFacts& facts) {
    if (facts.has_nvidia_gpus) {
        ask("the files of NCCL", read_nccl, settings, facts);
    }
}

void gather_interfaces(const Settings& settings, const std::string& source, NodeFacts& facts) {
    std::array<char, 256> host{};
    ::gethostname(host.data(), host.size() - 1);
    facts.host_name = host.data();
    facts.addresses = join(os::interface_addresses(), " ");
    const std::vector<os::Interface> all = os::interfaces();
    std::vector<std::string> names;
    // List the IPv4 interfaces first, because NCCL considers interfaces in that order.
    for (const bool ipv4 : {true, false}) {
        for (const os::Interface& one : all) {
            if (one.up && !one.addresses.empty() && (one.addresses[0].find(':') == std::string::npos) == ipv4) {
                names.push_back(one.name);
                facts.route =
                    std::count(one.addresses.begin(), one.addresses.end(), source) > 0 ? one.name : facts.route;
            }
        }
    }
    facts.gloo.setting = settings["GLOO_SOCKET_IFNAME"];
    facts.gloo.name = gloo_interface(facts.gloo.setting, names);
    if (facts.has_gpus) {
        facts.nccl.setting = settings["NCCL_SOCKET_IFNAME"];
        facts.nccl.name = nccl_interface(facts.nccl.setting, names);
    }
    // Test the links on NCCL's interface only if NCCL_SOCKET_IFNAME selects it. NCCL's default choice must not cause an
    // error, because one of NCCL's configuration files may override that default.
    const std::string& named = facts.nccl.setting.empty() ? facts.gloo.name : facts.nccl.name;
    facts.interface = facts.route;
    facts.address = source;
    for (const os::Interface& one : all) {
        if (one.name == named && named != facts.route && named != "lo" && !one.addresses[0].starts_with("fe80:")) {
            facts.interface = named;
            facts.address = one.addresses[0];
        }
    }
    read_interface(facts);
}

std::vector<std::string> resolve_all(const std::vector<std::string>& names) {
    std::vector<Query> queries;
    for (const std::string& name : names) {
        queries.emplace_back(
            NodeFacts(), [name](NodeFacts& named) { named.addresses = addresses_of(name); }, kLookUpLimit);
    }
    std::vector<std::string> answers;
    for (Query& query : queries) {
        NodeFacts named;
        answers.push_back(query.finish(named) ? named.addresses : "");
    }
    return answers;
}

}  // namespace ddl::commands::health
