// perform() of commands/subcommands.hpp: a block of text to copy into a bug report.
//
// Each line is written when its value is known. A driver or a file server that does not answer ends the block after
// kPatience, and the last line shows behind what.
#include <unistd.h>

#include <algorithm>
#include <array>
#include <csignal>
#include <cstdint>
#include <cstdio>
#include <string_view>

#include "base/secrets.hpp"
#include "base/text.hpp"
#include "commands/subcommands.hpp"
#include "net/http_module.hpp"
#include "os/cpu_quota.hpp"
#include "os/host.hpp"
#include "os/nvml.hpp"
#include "os/system_facts.hpp"
#include "os/topology.hpp"
#include "plan/program/program_choice.hpp"

namespace ddl::commands {
namespace {

constexpr unsigned kPatience = 20;  // seconds
constexpr std::size_t kLongestValue = 300;

// What a scheduler, an operator or the user's shell tells a launch.
constexpr auto kPrefixes = std::to_array<std::string_view>({"PET_",
                                                            "DDL_",
                                                            "DDLAUNCH_",
                                                            "SLURM_JOB",
                                                            "SLURM_STEP",
                                                            "SLURM_N",
                                                            "SLURM_TASKS",
                                                            "SLURM_GPUS",
                                                            "OMPI_COMM_WORLD_",
                                                            "PMI_",
                                                            "MV2_COMM_WORLD_",
                                                            "PALS_",
                                                            "NCCL_",
                                                            "GLOO_",
                                                            "TORCH_",
                                                            "PYTORCH_",
                                                            "CUDA_",
                                                            "CUBLAS_",
                                                            "NVTE_",
                                                            "FI_",
                                                            "UCX_",
                                                            "ACCELERATE_",
                                                            "PBS_JOBID",
                                                            "PBS_NODE",
                                                            "LSB_JOBID",
                                                            "LSB_MCPU_HOSTS",
                                                            "PE_HOSTFILE",
                                                            "FLUX_JOB_",
                                                            "FLUX_TASK_",
                                                            "SM_HOSTS",
                                                            "SM_CURRENT_HOST",
                                                            "AWS_BATCH_JOB_",
                                                            "SKYPILOT_N",
                                                            "VC_",
                                                            "KUBERNETES_SERVICE_HOST"});
constexpr auto kNames =
    std::to_array<std::string_view>({"RANK", "WORLD_SIZE", "LOCAL_RANK", "MASTER_ADDR", "MASTER_PORT", "PYTHON_EXEC",
                                     "VIRTUAL_ENV", "OMP_NUM_THREADS", "LD_LIBRARY_PATH", "LD_PRELOAD", "SLURM_PROCID",

                                     "HIP_VISIBLE_DEVICES", "ROCR_VISIBLE_DEVICES", "SLURM_PTY_PORT",

                                     "TMPDIR"});

void say(std::string_view name, std::string_view value) {
    constexpr std::size_t kColumn = 15;
    std::string line(name);
    line.append(name.size() < kColumn ? kColumn - name.size() : 1, ' ');
    line += value.substr(0, kLongestValue);
    line += value.size() > kLongestValue ? "...\n" : "\n";
    static_cast<void>(print(line));
}

void give_up(int /*signal*/) {
    constexpr std::string_view kLine = "ddlaunch: env: giving up, because the next query has not answered for 20 s\n";
    const ssize_t written = ::write(STDERR_FILENO, kLine.data(), kLine.size());
    ::_exit(written < 0 ? 2 : 1);
}

std::string gibibytes(std::uint64_t bytes) {
    std::array<char, 32> text{};
    std::snprintf(text.data(), text.size(), "%.1f GiB", static_cast<double>(bytes) / (1U << 30U));
    return text.data();
}

std::string build() {
#ifdef __clang__
    std::string text = "clang " __clang_version__;
#else
    std::string text = "g++ " __VERSION__;
#endif
#ifndef NDEBUG
    text += ", with assertions";
#endif
    return text;
}

void say_modules() {
    const auto http = net::load_http_module();
    const auto topology = os::read_topology({});
    say("module etcd", http ? "there" : http.error().message);
    say("module hwloc", topology ? "there" : topology.error().message);
}

void say_machine(const plan::HostFacts& host) {
    say("kernel", os::kernel());
    say("distribution", os::distribution());
    const double quota = host.cpu_quota();
    say("cpus", std::to_string(host.cpus) + " usable on " + std::to_string(host.cores()) + " cores, " +
                    std::to_string(::sysconf(_SC_NPROCESSORS_ONLN)) + " online" +
                    (quota > 0 ? ", quota " + decimal(quota) : ""));
    const os::Memory memory = os::memory();
    say("memory", gibibytes(memory.total) + ", " + gibibytes(memory.available) + " available" +
                      (memory.own_limit ? ", limit " + gibibytes(*memory.own_limit) : "") + "; /dev/shm " +
                      gibibytes(memory.shared) + "; pages of " + std::to_string(::sysconf(_SC_PAGESIZE) / 1024) +
                      " KiB");
    say("cgroup", os::own_cgroups());
    std::vector<std::string> limits;
    for (const auto& [name, value] : os::limits()) {
        limits.push_back(name + " " + value);
    }
    say("limits", join(limits, ", "));
    for (const os::Interface& one : os::interfaces()) {
        say("interface", one.name + (one.up ? ": " : ", down: ") +
                             (one.addresses.empty() ? "no address" : join(one.addresses, " ")));
    }
}

void say_gpus(const plan::HostFacts& host) {
    const std::string driver = os::nvidia_driver();
    const GpuInventory inventory = host.gpus();
    say("GPUs",
        inventory.gpus.empty()
            ? (inventory.uncounted.empty() ? "none found" : inventory.uncounted + ", which ddlaunch cannot count")
            : std::to_string(inventory.gpus.size()) + (driver.empty() ? "" : ", driver " + driver));
    for (const Gpu& gpu : inventory.gpus) {
        say("", (gpu.name.empty() ? "unknown model" : gpu.name) + " " + gpu.pci +
                    (gpu.mig ? ", " + std::to_string(gpu.instances.size()) + " MIG instances" : ""));
    }
}

// The Python that would run a script.
std::string python_of(const std::string& named, const plan::HostFacts& host) {
    plan::Requested request;
    if (!named.empty()) {
        request.set(plan::Flag::kPython, {named, "--python", true});
    }
    request.set(plan::Flag::kModule, {"1", "--module", true});
    request.program = {"pip"};
    plan::Asked asked(request);
    const plan::Program program = plan::choose_program(asked, host);
    if (program.argv.empty()) {
        say("python", "none found");
        return "";
    }
    const std::string version = host.version_of(program.argv.front());
    say("python", program.argv.front() + " (from " + program.python_source + "; " +
                      (version.empty() ? "version unknown" : version) + ")");
    return program.argv.front();
}

void say_libraries(const std::string& python) {
    const std::vector<std::string> folders = os::package_folders(python);
    const std::vector<std::string> packages =
        os::python_packages(folders, {"torch", "numpy", "accelerate", "deepspeed", "megatron_core", "lightning",
                                      "pytorch_lightning", "transformers", "transformer_engine", "peft", "trl"});
    say("packages", packages.empty() ? "none of torch, accelerate, deepspeed, ... is installed for that python"
                                     : join(packages, ", "));
    std::vector<std::string> names = {"libnccl.so.2"};
    for (const std::string& folder : folders) {
        names.push_back(folder + "/nvidia/nccl/lib/libnccl.so.2");
    }
    std::vector<std::string> found;
    for (const std::string& name : names) {
        if (const auto library = os::nccl_library(name)) {
            found.push_back(library->version + " (" + library->path + ")");
        }
    }
    say("NCCL", found.empty() ? "none found" : join(found, ", "));
}

void say_variables(const std::vector<std::string>& environment) {
    std::vector<std::string> lines;
    for (const std::string& variable : environment) {
        const std::size_t equals = variable.find('=');
        const std::string_view name = std::string_view(variable).substr(0, equals);
        const bool wanted = std::find(kNames.begin(), kNames.end(), name) != kNames.end() ||
                            std::any_of(kPrefixes.begin(), kPrefixes.end(),
                                        [name](std::string_view prefix) { return name.starts_with(prefix); });
        if (wanted && equals != std::string::npos) {
            lines.push_back(std::string(name) + "=" + without_secret(name, variable.substr(equals + 1)));
        }
    }
    std::sort(lines.begin(), lines.end());
    for (const std::string& line : lines) {
        say("variable", line);
    }
}

}  // namespace

int perform(const plan::DescribeMachine& wish, const plan::HostFacts& host) {
    ::signal(SIGALRM, give_up);
    ::alarm(kPatience);
    say("ddlaunch", wish.version + ", " + build() + ", called as " + host.invoked_as);
    say_modules();
    say_machine(host);
    say_variables(host.environment);
    say_gpus(host);
    say_libraries(python_of(wish.python, host));
    ::alarm(0);
    return std::ferror(stdout) == 0 ? 0 : 1;
}

}  // namespace ddl::commands
