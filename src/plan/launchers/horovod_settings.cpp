#include "plan/launchers/horovod_settings.hpp"

#include <algorithm>
#include <array>

#include "base/text.hpp"
#include "plan/launchers/python_numbers.hpp"
#include "plan/quoted.hpp"

namespace ddl::plan {

namespace {

// kInverse: a switch whose variable says the opposite.
enum class Kind : std::uint8_t { kText, kCount, kDecimal, kMebibytes, kSwitch, kInverse, kLevel };

struct HorovodSetting {
    std::string_view section;   // of the file
    std::string_view key;       // there
    std::string_view flag;      // of a switch: that turns it on
    std::string_view off_flag;  // of a switch: that turns it off
    std::string_view variable;
    Kind kind = Kind::kText;
    std::string_view needs = {};  // the variable of another setting, without which this one means nothing
};

constexpr std::string_view kAutotune = "HOROVOD_AUTOTUNE";
constexpr std::string_view kTimeline = "HOROVOD_TIMELINE";

constexpr std::array kSettings = {
    HorovodSetting{"params", "fusion_threshold_mb", "fusion_threshold_mb", "", "HOROVOD_FUSION_THRESHOLD",
                   Kind::kMebibytes},
    HorovodSetting{"params", "cycle_time_ms", "cycle_time_ms", "", "HOROVOD_CYCLE_TIME", Kind::kDecimal},
    HorovodSetting{"params", "cache_capacity", "cache_capacity", "", "HOROVOD_CACHE_CAPACITY", Kind::kCount},
    HorovodSetting{"params", "hierarchical_allreduce", "hierarchical_allreduce", "no_hierarchical_allreduce",
                   "HOROVOD_HIERARCHICAL_ALLREDUCE", Kind::kSwitch},
    HorovodSetting{"params", "hierarchical_allgather", "hierarchical_allgather", "no_hierarchical_allgather",
                   "HOROVOD_HIERARCHICAL_ALLGATHER", Kind::kSwitch},
    HorovodSetting{"params", "torus_allreduce", "torus_allreduce", "no_torus_allreduce", "HOROVOD_TORUS_ALLREDUCE",
                   Kind::kSwitch},
    HorovodSetting{"autotune", "enabled", "autotune", "no_autotune", kAutotune, Kind::kSwitch, kAutotune},
    HorovodSetting{"autotune", "log_file", "autotune_log_file", "", "HOROVOD_AUTOTUNE_LOG", Kind::kText, kAutotune},
    HorovodSetting{"autotune", "warmup_samples", "autotune_warmup_samples", "", "HOROVOD_AUTOTUNE_WARMUP_SAMPLES",
                   Kind::kCount, kAutotune},
    HorovodSetting{"autotune", "steps_per_sample", "autotune_steps_per_sample", "", "HOROVOD_AUTOTUNE_STEPS_PER_SAMPLE",
                   Kind::kCount, kAutotune},
    HorovodSetting{"autotune", "bayes_opt_max_samples", "autotune_bayes_opt_max_samples", "",
                   "HOROVOD_AUTOTUNE_BAYES_OPT_MAX_SAMPLES", Kind::kCount, kAutotune},
    HorovodSetting{"autotune", "gaussian_process_noise", "autotune_gaussian_process_noise", "",
                   "HOROVOD_AUTOTUNE_GAUSSIAN_PROCESS_NOISE", Kind::kDecimal, kAutotune},
    HorovodSetting{"timeline", "filename", "timeline_filename", "", kTimeline, Kind::kText},
    HorovodSetting{"timeline", "mark_cycles", "timeline_mark_cycles", "no_timeline_mark_cycles",
                   "HOROVOD_TIMELINE_MARK_CYCLES", Kind::kSwitch, kTimeline},
    HorovodSetting{"stall_check", "enabled", "stall_check", "no_stall_check", "HOROVOD_STALL_CHECK_DISABLE",
                   Kind::kInverse},
    HorovodSetting{"stall_check", "warning_time_seconds", "stall_check_warning_time_seconds", "",
                   "HOROVOD_STALL_CHECK_TIME_SECONDS", Kind::kCount},
    HorovodSetting{"stall_check", "shutdown_time_seconds", "stall_check_shutdown_time_seconds", "",
                   "HOROVOD_STALL_SHUTDOWN_TIME_SECONDS", Kind::kCount},
    HorovodSetting{"library_options", "mpi_threads_disable", "mpi_threads_disable", "no_mpi_threads_disable",
                   "HOROVOD_MPI_THREADS_DISABLE", Kind::kSwitch},
    HorovodSetting{"library_options", "num_nccl_streams", "num_nccl_streams", "", "HOROVOD_NUM_NCCL_STREAMS",
                   Kind::kCount},
    HorovodSetting{"library_options", "thread_affinity", "thread_affinity", "", "HOROVOD_THREAD_AFFINITY",
                   Kind::kCount},
    HorovodSetting{"library_options", "gloo_timeout_seconds", "gloo_timeout_seconds", "",
                   "HOROVOD_GLOO_TIMEOUT_SECONDS", Kind::kCount},
    HorovodSetting{"logging", "level", "log_level", "", "HOROVOD_LOG_LEVEL", Kind::kLevel},
    HorovodSetting{"logging", "with_timestamp", "log_with_timestamp", "log_without_timestamp", "HOROVOD_LOG_HIDE_TIME",
                   Kind::kInverse},
};

constexpr std::array<std::string_view, 6> kLevels = {"TRACE", "DEBUG", "INFO", "WARNING", "ERROR", "FATAL"};

std::string switched(const HorovodSetting& setting, bool on) {
    return on == (setting.kind == Kind::kSwitch) ? "1" : "0";
}

Result<std::string> count_of(const HorovodSetting& setting, const std::string& text) {
    constexpr std::int64_t kMebibyte = std::int64_t{1} << 20U;
    constexpr std::int64_t kMost = std::int64_t{1} << 31U;
    const std::optional<std::int64_t> number = python_int(text);
    if (!number || *number < 0 || *number >= kMost) {
        return fail(quoted(text) + " is not a whole number of 0 or more");
    }
    return std::to_string(setting.kind == Kind::kMebibytes ? *number * kMebibyte : *number);
}

Result<std::string> value_of(const HorovodSetting& setting, const std::string& text) {
    switch (setting.kind) {
        case Kind::kCount:
        case Kind::kMebibytes:
            return count_of(setting, text);
        case Kind::kDecimal: {
            const bool share = setting.key == "gaussian_process_noise";
            const std::optional<double> number = python_float(text);
            return number && *number >= 0 && (!share || *number <= 1)
                       ? Result<std::string>(text)
                       : fail(quoted(text) + " is not a number from 0" + (share ? " to 1" : ""));
        }
        case Kind::kLevel:
            return std::find(kLevels.begin(), kLevels.end(), text) != kLevels.end()
                       ? Result<std::string>(text)
                       : fail(quoted(text) + " is not one of " + join({kLevels.begin(), kLevels.end()}, ", "));
        default:
            return text;
    }
}

const ConfigNode* entry_of(const ConfigNode* map, std::string_view key) {
    if (map == nullptr) {
        return nullptr;
    }
    const auto found =
        std::find_if(map->items.begin(), map->items.end(), [key](const ConfigNode& entry) { return entry.key == key; });
    return found == map->items.end() || found->kind == ConfigNode::Kind::kNull ? nullptr : &*found;
}

using Found = Result<std::optional<Variable>>;

Found typed(const HorovodSetting& setting, const ForeignWords& words) {
    const bool on = words.has(setting.flag);
    const bool off = !setting.off_flag.empty() && words.has(setting.off_flag);
    if (!on && !off) {
        return std::nullopt;
    }
    const std::string origin = "--" + std::string(on ? setting.flag : setting.off_flag);
    if (on && off) {
        return fail(origin + ": contradicts --" + std::string(setting.off_flag) + "; remove one of them");
    }
    if (!setting.off_flag.empty()) {
        return Variable{std::string(setting.variable), switched(setting, on), origin};
    }
    const Result<std::string> value = value_of(setting, words.text(setting.flag));
    return value ? Found(Variable{std::string(setting.variable), *value, origin})
                 : fail(origin + ": " + value.error().message);
}

Found in_file(const HorovodSetting& setting, const ConfigNode* file, const std::string& file_name) {
    const ConfigNode* entry = entry_of(entry_of(file, setting.section), setting.key);
    if (entry == nullptr) {
        return std::nullopt;
    }
    const std::string origin = file_line(file_name, entry->line) + ": " + std::string(setting.key);
    const bool is_switch = !setting.off_flag.empty();
    if (is_switch != (entry->kind == ConfigNode::Kind::kSwitch)) {
        return fail(origin + ": expected " + (is_switch ? "true or false" : "a value"));
    }
    const Result<std::string> value =
        is_switch ? switched(setting, entry->text == "True")
                  : value_of(setting, setting.kind == Kind::kText ? entry->written : entry->text);
    return value ? Found(Variable{std::string(setting.variable), *value, origin})
                 : fail(origin + ": " + value.error().message);
}

}  // namespace

Result<std::vector<Variable>> horovod_settings(const ForeignWords& words, const ConfigNode* file,
                                               const std::string& file_name) {
    std::vector<Variable> variables;
    const auto is_on = [&variables](std::string_view name) {
        return std::any_of(variables.begin(), variables.end(),
                           [name](const Variable& one) { return one.name == name && one.value != "0"; });
    };
    for (const HorovodSetting& setting : kSettings) {
        Found found = typed(setting, words);
        if (found && !*found) {
            found = in_file(setting, file, file_name);
        }
        if (!found) {
            return unexpected(found.error());
        }
        const bool means_something = setting.needs.empty() || setting.needs == setting.variable || is_on(setting.needs);
        if (*found && means_something && (setting.variable != kAutotune || (*found)->value == "1")) {
            variables.push_back(std::move(**found));
        }
    }
    return variables;
}

}  // namespace ddl::plan
