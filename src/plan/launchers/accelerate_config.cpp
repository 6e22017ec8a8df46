#include "plan/launchers/accelerate_config.hpp"
#include "plan/config/home_and_variables.hpp"

#include <algorithm>
#include <array>
#include <utility>

#include "base/text.hpp"
#include "plan/config/config_tree.hpp"
#include "plan/host_facts.hpp"
#include "plan/quoted.hpp"
#include "plan/typed_text.hpp"

namespace ddl::plan {

namespace {

using Kind = ConfigNode::Kind;

// Names that `accelerate config` writes, but `accelerate launch` does not know.
constexpr std::array<std::pair<std::string_view, std::string_view>, 3> kMisnamed = {{
    {"fp8_amax_history_length", "fp8_amax_history_len"},
    {"fp8_amax_compute_algorithm", "fp8_amax_compute_algo"},
    {"fp8_optimization_level", "fp8_opt_level"},
}};

bool is_key_of(const AccelerateSetting* setting, AcceleratePart part) {
    return setting != nullptr && setting->use != AccelerateUse::kFlag && setting->part == part;
}

const AccelerateSetting* find_key(const AcceleratePartInfo& part, const std::string& key) {
    std::string name = key;
    if (!is_key_of(accelerate_setting(name), part.part) && !name.starts_with(part.prefix)) {
        name.insert(0, part.prefix);
    }
    const auto* misnamed =
        std::find_if(kMisnamed.begin(), kMisnamed.end(), [&name](const auto& pair) { return pair.first == name; });
    const AccelerateSetting* setting = accelerate_setting(misnamed == kMisnamed.end() ? name : misnamed->second);
    return is_key_of(setting, part.part) ? setting : nullptr;
}

const AcceleratePartInfo* find_section(const std::string& key) {
    const auto parts = accelerate_parts();
    const auto found = std::find_if(parts.begin(), parts.end(), [&key](const AcceleratePartInfo& part) {
        return !part.section.empty() && part.section == key;
    });
    return found == parts.end() ? nullptr : &*found;
}

std::string hint(const AcceleratePartInfo& part, const std::string& key) {
    std::vector<std::string> names;
    for (const AccelerateSetting& setting : accelerate_settings()) {
        if (is_key_of(&setting, part.part)) {
            names.emplace_back(setting.name);
        }
    }
    if (part.section.empty()) {
        const auto parts = accelerate_parts();
        std::transform(parts.begin() + 1, parts.end(), std::back_inserter(names),
                       [](const AcceleratePartInfo& one) { return std::string(one.section); });
    }
    const std::optional<std::string> nearest = nearest_name(key, names);
    return unexpected_character(key) + (nearest ? "; did you mean " + *nearest + "?" : "");
}

bool is_written(const ConfigNode& entry, std::string_view key, std::string_view value) {
    return entry.key == key && with_letters(entry.written, AccelerateCase::kUpper) == value;
}

class Reader {
public:
    explicit Reader(const std::string& file) {
        config_.file = file;
    }

    Result<AccelerateConfig> read(const ConfigNode& root) {
        if (root.kind != Kind::kMap) {
            return fail(config_.file + ": expected lines KEY: VALUE, as `accelerate config` writes them");
        }
        // What decides whether the other keys are those of a launch at all.
        for (const ConfigNode& entry : root.items) {
            if (is_written(entry, "compute_environment", "AMAZON_SAGEMAKER")) {
                return refuse(entry, "SageMaker jobs are started by its SDK; use accelerate's own `accelerate launch`");
            }
            if (is_written(entry, "distributed_type", "TPU")) {  // XLA's name in old files
                return refuse(entry, "TPUs are started by torch_xla; use accelerate's own `accelerate launch`");
            }
        }
        for (const ConfigNode& entry : root.items) {
            const AcceleratePartInfo* section = find_section(entry.key);
            if (section != nullptr) {
                take_section(*section, entry);
            } else if (const Result<void> taken = take_top(entry); !taken) {
                return unexpected(taken.error());
            }
        }
        if (config_.text("fp16") == "True") {  // as it was once said
            config_.values.try_emplace("mixed_precision", AccelerateConfig::Value{"fp16", config_.values["fp16"].line});
        }
        if (!config_.has("distributed_type")) {
            return fail(config_.file + ": no distributed_type; expected a line like distributed_type: MULTI_GPU");
        }
        return std::move(config_);
    }

private:
    [[nodiscard]] unexpected<Error> refuse(const ConfigNode& entry, const std::string& why) const {
        return fail(file_line(config_.file, entry.line) + ": " + printable(entry.key) + ": " + why);
    }

    Result<void> take(const AccelerateSetting& setting, const ConfigNode& entry) {
        if (entry.kind == Kind::kNull || setting.support == Support::kNoEffect) {
            return {};
        }
        Result<std::string> text = accelerate_written(setting, entry);
        if (!text) {
            return refuse(entry, text.error().message);
        }
        config_.values.insert_or_assign(std::string(setting.name),
                                        AccelerateConfig::Value{*std::move(text), entry.line});
        return {};
    }

    Result<void> take_top(const ConfigNode& entry) {
        const AcceleratePartInfo& top = accelerate_parts().front();
        // Once a key of its own, today in dynamo_config.
        const AccelerateSetting* setting =
            entry.key == "dynamo_backend" ? accelerate_setting(entry.key) : find_key(top, entry.key);
        return setting != nullptr ? take(*setting, entry) : refuse(entry, "no such key" + hint(top, entry.key));
    }

    void take_section(const AcceleratePartInfo& section, const ConfigNode& entries) {
        const bool empty = entries.items.empty() && (entries.kind == Kind::kNull || entries.kind == Kind::kList);
        if (entries.kind != Kind::kMap && !empty) {
            const std::string found = entries.kind == Kind::kList ? "a list" : quoted(entries.written);
            add_fault(section, refuse(entries, "expected a section of keys, not " + found).error());
            return;
        }
        for (const ConfigNode& entry : entries.items) {
            if (section.part == AcceleratePart::kDeepspeed) {
                config_.deepspeed_keys.push_back(entry.key);
            }
            const AccelerateSetting* setting = find_key(section, entry.key);
            if (setting == nullptr) {
                config_.notes.push_back(file_line(config_.file, entry.line) + ": " + printable(entry.key) +
                                        ": no such key in " + std::string(section.section) + ", so it has no effect" +
                                        hint(section, entry.key));
            } else if (const Result<void> taken = take(*setting, entry); !taken) {
                add_fault(section, taken.error());
            }
        }
    }

    void add_fault(const AcceleratePartInfo& section, const Error& error) {
        config_.faults.push_back({section.part, error.message});
    }

    AccelerateConfig config_;
};

Result<const DdlYamlModule*> load(const YamlSource& yaml) {
    return yaml ? yaml() : fail("YAML support is not available; use JSON, in a file that ends in .json");
}

}  // namespace

std::string AccelerateConfig::origin(std::string_view name) const {
    const auto found = values.find(name);
    return found == values.end() ? file : file_line(file, found->second.line);
}

Result<AccelerateConfig> read_accelerate_config(std::string_view text, const std::string& file,
                                                const YamlSource& yaml) {
    const bool json = file.ends_with(".json");
    const Result<const DdlYamlModule*> module = json ? nullptr : load(yaml);
    if (!module) {
        return fail(file + ": " + module.error().message);
    }
    const Result<ConfigNode> root = json ? read_json(text, file) : read_yaml(**module, text, file);
    return root ? Reader(file).read(*root) : unexpected(root.error());
}

std::string default_accelerate_config(const std::vector<std::string>& environment) {
    const Lookup home = lookup(environment, "HF_HOME");
    const Lookup cache = lookup(environment, "XDG_CACHE_HOME");
    const std::string folder = home.found    ? std::string(home.value)
                               : cache.found ? std::string(cache.value) + "/huggingface"
                                             : "~/.cache/huggingface";
    return with_home(folder, lookup(environment, "HOME").value) + "/accelerate/default_config.yaml";
}

}  // namespace ddl::plan
