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

std::vector<VisibleDevice> all_devices(const GpuInventory& inventory) {
    std::vector<VisibleDevice> devices;
    std::vector<VisibleDevice> instances;
    for (std::size_t i = 0; i < inventory.gpus.size(); ++i) {
        const Gpu& gpu = inventory.gpus[i];
        if (!gpu.mig) {
            devices.push_back(whole_gpu(inventory, i));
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

// By the very name, or by another name of the same device.
std::optional<VisibleDevice> visible_as(std::string_view uuid, const std::vector<VisibleDevice>& visible,
                                        const GpuInventory& inventory) {
    const std::vector<VisibleDevice> meant = named(uuid, inventory);
    const auto found = std::find_if(visible.begin(), visible.end(), [&](const VisibleDevice& one) {
        const bool is_whole = one.gpu >= 0 && !one.mig;
        return one.text == uuid || (is_whole && meant.size() == 1 && meant.front().gpu == one.gpu && !meant[0].mig);
    });
    return found == visible.end() ? std::nullopt : std::optional(*found);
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
            return fail(quoted(entry) + " is neither the place of a visible device nor a UUID; try 0,2 or GPU-...");
        }
        const std::optional<VisibleDevice> found =
            index ? device_at(visible, *index) : visible_as(entry, visible, inventory);
        if (!found) {
            const std::string how =
                index ? ", counted from 0" : ", as CUDA_VISIBLE_DEVICES or nvidia-smi -L names them";
            return fail(quoted(entry) + " is not among the " + std::to_string(visible.size()) + " visible devices" +
                        (visible.empty() ? "" : how));
        }
        if (is_among(*found, chosen)) {
            return fail(quoted(entry) + " is named twice");
        }
        chosen.push_back(*found);
    }
    return chosen;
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
                    " if the others are yours, too");
    }
    std::vector<std::string> names;
    std::transform(chosen->begin(), chosen->end(), std::back_inserter(names),
                   [](const VisibleDevice& device) { return device.text; });
    return join(names, ",");
}

}  // namespace ddl::plan
