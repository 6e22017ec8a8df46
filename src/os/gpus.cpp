#include "os/gpus.hpp"

#include <fcntl.h>
#include <poll.h>
#include <sys/prctl.h>
#include <sys/socket.h>
#include <sys/wait.h>
#include <unistd.h>

#include <algorithm>
#include <array>
#include <csignal>
#include <cstdio>
#include <filesystem>
#include <utility>
#include <vector>

#include "base/text.hpp"
#include "os/amd_gpus.hpp"
#include "os/fd_pair.hpp"
#include "os/kernel.hpp"
#include "os/nvml.hpp"
#include "os/procfs.hpp"

namespace ddl::os {
namespace {

bool is_gpu_file(std::string_view name) {
    constexpr std::string_view kStem = "nvidia";
    return name.size() > kStem.size() && name.substr(0, kStem.size()) == kStem &&
           name.find_first_not_of("0123456789", kStem.size()) == std::string_view::npos;
}

std::vector<std::string> names_in(const std::string& folder) {
    std::vector<std::string> names;
    std::error_code ignored;
    for (const auto& entry : std::filesystem::directory_iterator(folder, ignored)) {
        names.push_back(entry.path().filename().string());
    }
    std::sort(names.begin(), names.end());
    return names;
}

// Those that this container may open: /proc shows all of the machine's.
std::vector<Gpu> gpus_in_proc(const std::string& root) {
    const std::string folder = root + "/proc/driver/nvidia/gpus";
    std::vector<Gpu> gpus;
    for (const std::string& address : names_in(folder)) {
        const auto text = read_whole(folder + "/" + address + "/information");
        DriverEntry entry = parse_driver_entry(address, text.value_or(""));
        const std::string file = root + "/dev/nvidia" + std::to_string(entry.minor);
        if (entry.minor >= 0 && ::access(file.c_str(), F_OK) == 0) {
            gpus.push_back(std::move(entry.gpu));
        }
    }
    return gpus;
}

bool has_vendor(const std::string& device, std::string_view number) {
    return trim(read_whole(device + "/vendor").value_or("")) == number;
}

// Not the one inside the processor, which sits on the first bus and trains nothing.
bool is_intel_card(const std::string& device) {
    std::error_code ignored;
    const std::string address = std::filesystem::canonical(device, ignored).filename().string();
    return has_vendor(device, "0x8086") && !address.starts_with("0000:00:");
}

GpuInventory nvidia_gpus() {
    std::optional<GpuInventory> inventory = gpus_by_nvml();
    return inventory ? *std::move(inventory) : gpus_of_driver("");
}

// A line for whether it is known and the lost GPUs, and one for each GPU.
std::string inventory_text(const GpuInventory& inventory) {
    std::string text = inventory.known ? "1" : "0";
    for (const int index : inventory.lost) {
        text += "\t" + std::to_string(index);
    }
    for (const Gpu& gpu : inventory.gpus) {
        text += "\n" + join({gpu.uuid, gpu.pci, gpu.name, gpu.mig ? "1" : "0", join(gpu.instances, " ")}, "\t");
    }
    return text;
}

GpuInventory parse_inventory(std::string_view text) {
    const std::vector<std::string_view> lines = split(text, '\n');
    GpuInventory inventory{text.starts_with('1')};
    const std::vector<std::string_view> head = split(lines.front(), '\t');
    for (std::size_t i = 1; i < head.size(); ++i) {
        inventory.lost.push_back(static_cast<int>(parse_integer(head[i]).value_or(0)));
    }
    for (std::size_t i = 1; i < lines.size(); ++i) {
        std::vector<std::string_view> part = split(lines[i], '\t');
        part.resize(5);
        const std::vector<std::string_view> instances = split(part[4], ' ');
        inventory.gpus.push_back({std::string(part[0]),
                                  std::string(part[1]),
                                  std::string(part[2]),
                                  part[3] == "1",
                                  {instances.begin(), part[4].empty() ? instances.begin() : instances.end()}});
    }
    return inventory;
}

// A thread would not do: one that sits in the driver keeps its process from exiting.
std::optional<GpuInventory> nvidia_gpus_by_child(const std::function<void(const std::string&)>& say) {
    constexpr int kUnsaidWaitMs = 3000;
    constexpr int kFurtherWaitMs = 27'000;
    Result<SocketPair> sockets = make_socket_pair(SOCK_SEQPACKET);
    const pid_t child = sockets ? ::fork() : -1;
    if (child < 0) {
        return nvidia_gpus();
    }
    if (child == 0) {
        ::prctl(PR_SET_PDEATHSIG, SIGKILL);
        // Whoever reads our output must see its end, even if this process never ends.
        constexpr int kSocket = STDERR_FILENO + 1;
        ::dup2(sockets->theirs.get(), kSocket);
        close_from(kSocket + 1);
        const int nowhere = ::open("/dev/null", O_RDWR | O_CLOEXEC);
        for (int standard = 0; standard < kSocket; ++standard) {
            ::dup2(nowhere, standard);
        }
        const std::string text = inventory_text(nvidia_gpus());
        ::_exit(::send(kSocket, text.data(), text.size(), MSG_NOSIGNAL) > 0 ? 0 : 1);
    }
    sockets->theirs.reset();
    pollfd answer{sockets->ours.get(), POLLIN, 0};
    if (::poll(&answer, 1, kUnsaidWaitMs) <= 0) {
        say("waiting up to 30 s for the GPU driver to list its GPUs");
        ::poll(&answer, 1, kFurtherWaitMs);
    }
    std::string text(std::size_t{1} << 16, '\0');
    const ssize_t count = ::recv(answer.fd, text.data(), text.size(), MSG_DONTWAIT);
    if (count <= 0) {
        ::kill(child, SIGKILL);
        return std::nullopt;
    }
    ::waitpid(child, nullptr, 0);  // it has let the driver go
    return parse_inventory({text.data(), static_cast<std::size_t>(count)});
}

GpuInventory or_other_makes(GpuInventory inventory) {
    if (!inventory.gpus.empty()) {
        return inventory;
    }
    GpuInventory amd = gpus_of_kfd("");
    if (!amd.gpus.empty()) {
        return amd;
    }
    inventory.uncounted = uncounted_devices();
    return inventory;
}

}  // namespace

GpuInventory gpu_inventory() {
    return or_other_makes(nvidia_gpus());
}

GpuInventory gpu_inventory_with_limit(const std::function<void(const std::string&)>& say) {
    if (!has_nvml() && ::access("/dev/nvidiactl", F_OK) != 0) {
        return or_other_makes({});
    }
    if (std::optional<GpuInventory> inventory = nvidia_gpus_by_child(say)) {
        return or_other_makes(*std::move(inventory));
    }
    say("the GPU driver does not answer, so GPUs are counted by their files in /dev; look at nvidia-smi and dmesg");
    GpuInventory inventory = gpus_at_a_glance();
    inventory.uncounted = inventory.gpus.empty() ? "GPUs behind a driver that does not answer" : "";
    return inventory;
}

GpuInventory gpus_at_a_glance(const std::string& root) {
    constexpr int kMost = 64;
    if (::access((root + "/dev/nvidiactl").c_str(), F_OK) != 0) {
        return gpus_of_kfd(root);
    }
    GpuInventory inventory{true};
    for (int number = 0; number < kMost; ++number) {
        if (::access((root + "/dev/nvidia" + std::to_string(number)).c_str(), F_OK) == 0) {
            inventory.gpus.emplace_back();
        }
    }
    return inventory;
}

std::string uncounted_devices(const std::string& root) {
    constexpr std::array<std::pair<const char*, const char*>, 5> kFiles = {{{"/dev/davinci0", "Ascend NPUs"},
                                                                            {"/dev/cambricon_dev0", "Cambricon MLUs"},
                                                                            {"/dev/mtgpu.0", "Moore Threads GPUs"},
                                                                            {"/dev/neuron0", "Neuron devices"},
                                                                            {"/dev/hl0", "Gaudi accelerators"}}};
    for (const auto& [file, name] : kFiles) {
        if (::access((root + file).c_str(), F_OK) == 0) {
            return name;
        }
    }
    if (has_vendor(root + "/sys/class/accel/accel0/device", "0x1da3")) {  // others there are parts of processors
        return "Gaudi accelerators";
    }
    const std::string folder = root + "/sys/class/drm";
    for (const std::string& name : names_in(folder)) {
        if (name.starts_with("renderD") && is_intel_card(folder + "/" + name + "/device")) {
            return "Intel GPUs";
        }
    }
    return "";
}

GpuInventory gpus_of_driver(const std::string& root) {
    if (::access((root + "/dev/nvidiactl").c_str(), F_OK) != 0) {  // reading all of /dev takes its time
        return {};
    }
    GpuInventory inventory{true, gpus_in_proc(root)};
    const std::vector<std::string> files = names_in(root + "/dev");
    const auto count = std::count_if(files.begin(), files.end(), is_gpu_file);
    if (std::ssize(inventory.gpus) != count) {  // a sandbox that hides a part: then the files alone are the truth
        inventory.gpus.assign(static_cast<std::size_t>(count), Gpu{});
    }
    return inventory;
}

std::string pci_address(unsigned domain, unsigned bus, unsigned device) {
    std::array<char, 32> text{};
    std::snprintf(text.data(), text.size(), "%04x:%02x:%02x.0", domain, bus, device);
    return text.data();
}

DriverEntry parse_driver_entry(std::string_view address, std::string_view text) {
    DriverEntry entry;
    entry.gpu.pci = address;
    for (const std::string_view line : split(text, '\n')) {
        const std::size_t colon = line.find(':');
        const std::string_view key = trim(line.substr(0, colon));
        const std::string_view value = colon == std::string_view::npos ? "" : trim(line.substr(colon + 1));
        if (key == "GPU UUID" && value.find('?') == std::string_view::npos) {  // "GPU-????": not read yet
            entry.gpu.uuid = value;
        } else if (key == "Model") {
            entry.gpu.name = value;
        } else if (key == "Device Minor") {
            const auto minor = parse_integer(value);
            entry.minor = minor && *minor >= 0 && *minor < 65'536 ? static_cast<int>(*minor) : -1;
        }
    }
    return entry;
}

}  // namespace ddl::os
