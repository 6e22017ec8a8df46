// Which hosts and slots a deepspeed command line asks for: hostfile, filters, --num_nodes and --num_gpus, and the
// variable that names visible devices.
//
// Called by deepspeed_line alone; starts nothing and looks for no device.
#pragma once

#include <optional>
#include <string_view>
#include <vector>

#include "base/result.hpp"
#include "plan/hosts/hostfile.hpp"
#include "plan/launchers/foreign_line.hpp"

namespace ddl::plan {

constexpr std::string_view kVisibleDevices = "CUDA_VISIBLE_DEVICES";
constexpr std::string_view kDefaultHostfile = "/job/hostfile";

struct DeepspeedNumbers {
    std::optional<int> nodes;  // --num_nodes
    std::optional<int> gpus;   // --num_gpus
};

struct DeepspeedHosts {
    std::vector<HostSlots> hosts;  // empty: this machine, with all its devices; else no host without a slot
    bool from_hostfile = false;
    bool by_variable = false;  // slots are what CUDA_VISIBLE_DEVICES calls its devices, else places among them
    std::vector<std::string> notes;
};

[[nodiscard]] Result<DeepspeedHosts> choose_hosts(const ForeignWords& words, const DeepspeedNumbers& numbers,
                                                  const ForeignFacts& facts);

}  // namespace ddl::plan
