#include "plan/launchers/accelerate_choices.hpp"

#include <algorithm>
#include <array>
#include <utility>

#include "base/text.hpp"
#include "plan/flags/grammar.hpp"
#include "plan/launchers/accelerate_config.hpp"

namespace ddl::plan {

namespace {

constexpr std::array kWays = {"multi_gpu", "use_deepspeed", "use_fsdp", "use_megatron_lm"};

// Accelerate's parser takes any text for these, and only the workers that use the setting read it.
bool is_free_text(AccelerateKind kind) {
    return kind == AccelerateKind::kBoolean || kind == AccelerateKind::kTruth || kind == AccelerateKind::kChoice;
}

class Gatherer {
public:
    Gatherer(const ForeignWords& words, const ForeignFacts& facts) : words_(words), facts_(facts) {
    }

    Result<AccelerateRequest> gather() {
        for (const auto step : {&Gatherer::read_typed, &Gatherer::read_file, &Gatherer::read_rendezvous_conf,
                                &Gatherer::choose_way, &Gatherer::check, &Gatherer::check_sections}) {
            if (const Result<void> done = (this->*step)(); !done) {
                return unexpected(done.error());
            }
        }
        note_shortened();
        note_unused_parts();
        return std::move(request_);
    }

private:
    Result<void> read_typed() {
        for (const auto& [name, typed] : words_.values) {
            const AccelerateSetting& setting = *accelerate_setting(name);
            const Result<std::string> text = accelerate_typed(setting, typed);
            if (text) {
                request_.choices.values[name] = {*text, "--" + name};
            } else if (setting.part == AcceleratePart::kTop || !is_free_text(setting.kind)) {
                return fail("--" + name + ": " + text.error().message);
            } else {
                faults_.push_back({setting.part, "--" + name + ": " + text.error().message});
            }
        }
        return {};
    }

    // What was typed goes before what is in the file.
    Result<void> read_file() {
        const bool named = words_.has("config_file");
        if (!named && words_.has("cpu")) {
            return {};
        }
        const std::string path = named ? words_.text("config_file") : default_accelerate_config(facts_.environment);
        const Result<std::string> text = facts_.read_file(path);
        if (!text && !named && text.error().is_missing) {
            return {};
        }
        if (!text) {
            const std::string origin = named ? "--config_file: " : "Accelerate's default config file: ";
            return fail(origin + text.error().message + "; expected what `accelerate config` writes");
        }
        Result<AccelerateConfig> config = read_accelerate_config(*text, path, facts_.yaml);
        if (!config) {
            return unexpected(config.error());
        }
        for (const auto& [name, value] : config->values) {
            request_.choices.values.try_emplace(name, AccelerateChoices::Value{value.text, config->origin(name)});
        }
        request_.choices.deepspeed_keys = std::move(config->deepspeed_keys);
        if (config->has("mixed_precision") && !words_.has("mixed_precision")) {
            request_.choices.deepspeed_keys.emplace_back("mixed_precision");
        }
        request_.notes = std::move(config->notes);
        faults_.insert(faults_.end(), config->faults.begin(), config->faults.end());
        file_has_parallelism_ = std::ranges::any_of(config->values, [](const auto& entry) {
            return accelerate_setting(entry.first)->part == AcceleratePart::kParallelism;
        });
        note_overlooked(*config);
        return {};
    }

    // Scripts that many copy have torchrun's rendezvous in --rdzv_conf, beside or instead of the flags for it.
    Result<void> read_rendezvous_conf() {
        request_.rdzv_conf = words_.text("rdzv_conf");
        const Result<KeyValues> typed = parse_key_values(request_.rdzv_conf);
        if (!typed) {
            return {};  // refused with all of torchrun's
        }
        std::vector<std::string> rest;
        for (const auto& [key, value] : *typed) {
            const Result<void> taken = key == "rdzv_backend"    ? take_backend(value)
                                       : key == "rdzv_endpoint" ? take_endpoint(value)
                                                                : Result<void>();
            if (!taken) {
                return fail("--rdzv_conf: " + key + ": " + taken.error().message);
            }
            if (key != "rdzv_backend" && key != "rdzv_endpoint") {
                rest.push_back(key + "=" + value);
            }
        }
        if (rest.size() != typed->size()) {
            request_.rdzv_conf = join(rest, ",");
        }
        return {};
    }

    Result<void> take_backend(const std::string& typed) {
        const Result<std::string> backend = accelerate_typed(*accelerate_setting("rdzv_backend"), typed);
        if (backend && !words_.has("rdzv_backend")) {
            request_.choices.values["rdzv_backend"] = {*backend, "--rdzv_conf"};
        }
        return backend ? Result<void>() : unexpected(backend.error());
    }

    Result<void> take_endpoint(const std::string& typed) {
        const Result<Endpoint> endpoint = parse_endpoint(typed, kAcceleratePort);
        if (endpoint && request_.choices.text("main_process_ip").empty()) {
            request_.choices.values["main_process_ip"] = {endpoint->host, "--rdzv_conf"};
            request_.choices.values.try_emplace(
                "main_process_port", AccelerateChoices::Value{std::to_string(endpoint->port), "--rdzv_conf"});
        }
        return endpoint ? Result<void>() : unexpected(endpoint.error());
    }

    // accelerate's own launch knows these keys, but goes by its flags' defaults.
    void note_overlooked(const AccelerateConfig& config) {
        for (const auto& [name, usual] :
             {std::pair("rdzv_backend", "static"), std::pair("enable_cpu_affinity", "False")}) {
            if (config.has(name) && !words_.has(name) && config.text(name) != usual) {
                request_.notes.push_back(config.origin(name) + ": " + name + ": " + config.text(name) +
                                         " is used by ddlaunch, although accelerate itself ignores it in the file");
            }
        }
    }

    // The flags decide if there are any, else the file.
    Result<void> choose_way() {
        const std::string type = request_.choices.text("distributed_type");
        const bool typed = std::any_of(kWays.begin(), kWays.end(), [this](const char* way) { return words_.has(way); });
        const auto is = [&](const char* flag, std::string_view in_file) {
            return typed ? words_.has(flag) : type == in_file;
        };
        if (!typed && type == "XLA") {
            return request_.choices.refuse("distributed_type",
                                           "TPUs are started by torch_xla; use accelerate's own `accelerate launch`");
        }
        request_.way.cpu = words_.has("cpu") || request_.choices.is_on("use_cpu");
        request_.way.deepspeed = is("use_deepspeed", "DEEPSPEED");
        request_.way.fsdp = !request_.way.deepspeed && is("use_fsdp", "FSDP");
        request_.way.megatron = !request_.way.deepspeed && is("use_megatron_lm", "MEGATRON_LM");
        request_.way.parallelism = typed ? words_.has("use_parallelism_config") : file_has_parallelism_;
        const bool multi_gpu = typed ? words_.has("multi_gpu") : type.starts_with("MULTI_") && type != "MULTI_CPU";
        request_.way.simple =
            words_.has("cpu") || !(request_.way.deepspeed || request_.way.fsdp || request_.way.megatron || multi_gpu);
        if (request_.way.simple) {
            request_.way = {true, request_.way.cpu, false, false, false, false};
        }
        return {};
    }

    Result<void> check() {
        std::vector<std::string> typed;
        for (const char* way : {"cpu", "multi_gpu", "use_deepspeed", "use_fsdp"}) {
            if (words_.has(way)) {
                typed.push_back("--" + std::string(way));
            }
        }
        if (typed.size() > 1) {
            return fail(typed[0] + ": contradicts " + typed[1] + "; remove one of them");
        }
        if (words_.has("use_parallelism_config") && !words_.has("use_fsdp")) {
            return fail("--use_parallelism_config: needs --use_fsdp --fsdp_version 2");
        }
        // In the file alone; of what is typed, workers make the best.
        const bool unsaid = !words_.has("fsdp_sync_module_states") && !words_.has("fsdp_cpu_ram_efficient_loading");
        if (request_.way.fsdp && unsaid && request_.choices.text("fsdp_sync_module_states") == "False" &&
            request_.choices.text("fsdp_cpu_ram_efficient_loading") != "False") {
            return request_.choices.refuse(
                "fsdp_sync_module_states",
                "false needs fsdp_cpu_ram_efficient_loading: false, or only rank 0 would have the weights");
        }
        return {};
    }

    // A section that this launch does not use may hold anything.
    Result<void> check_sections() {
        for (const AccelerateConfig::Fault& fault : faults_) {
            if (is_in_use(fault.part, request_.choices, request_.way)) {
                return fail(fault.message);
            }
            request_.notes.push_back(fault.message + "; not used by this launch, so it has no effect");
        }
        return {};
    }

    void note_shortened() {
        for (const auto& [typed, name] : words_.shortened) {
            request_.notes.push_back(typed + " is read as --" + name +
                                     ", although accelerate itself rejects a shortened flag; write it in full");
        }
    }

    // An option of DeepSpeed, FSDP or Megatron does not enable that framework, so the job would silently not use it.
    void note_unused_parts() {
        for (const auto& [part, way] :
             {std::pair(AcceleratePart::kDeepspeed, "--use_deepspeed"), std::pair(AcceleratePart::kFsdp, "--use_fsdp"),
              std::pair(AcceleratePart::kMegatron, "--use_megatron_lm")}) {
            std::vector<std::string> unused;
            for (const auto& [name, typed] : words_.values) {
                if (accelerate_setting(name)->part == part && request_.choices.find(name) != nullptr) {
                    unused.push_back("--" + name);
                }
            }
            if (!unused.empty() && !is_in_use(part, request_.choices, request_.way)) {
                request_.notes.push_back(join(unused, ", ") + ": no effect without " + way +
                                         (words_.has("multi_gpu") ? "; write that in place of --multi_gpu" : ""));
            }
        }
    }

    const ForeignWords& words_;
    const ForeignFacts& facts_;
    AccelerateRequest request_;
    std::vector<AccelerateConfig::Fault> faults_;
    bool file_has_parallelism_ = false;
};

}  // namespace

Result<AccelerateRequest> gather_accelerate(const ForeignWords& words, const ForeignFacts& facts) {
    return Gatherer(words, facts).gather();
}

}  // namespace ddl::plan
