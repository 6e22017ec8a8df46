#include "plan/launchers/accelerate_environment.hpp"

#include <algorithm>
#include <array>
#include <utility>

#include "base/text.hpp"
#include "plan/config/env_file.hpp"
#include "plan/flags/grammar.hpp"

namespace ddl::plan {

namespace {

constexpr std::string_view kOurs = "accelerate";  // where a default comes from

class Teller {
public:
    Teller(const AccelerateChoices& choices, const AccelerateWay& way) : choices_(choices), way_(way) {
    }

    std::vector<Variable> tell() {
        for (const AccelerateSetting& setting : accelerate_settings()) {
            if (!setting.variable.empty() && is_told(setting)) {
                tell(setting);
            }
        }
        tell_way();
        tell_devices();
        return std::move(variables_);
    }

private:
    void add(std::string_view name, std::string value, std::string_view source) {
        variables_.push_back({std::string(name), std::move(value), std::string(source)});
    }

    [[nodiscard]] bool is_told(const AccelerateSetting& setting) const {
        if (setting.part == AcceleratePart::kParallelism && !is_sized(setting.name)) {
            return false;
        }
        const bool off = setting.part == AcceleratePart::kTop && setting.kind == AccelerateKind::kSwitch &&
                         !choices_.is_on(setting.name);
        return !off && is_in_use(setting.part, choices_, way_);
    }

    // How a dimension is split matters only where it is.
    [[nodiscard]] bool is_sized(std::string_view name) const {
        constexpr std::string_view kPrefix = "parallelism_config_";
        const std::string_view rest = name.substr(kPrefix.size());
        if (!rest.starts_with("cp_comm") && !rest.starts_with("sp_seq") && !rest.starts_with("sp_attn")) {
            return true;
        }
        const std::string size = std::string(kPrefix) + std::string(rest.substr(0, 2)) + "_size";
        return parse_integer(choices_.text(size)).value_or(1) > 1;
    }

    void tell(const AccelerateSetting& setting) {
        const AccelerateChoices::Value* chosen = choices_.find(setting.name);
        if (chosen == nullptr && setting.fallback.empty()) {
            return;
        }
        const std::string text = with_letters(chosen ? chosen->text : std::string(setting.fallback), setting.letters);
        const std::string source = chosen ? chosen->origin : std::string(kOurs);
        if (setting.kind == AccelerateKind::kThreeBits) {
            const std::vector<std::string_view> bits = split(text, ',');
            constexpr std::array kNames = {"ACCELERATE_FP8_OVERRIDE_FPROP", "ACCELERATE_FP8_OVERRIDE_DGRAD",
                                           "ACCELERATE_FP8_OVERRIDE_WGRAD"};
            for (std::size_t i = 0; i < kNames.size(); ++i) {
                add(kNames[i], std::string(bits[i]), source);
            }
            return;
        }
        add(setting.variable, text, source);
    }

    void tell_way() {
        for (const auto& [on, name] :
             {std::pair(way_.fsdp, "ACCELERATE_USE_FSDP"), std::pair(way_.megatron, "ACCELERATE_USE_MEGATRON_LM"),
              std::pair(way_.deepspeed, "ACCELERATE_USE_DEEPSPEED"),
              std::pair(way_.parallelism, "ACCELERATE_USE_PARALLELISM_CONFIG")}) {
            if (on) {
                add(name, "true", kOurs);
            }
        }
        if (choices_.is_on("enable_cpu_affinity")) {
            add("ACCELERATE_CPU_AFFINITY", "1", choices_.find("enable_cpu_affinity")->origin);
        }
        if (way_.deepspeed) {
            add("ACCELERATE_CONFIG_DS_FIELDS", with_letters(join(choices_.deepspeed_keys, ","), AccelerateCase::kLower),
                kOurs);
        }
        if (way_.simple) {
            add("ACCELERATE_USE_CPU", way_.cpu ? "True" : "False", kOurs);
        }
        if (way_.simple && way_.cpu) {
            add("KMP_AFFINITY", "granularity=fine,compact,1,0", kOurs);
            add("KMP_BLOCKTIME", "1", kOurs);
        }
    }

    void tell_devices() {
        const AccelerateChoices::Value* ids = choices_.find("gpu_ids");
        if (ids != nullptr && ids->text != "all") {
            add(visible_devices_variable(choices_.text("distributed_type")), ids->text, ids->origin);
        }
    }

    const AccelerateChoices& choices_;
    const AccelerateWay& way_;
    std::vector<Variable> variables_;
};

}  // namespace

bool AccelerateChoices::is_on(std::string_view name) const {
    return parse_boolean(text(name)).value_or(false);
}

std::string AccelerateChoices::origin(std::string_view name) const {
    const Value* value = find(name);
    return value == nullptr ? "--" + std::string(name) : value->origin;
}

unexpected<Error> AccelerateChoices::refuse(std::string_view name, const std::string& why) const {
    const bool in_file = !origin(name).starts_with("--");
    return fail(origin(name) + ": " + (in_file ? std::string(name) + ": " : "") + why);
}

bool is_in_use(AcceleratePart part, const AccelerateChoices& choices, const AccelerateWay& way) {
    switch (part) {
        case AcceleratePart::kFsdp:
            return way.fsdp;
        case AcceleratePart::kDeepspeed:
            return way.deepspeed;
        case AcceleratePart::kMegatron:
            return way.megatron;
        case AcceleratePart::kParallelism:
            return way.parallelism;
        case AcceleratePart::kFp8:
            return choices.text("mixed_precision") == "fp8";
        case AcceleratePart::kDynamo:
            return !way.deepspeed;
        case AcceleratePart::kMpirun:
        case AcceleratePart::kIpex:
            return way.simple;
        case AcceleratePart::kTop:
            break;
    }
    return true;
}

std::vector<Variable> accelerate_environment(const AccelerateChoices& choices, const AccelerateWay& way) {
    return Teller(choices, way).tell();
}

std::vector<std::string> names_for_all_hosts(const std::vector<std::string>& environment) {
    constexpr std::array<std::string_view, 16> kOwn = {"_",        "CUDA_VISIBLE_DEVICES",
                                                       "DISPLAY",  "HOME",
                                                       "HOSTNAME", "LOGNAME",
                                                       "MAIL",     "OLDPWD",
                                                       "PWD",      "SHELL",
                                                       "SHLVL",    "TERM",
                                                       "TMPDIR",   "TTY",
                                                       "USER",     "XDG_RUNTIME_DIR"};
    constexpr std::array<std::string_view, 9> kOwnPrefixes = {"DBUS_", "DDL",  "OMPI_",         "PET_",       "PMI",
                                                              "SLURM", "SSH_", "TORCHELASTIC_", "XDG_SESSION"};
    std::vector<std::string> names;
    for (const std::string& variable : environment) {
        const std::string name = variable.substr(0, variable.find('='));
        const bool own = std::find(kOwn.begin(), kOwn.end(), name) != kOwn.end() ||
                         std::any_of(kOwnPrefixes.begin(), kOwnPrefixes.end(),
                                     [&name](std::string_view prefix) { return name.starts_with(prefix); });
        if (!own && is_variable_name(name)) {
            names.push_back(name);
        }
    }
    return names;
}

std::string_view visible_devices_variable(std::string_view distributed_type) {
    constexpr std::array<std::pair<std::string_view, std::string_view>, 7> kNames = {{
        {"MULTI_XPU", "ZE_AFFINITY_MASK"},
        {"MULTI_MLU", "MLU_VISIBLE_DEVICES"},
        {"MULTI_SDAA", "SDAA_VISIBLE_DEVICES"},
        {"MULTI_MUSA", "MUSA_VISIBLE_DEVICES"},
        {"MULTI_NPU", "ASCEND_RT_VISIBLE_DEVICES"},
        {"MULTI_HPU", "HABANA_VISIBLE_MODULES"},
        {"MULTI_NEURON", "NEURON_RT_VISIBLE_CORES"},
    }};
    const auto* found =
        std::find_if(kNames.begin(), kNames.end(), [&](const auto& pair) { return pair.first == distributed_type; });
    return found == kNames.end() ? "CUDA_VISIBLE_DEVICES" : found->second;
}

}  // namespace ddl::plan
