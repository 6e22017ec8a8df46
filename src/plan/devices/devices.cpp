#include "plan/devices/devices.hpp"

#include <algorithm>
#include <iterator>

#include "base/text.hpp"
#include "plan/quoted.hpp"

namespace ddl::plan {
namespace {

constexpr std::string_view kGpu = "GPU-";
constexpr std::string_view kMig = "MIG-";

std::optional<int> index_in(std::string_view text) {
    constexpr std::size_t kMostDigits = 6;
    const bool digits = !text.empty() && text.find_first_not_of("0123456789") == std::string_view::npos;
    return digits && text.size() <= kMostDigits ? std::optional(static_cast<int>(*parse_integer(text))) : std::nullopt;
}

bool is_uuid(std::string_view text) {
    return text.starts_with(kGpu) || text.starts_with(kMig);
}

VisibleDevice whole_gpu(const GpuInventory& inventory, std::size_t index) {
    return {std::to_string(index), static_cast<int>(index), inventory.gpus[index].mig};
}

VisibleDevice with_uuid(VisibleDevice device, const GpuInventory& inventory) {
    if (device.gpu >= 0 && !is_uuid(device.text)) {
        const std::string& uuid = inventory.gpus[static_cast<std::size_t>(device.gpu)].uuid;
        device.text = uuid.empty() ? device.text : uuid;
    }
    return device;
}

// All that a UUID, maybe shortened, can mean. Older instances are called MIG-GPU-<uuid of the GPU>/<numbers>.
std::vector<VisibleDevice> named(std::string_view uuid, const GpuInventory& inventory) {
    std::vector<VisibleDevice> fitting;
    for (std::size_t i = 0; i < inventory.gpus.size(); ++i) {
        const Gpu& gpu = inventory.gpus[i];
        const int place = static_cast<int>(i);
        if (gpu.uuid.starts_with(uuid)) {
            fitting.push_back({std::string(uuid), place, gpu.mig});
        }
        for (const std::string& instance : gpu.instances) {
            if (instance.starts_with(uuid)) {
                fitting.push_back({std::string(uuid), place, true});
            }
        }
        const std::string old_form = std::string(kMig) + gpu.uuid + "/";
        if (!gpu.uuid.empty() && uuid.starts_with(old_form)) {
            fitting.push_back({std::string(uuid), place, true});
        }
    }
    return fitting;
}

bool knows_uuids(const GpuInventory& inventory) {
    return std::any_of(inventory.gpus.begin(), inventory.gpus.end(), [](const Gpu& gpu) { return !gpu.uuid.empty(); });
}

std::optional<VisibleDevice> device_named(std::string_view entry, const GpuInventory& inventory) {
    const std::optional<int> index = index_in(entry);
    if (!index && !is_uuid(entry)) {
        return std::nullopt;
    }
    if (!inventory.known || (!index && !knows_uuids(inventory))) {
        return VisibleDevice{std::string(entry), -1, entry.starts_with(kMig)};
    }
    if (index) {
        const auto place = static_cast<std::size_t>(*index);
        return place < inventory.gpus.size() ? std::optional(whole_gpu(inventory, place)) : std::nullopt;
    }
    const std::vector<VisibleDevice> fitting = named(entry, inventory);
    return fitting.size() == 1 ? std::optional(fitting.front()) : std::nullopt;
}

bool is_among(const VisibleDevice& device, const std::vector<VisibleDevice>& devices) {
    return std::any_of(devices.begin(), devices.end(),
                       [&device](const VisibleDevice& one) { return one.text == device.text; });
}

// Beside a GPU in MIG mode, CUDA's indices are not NVML's.
std::vector<VisibleDevice> all_devices(const GpuInventory& inventory) {
    const bool by_uuid =
        std::any_of(inventory.gpus.begin(), inventory.gpus.end(), [](const Gpu& gpu) { return gpu.mig; });
    std::vector<VisibleDevice> devices;
    std::vector<VisibleDevice> instances;
    for (std::size_t i = 0; i < inventory.gpus.size(); ++i) {
        const Gpu& gpu = inventory.gpus[i];
        if (!gpu.mig) {
            devices.push_back(by_uuid ? with_uuid(whole_gpu(inventory, i), inventory) : whole_gpu(inventory, i));
        }
        std::transform(gpu.instances.begin(), gpu.instances.end(), std::back_inserter(instances),
                       [i](const std::string& uuid) {
                           return VisibleDevice{uuid, static_cast<int>(i), true};
                       });
    }
    devices.insert(devices.end(), instances.begin(), instances.end());
    return devices;
}

std::optional<VisibleDevice> device_at(const std::vector<VisibleDevice>& visible, int place) {
    return place < std::ssize(visible) ? std::optional(visible[static_cast<std::size_t>(place)]) : std::nullopt;
}

// Two names of one whole GPU, or of one instance: a shortened UUID is the start of the full one.
bool is_same(const VisibleDevice& a, const VisibleDevice& b) {
    if (a.gpu < 0 || b.gpu < 0) {
        return a.text == b.text;
    }
    if (a.text.starts_with(kMig) && b.text.starts_with(kMig)) {
        const bool old_form = a.text.find('/') != std::string::npos;
        return old_form ? a.text == b.text : a.text.starts_with(b.text) || b.text.starts_with(a.text);
    }
    return a.gpu == b.gpu;  // a GPU in MIG mode includes its instances
}

// It keeps the name that was asked for: as an index, CUDA might take it for another GPU. ROCm counts as we do.
std::optional<VisibleDevice> visible_as(std::string_view uuid, const std::vector<VisibleDevice>& visible,
                                        const GpuInventory& inventory) {
    const std::vector<VisibleDevice> meant = named(uuid, inventory);
    for (const VisibleDevice& one : visible) {
        if (one.text == uuid) {
            return one;
        }
        const bool is_more = one.text.starts_with(kMig) && uuid.starts_with(kGpu);
        if (meant.size() == 1 && !is_more && is_same(one, meant.front())) {
            return inventory.make == GpuMake::kAmd ? one : meant.front();
        }
    }
    return std::nullopt;
}

std::string why_not_visible(std::string_view entry, std::size_t visible, const GpuInventory& inventory) {
    const std::vector<VisibleDevice> meant = named(entry, inventory);
    if (meant.size() > 1) {
        return " matches " + std::to_string(meant.size()) + " devices; give more of the UUID";
    }
    if (meant.size() == 1 && meant.front().mig && entry.starts_with(kGpu)) {
        return " is in MIG mode; name its instances as nvidia-smi -L does";
    }
    const char* const how =
        is_uuid(entry) ? ", as CUDA_VISIBLE_DEVICES or nvidia-smi -L names them" : ", counted from 0";
    return " is not among the " + std::to_string(visible) + " visible devices" + (visible == 0 ? "" : how);
}

}  // namespace

std::vector<VisibleDevice> visible_devices(const std::optional<std::string>& variable, const GpuInventory& inventory) {
    if (!variable) {
        return all_devices(inventory);
    }
    std::vector<VisibleDevice> devices;
    for (const std::string_view part : split(*variable, ',')) {
        const std::optional<VisibleDevice> device = device_named(trim(part), inventory);
        if (!device) {
            break;
        }
        if (is_among(*device, devices)) {
            return {};
        }
        devices.push_back(*device);
    }
    return devices;
}

int device_count(const std::vector<VisibleDevice>& devices, bool one_each) {
    if (one_each) {
        return static_cast<int>(devices.size());
    }
    const auto whole = std::count_if(devices.begin(), devices.end(), [](const VisibleDevice& one) { return !one.mig; });
    return devices.empty() ? 0 : std::max(1, static_cast<int>(whole));
}

Result<std::vector<VisibleDevice>> choose_devices(std::string_view text, const std::vector<VisibleDevice>& visible,
                                                  const GpuInventory& inventory) {
    std::vector<VisibleDevice> chosen;
    for (const std::string_view part : split(text, ',')) {
        const std::string_view entry = trim(part);
        const std::optional<int> index = index_in(entry);
        if (!index && !is_uuid(entry)) {
            return fail(quoted(entry) + " is neither the index of a visible device nor a UUID; try 0,2 or GPU-...");
        }
        const std::optional<VisibleDevice> found =
            index ? device_at(visible, *index) : visible_as(entry, visible, inventory);
        if (!found) {
            return fail(quoted(entry) + why_not_visible(entry, visible.size(), inventory));
        }
        if (std::any_of(chosen.begin(), chosen.end(), [&found](const auto& one) { return is_same(one, *found); })) {
            return fail(quoted(entry) + " is named twice");
        }
        chosen.push_back(*found);
    }
    // PyTorch reads a list of both kinds only up to the first entry of the second kind.
    if (inventory.make == GpuMake::kNvidia &&
        std::any_of(chosen.begin(), chosen.end(), [](const VisibleDevice& one) { return is_uuid(one.text); })) {
        for (VisibleDevice& device : chosen) {
            device = with_uuid(device, inventory);
        }
    }
    return chosen;
}

bool index_is_ambiguous(const VisibleDevice& device, const GpuInventory& inventory, std::string_view order) {
    const auto differ = [](const Gpu& a, const Gpu& b) {
        return a.name != b.name;
    };
    return inventory.make == GpuMake::kNvidia && order != "PCI_BUS_ID" && !is_uuid(device.text) &&
           std::adjacent_find(inventory.gpus.begin(), inventory.gpus.end(), differ) != inventory.gpus.end();
}

Result<std::string> devices_of_slots(std::string_view slots, const std::optional<std::string>& variable) {
    if (!variable) {
        return std::string(slots);
    }
    const std::vector<VisibleDevice> visible = visible_devices(variable, {});
    if (visible.empty()) {
        return *variable;
    }
    const Result<std::vector<VisibleDevice>> chosen = choose_devices(slots, visible, {});
    if (!chosen) {
        return fail(chosen.error().message + "; unset CUDA_VISIBLE_DEVICES=" + *variable +
                    " if you may use the other GPUs too");
    }
    std::vector<std::string> names;
    std::transform(chosen->begin(), chosen->end(), std::back_inserter(names),
                   [](const VisibleDevice& device) { return device.text; });
    return join(names, ",");
}

}  // namespace ddl::plan
