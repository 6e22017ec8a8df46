#include "plan/launchers/ft_launcher_flags.hpp"

#include <algorithm>
#include <array>

#include "base/text.hpp"
#include "plan/pasted_text.hpp"
#include "plan/quoted.hpp"
#include "plan/typed_text.hpp"

namespace ddl::plan {

namespace {

using enum Support;

constexpr std::string_view kNoMonitors = "ddlaunch starts no rank monitors";
constexpr std::string_view kNodeChecks = "see --node-check";
constexpr std::string_view kPortChecks = "ddlaunch checks InfiniBand ports after each failure";
constexpr std::string_view kTeardown = "see --teardown-timeout";
constexpr std::string_view kNoProgress = "see --same-error-limit";
constexpr std::string_view kNoLogServer = "each node writes its own logs";
constexpr std::string_view kNoAttribution = "ddlaunch names a failure's cause itself";

constexpr std::array kFtFlags = {
    ForeignFlag{"ft_cfg_path", "fault_tol_cfg_path", '\0', "FILE", kSame,
                "YAML file with a section fault_tolerance; flags override it"},
    ForeignFlag{"ft_initial_rank_heartbeat_timeout", "", '\0', "SECONDS", kSame,
                "time until a rank's first heartbeat [none]"},
    ForeignFlag{"ft_rank_heartbeat_timeout", "", '\0', "SECONDS", kSame, "time between a rank's heartbeats [none]"},
    ForeignFlag{"ft_rank_section_timeouts", "", '\0', "NAME:SECONDS,...", kSame, "time in each section [none]"},
    ForeignFlag{"ft_rank_out_of_section_timeout", "", '\0', "SECONDS", kSame, "time between sections [none]"},
    ForeignFlag{"term_timeout", "", '\0', "SECONDS", kSame, "sets --shutdown-timeout [1800]"},
    ForeignFlag{"workers_stop_timeout", "", '\0', "SECONDS", kSame, "sets --restart-grace [15]"},
    ForeignFlag{"ft_restart_policy", "restart_policy", '\0', "POLICY", kSame, "any-failed; min-healthy is refused"},
    ForeignFlag{"ft_rdzv_impl", "", '\0', "NAME", kSame,
                "barrier makes spares of the nodes above MIN; legacy uses them"},
    ForeignFlag{"ft_segment", "", '\0', "N", kSame, "1; larger segments are refused"},
    ForeignFlag{"ft_log_level", "", '\0', "LEVEL", kBetter, "sets --log-level"},
    ForeignFlag{"ft_per_cycle_applog_prefix", "", '\0', "FILE", kBetter,
                "write each rank's output to files below the folder of FILE"},
    ForeignFlag{"ft_ignore_missing_cfg", "ignore_missing_fault_tol_cfg", '\0', "", kSame,
                "a line needs no file or timeouts"},
    ForeignFlag{"ft_safety_factor", "", '\0', "X", kNoEffect, "see --hang-timeout=auto"},
    ForeignFlag{"ft_rank_termination_signal", "", '\0', "SIGNAL", kNoEffect, "a hung rank is stopped like all others"},
    ForeignFlag{"ft_workload_check_interval", "", '\0', "SECONDS", kNoEffect, kNoMonitors},
    ForeignFlag{"ft_restart_check_interval", "", '\0', "SECONDS", kNoEffect, kNoMonitors},
    ForeignFlag{"ft_skip_section_response", "", '\0', "BOOL", kNoEffect, kNoMonitors},
    ForeignFlag{"ft_node_health_check_endpoint", "", '\0', "SOCKET", kNoEffect, kNodeChecks},
    ForeignFlag{"ft_node_health_check_interval", "", '\0', "SECONDS", kNoEffect, kNodeChecks},
    ForeignFlag{"ft_enable_dist_storage_healthcheck", "", '\0', "BOOL", kNoEffect, kNodeChecks},
    ForeignFlag{"ft_storage_health_check_path", "", '\0', "PATH,...", kNoEffect, kNodeChecks},
    ForeignFlag{"ft_enable_nic_monitor", "", '\0', "BOOL", kNoEffect, kPortChecks},
    ForeignFlag{"ft_enable_nic_healthcheck", "", '\0', "BOOL", kNoEffect, kPortChecks},
    ForeignFlag{"ft_pci_topo_file", "", '\0', "FILE", kNoEffect, kPortChecks},
    ForeignFlag{"ft_link_down_path_template", "", '\0', "PATH", kNoEffect, kPortChecks},
    ForeignFlag{"ft_link_state_path_template", "", '\0', "PATH", kNoEffect, kPortChecks},
    ForeignFlag{"ft_gpu_memory_reclaim_timeout", "", '\0', "SECONDS", kNoEffect, kTeardown},
    ForeignFlag{"ft_gpu_memory_tolerance_mb", "", '\0', "N", kNoEffect, kTeardown},
    ForeignFlag{"ft_gpu_memory_poll_interval", "", '\0', "SECONDS", kNoEffect, kTeardown},
    ForeignFlag{"ft_check_remaining_processes", "", '\0', "BOOL", kNoEffect, kTeardown},
    ForeignFlag{"ft_max_no_progress_cycles", "", '\0', "N", kNoEffect, kNoProgress},
    ForeignFlag{"ft_min_progress_iterations", "", '\0', "N", kNoEffect, kNoProgress},
    ForeignFlag{"ft_checkpoint_iteration_file", "", '\0', "FILE", kNoEffect, kNoProgress},
    ForeignFlag{"ft_no_restart_exit_code", "", '\0', "N", kNoEffect, "see --exit-code"},
    ForeignFlag{"ft_numa_bind_strict", "", '\0', "BOOL", kNoEffect, "see --bind"},
    ForeignFlag{"ft_use_infra_group_rank", "", '\0', "BOOL", kNoEffect,
                "nodes have the scheduler's order, or their --node-rank"},
    ForeignFlag{"ft_install_exception_hook", "", '\0', "BOOL", kNoEffect,
                "ddlaunch reports a failed worker's traceback"},
    ForeignFlag{"ft_cycle_info_dir", "", '\0', "DIR", kNoEffect, "see --events"},
    ForeignFlag{"ft_nvrx_logfile", "", '\0', "FILE", kNoEffect, "see --events"},
    ForeignFlag{"ft_enable_log_server", "", '\0', "BOOL", kNoEffect, kNoLogServer},
    ForeignFlag{"ft_log_server_port", "", '\0', "PORT", kNoEffect, kNoLogServer},
    ForeignFlag{"ft_log_server_log_prefix", "", '\0', "PATH", kNoEffect, kNoLogServer},
    ForeignFlag{"ft_log_server_graceful_shutdown_timeout", "", '\0', "SECONDS", kNoEffect, kNoLogServer},
    ForeignFlag{"ft_log_aggregator_count", "", '\0', "N", kNoEffect, kNoLogServer},
    ForeignFlag{"ft_log_leaf_max_queue_chunks", "", '\0', "N", kNoEffect, kNoLogServer},
    ForeignFlag{"ft_attribution_endpoint", "", '\0', "URL", kNoEffect, kNoAttribution},
    ForeignFlag{"ft_attribution_startup_timeout", "", '\0', "SECONDS", kNoEffect, kNoAttribution},
    ForeignFlag{"ft_attribution_compute_timeout", "", '\0', "SECONDS", kNoEffect, kNoAttribution},
    ForeignFlag{"ft_attribution_llm_api_key_file", "", '\0', "FILE", kNoEffect, kNoAttribution},
    ForeignFlag{"ft_attribution_llm_base_url", "", '\0', "URL", kNoEffect, kNoAttribution},
    ForeignFlag{"ft_attribution_llm_model", "", '\0', "NAME", kNoEffect, kNoAttribution},
    ForeignFlag{"ft_attribution_analysis_backend", "", '\0', "NAME", kNoEffect, kNoAttribution},
    ForeignFlag{"ft_attribution_log_level", "", '\0', "LEVEL", kNoEffect, kNoAttribution},
    ForeignFlag{"ft_attribution_export_url", "", '\0', "URL", kNoEffect, kNoAttribution},
    ForeignFlag{"ft_attribution_stop_action", "", '\0', "NAME", kNoEffect, kNoAttribution},
};

std::string unknown_ft_flag(const std::string& word, const std::string& name) {
    std::vector<std::string> names;
    names.reserve(kFtFlags.size());
    for (const ForeignFlag& flag : kFtFlags) {
        names.emplace_back(flag.name);
    }
    const std::optional<std::string> nearest = nearest_name(name, names);
    return printable(word) + ": is not a flag of ft_launcher 0.6; " +
           (nearest ? "did you mean --" + dashed(*nearest) + "?" : "remove it, or see ddlaunch ft_launcher --help");
}

}  // namespace

std::span<const ForeignFlag> ft_launcher_flags() {
    return kFtFlags;
}

Result<bool> take_ft_flag(FlagWords& line, const FlagWord& word, FtFlags& flags) {
    constexpr std::string_view kOldPrefix = "ft_param_";
    const std::string typed = underscored(word.name.substr(2));
    const std::string name = typed.starts_with(kOldPrefix) ? "ft_" + typed.substr(kOldPrefix.size()) : typed;
    const auto* const flag = std::ranges::find_if(kFtFlags, [&name](const ForeignFlag& known) {
        return known.name == name || (!known.other.empty() && known.other == name);
    });
    if (flag == kFtFlags.end()) {
        return name.starts_with("ft_") ? Result<bool>(fail(unknown_ft_flag(word.name, name))) : false;
    }
    Result<std::string> value = line.value_of(word, flag->value);
    if (!value) {
        return unexpected(value.error());
    }
    if (const std::string flaw = why_pasted_at_edge(*value); !flaw.empty()) {
        return fail(word.name + ": " + quoted(*value) + " " + flaw);
    }
    // An old flag name implies ft_launcher 0.4 or earlier, which had only the legacy rendezvous.
    if (typed != flag->name) {
        flags.try_emplace("ft_rdzv_impl", Setting{"legacy", word.name});
    }
    flags.insert_or_assign(std::string(flag->name), Setting{std::move(*value), word.name});
    return true;
}

}  // namespace ddl::plan
