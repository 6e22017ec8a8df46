// What accelerate's launcher tells its workers by variables, out of what was typed and what the file says.
//
// Pure. Used by plan/launchers/accelerate_line, which gathers the choices and adds what depends on the
// machines.
#pragma once

#include <map>
#include <string>
#include <string_view>
#include <vector>

#include "base/result.hpp"
#include "plan/launch_plan.hpp"
#include "plan/launchers/accelerate_settings.hpp"

namespace ddl::plan {

// Which of accelerate's launchers would do the work, and with what.
struct AccelerateWay {
    bool simple = false;  // no torchrun: one process, or one for each CPU share
    bool cpu = false;
    bool deepspeed = false;  // then neither fsdp nor megatron
    bool fsdp = false;
    bool megatron = false;
    bool parallelism = false;
};

struct AccelerateChoices {
    struct Value {
        std::string text;
        std::string origin;  // "--fsdp_version", "config.yaml:3"
    };

    std::map<std::string, Value, std::less<>> values;  // by AccelerateSetting::name
    std::vector<std::string> deepspeed_keys;           // that the file has

    [[nodiscard]] const Value* find(std::string_view name) const {
        const auto found = values.find(name);
        return found == values.end() ? nullptr : &found->second;
    }
    [[nodiscard]] std::string text(std::string_view name) const {
        const Value* value = find(name);
        return value == nullptr ? std::string() : value->text;
    }
    [[nodiscard]] bool is_on(std::string_view name) const;  // a switch, or a text that means true
    [[nodiscard]] std::string origin(std::string_view name) const;
    [[nodiscard]] unexpected<Error> refuse(std::string_view name, const std::string& why) const;
};

// Whether that section counts for this launch.
[[nodiscard]] bool is_in_use(AcceleratePart part, const AccelerateChoices& choices, const AccelerateWay& way);

[[nodiscard]] std::vector<Variable> accelerate_environment(const AccelerateChoices& choices, const AccelerateWay& way);

// accelerate hands its whole environment to the machines that it reaches; here without what each has itself, and
// without what speaks of another job. `environment` is NAME=VALUE texts.
[[nodiscard]] std::vector<std::string> names_for_all_hosts(const std::vector<std::string>& environment);

// CUDA_VISIBLE_DEVICES, or what the devices of this distributed_type have instead.
[[nodiscard]] std::string_view visible_devices_variable(std::string_view distributed_type);

}  // namespace ddl::plan
