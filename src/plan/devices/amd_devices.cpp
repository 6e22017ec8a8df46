#include "plan/devices/amd_devices.hpp"

#include <algorithm>
#include <cctype>
#include <set>

#include "base/text.hpp"

namespace ddl::plan {
namespace {

constexpr std::string_view kGpu = "GPU-";
constexpr int kMostPlaces = 4'096;

// What an entry means among GPUs of which only some may be known: its place, -1 where it names none.
int place_named(std::string_view entry, const GpuInventory& inventory, const std::vector<int>& among) {
    if (!entry.starts_with(kGpu)) {
        const auto number = parse_integer(entry);
        const bool sound = number && *number >= 0 && *number < kMostPlaces && entry.front() != '+';
        return sound ? static_cast<int>(*number) : -1;
    }
    std::string uuid(entry);  // hexadecimal, in either case
    std::transform(uuid.begin() + kGpu.size(), uuid.end(), uuid.begin() + kGpu.size(),
                   [](unsigned char letter) { return static_cast<char>(std::tolower(letter)); });
    int found = -1;
    for (std::size_t place = 0; place < among.size(); ++place) {
        const auto gpu = static_cast<std::size_t>(among[place]);
        if (gpu < inventory.gpus.size() && inventory.gpus[gpu].uuid.starts_with(uuid)) {
            if (found >= 0) {
                return -1;  // shortened so far that it fits two
            }
            found = static_cast<int>(place);
        }
    }
    return found;
}

bool is_unknown_uuid(std::string_view entry, const GpuInventory& inventory) {
    return entry.starts_with(kGpu) &&
           std::all_of(inventory.gpus.begin(), inventory.gpus.end(), [](const Gpu& gpu) { return gpu.uuid.empty(); });
}

// The places that a list names, up to the first entry that names none, or one again. `among`: what there is; nullopt
// where nobody knows.
std::vector<VisibleDevice> chosen(std::string_view list, const GpuInventory& inventory,
                                  const std::optional<std::vector<int>>& among) {
    std::vector<VisibleDevice> devices;
    std::set<std::string> seen;
    for (const std::string_view part : split(list, ',')) {
        const std::string_view entry = trim(part);
        const bool by_unknown_name = is_unknown_uuid(entry, inventory);
        const int place = by_unknown_name ? -1 : place_named(entry, inventory, among.value_or(std::vector<int>()));
        const bool there = by_unknown_name || (place >= 0 && (!among || place < std::ssize(*among)));
        if (!there || !seen.insert(place < 0 ? std::string(entry) : std::to_string(place)).second) {
            break;
        }
        const int gpu = place >= 0 && among ? (*among)[static_cast<std::size_t>(place)] : -1;
        devices.push_back({std::string(entry), gpu, false});
    }
    return devices;
}

std::optional<std::vector<int>> all_places(const GpuInventory& inventory) {
    if (!inventory.known) {
        return std::nullopt;
    }
    std::vector<int> places;
    for (int place = 0; place < std::ssize(inventory.gpus); ++place) {
        places.push_back(place);
    }
    return places;
}

}  // namespace

bool reads_as_amd(const DeviceVariables& variables, const GpuInventory& inventory) {
    if (!inventory.gpus.empty()) {
        return inventory.make == GpuMake::kAmd;
    }
    return variables.hip || (variables.rocr && !variables.cuda);
}

std::vector<VisibleDevice> visible_devices(const DeviceVariables& variables, const GpuInventory& inventory) {
    if (!reads_as_amd(variables, inventory)) {
        return visible_devices(variables.cuda, inventory);
    }
    GpuInventory there = inventory;
    there.known = !inventory.gpus.empty();
    std::optional<std::vector<int>> places = all_places(there);
    if (variables.rocr) {
        std::vector<int> left;
        for (const VisibleDevice& device : chosen(*variables.rocr, there, places)) {
            left.push_back(device.gpu);
        }
        places = left;
    }
    const std::optional<std::string>& list = variables.hip ? variables.hip : variables.cuda;
    if (list) {
        return chosen(*list, there, places);
    }
    std::vector<VisibleDevice> devices;
    for (const int gpu : places.value_or(std::vector<int>())) {
        devices.push_back({std::to_string(devices.size()), gpu, false});
    }
    return devices;
}

std::string why_none_is_left(const DeviceVariables& variables, const GpuInventory& inventory) {
    const bool two_lists = reads_as_amd(variables, inventory) && !variables.rocr.value_or("").empty() &&
                           !variables.hip.value_or(variables.cuda.value_or("")).empty();
    return two_lists && visible_devices(variables, inventory).empty()
               ? who_narrows(variables, inventory) +
                     ": the second variable indexes the GPUs that the first selects (from 0), and matches none of them"
               : "";
}

std::string who_narrows(const DeviceVariables& variables, const GpuInventory& inventory) {
    std::vector<std::string> names;
    const bool amd = reads_as_amd(variables, inventory);
    if (amd && variables.rocr) {
        names.push_back("ROCR_VISIBLE_DEVICES=" + *variables.rocr);
    }
    if (amd && variables.hip) {
        names.push_back("HIP_VISIBLE_DEVICES=" + *variables.hip);
    } else if (variables.cuda) {
        names.push_back("CUDA_VISIBLE_DEVICES=" + *variables.cuda);
    }
    return printable(join(names, ", "));
}

}  // namespace ddl::plan
