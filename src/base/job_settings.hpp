// The settings that hold for a whole job, each declared once: a member, and a row in for_each_setting().
//
// The rows drive the plan (plan/supervision_derivation), --dry-run, the agents' hello, the comparison between nodes
// (core/rounds/admission) and the debug log. A setting's help is its row in plan/flags/flag_table.cpp.
#pragma once

#include <array>
#include <cstdint>
#include <optional>
#include <string>
#include <vector>

#include "base/time.hpp"

namespace ddl {

// When a running round makes room for nodes that came later.
enum class ScaleUp : std::uint8_t { kNow, kAtCheckpoint, kNever };
inline constexpr auto kScaleUpNames = std::to_array<std::string_view>({"now", "at-checkpoint", "never"});

struct JobSettings {
    int max_restarts = 0;
    std::optional<Duration> restart_window{};  // max_restarts count within this time; unset: in the whole job
    std::vector<int> no_restart_codes{};       // exit codes of workers, 128+n for signals
    Duration restart_backoff{};                // before the second restart in a row, doubled from there
    Duration crash_loop_window{};              // the same failure twice this soon after the start ends the job
    bool free_node_loss = false;               // a lost node or coordinator uses up no restart
    int same_error_limit = 0;                  // rounds without progress that end the job
    int node_failure_limit = 0;                // see core/rounds/sick_nodes.hpp
    bool shrink_on_sick_node = false;
    Duration hang_timeout{};  // a round in which no worker writes anything for so long has failed
    ScaleUp scale_up = ScaleUp::kNow;
    Duration scale_up_deadline{};     // with kAtCheckpoint: the longest wait for one
    Duration last_call_timeout{};     // extra wait for more nodes once MIN are there
    Duration rejoin_timeout{};        // how long lost nodes may take to come back when fewer than MIN are left
    Duration lease{};                 // silence after which a node may be replaced; zero: a job of one node
    Duration interruption{};          // how much longer an intact round waits for it
    bool takeover = false;            // a majority of the last round's voters may replace a lost coordinator
    bool auto_backoff = false;        // instead of restart_backoff: only when the same error returns soon
    bool auto_hang_timeout = false;   // beside hang_timeout: see core/rounds/hang_alarm.hpp
    int node_multiple = 1;            // see core/rounds/job_sizes.hpp
    bool snapshots = false;           // the workers' trainers take snapshots; see run/snapshots/trainer_hook.hpp
    bool auto_failure_limit = false;  // node_failure_limit was not typed, so an equal spare steps in sooner

    friend bool operator==(const JobSettings&, const JobSettings&) = default;
};

// What happens to a node whose value is not the job's. With kWarn it takes the job's.
enum class Mismatch : std::uint8_t { kWarn, kRefuse };

struct SettingInfo {
    std::string_view key;   // in messages; never changes
    std::string_view name;  // a flag, or a key of --rdzv-conf
    Mismatch mismatch = Mismatch::kWarn;
    std::string_view default_text{};  // as it would be typed; empty: the plan derives the value from more than the flag
    double max = 0;                   // of a count or of seconds
    double min = 0;

    [[nodiscard]] bool is_flag() const {
        return name.starts_with("--");
    }
};

// Calls visit(pointer to member, SettingInfo).
void for_each_setting(const auto& visit) {
    using S = JobSettings;
    using enum Mismatch;
    constexpr double kDay = 86'400;
    const auto row = [&visit](auto member, const SettingInfo& info) {
        visit(member, info);
    };
    row(&S::max_restarts, {"max_restarts", "--max-restarts", kRefuse});
    row(&S::restart_window, {"restart_window_ns", "--max-restarts"});
    row(&S::no_restart_codes, {"no_restart_codes", "--no-restart-exit-codes", kWarn, "none"});
    row(&S::restart_backoff, {"restart_backoff_ns", "--restart-backoff", kWarn, "0", kDay});
    row(&S::auto_backoff, {"auto_backoff", "--restart-backoff"});
    row(&S::crash_loop_window, {"crash_loop_window_ns", "--crash-loop-window", kWarn, "0", kDay});
    row(&S::free_node_loss, {"free_node_loss", "--free-node-loss"});
    row(&S::same_error_limit, {"same_error_limit", "--same-error-limit", kWarn, "0", 1e6});
    row(&S::node_failure_limit, {"node_failure_limit", "--node-failure-limit", kWarn, "3", 1e6});
    row(&S::auto_failure_limit, {"auto_failure_limit", "--node-failure-limit"});
    row(&S::shrink_on_sick_node, {"shrink_on_sick_node", "--shrink-on-sick-node", kWarn, "off"});
    row(&S::hang_timeout, {"hang_timeout_ns", "--hang-timeout", kRefuse, "0", 7 * kDay});
    row(&S::auto_hang_timeout, {"auto_hang_timeout", "--hang-timeout", kRefuse});
    row(&S::scale_up, {"scale_up", "--scale-up", kWarn, "now"});
    row(&S::scale_up_deadline, {"scale_up_deadline_ns", "--scale-up-deadline", kWarn, "30m", 365 * kDay, 1});
    row(&S::node_multiple, {"node_multiple", "--node-multiple", kRefuse, "1", 1e6, 1});
    row(&S::snapshots, {"snapshots", "--snapshots", kRefuse, "off"});
    row(&S::last_call_timeout, {"last_call_timeout_ns", "last_call_timeout"});
    row(&S::rejoin_timeout, {"rejoin_timeout_ns", "rejoin_timeout"});
    row(&S::lease, {"lease_ns", "lease_timeout", kRefuse});
    row(&S::interruption, {"interruption_ns", "interruption_timeout"});
    row(&S::takeover, {"takeover", "takeover", kRefuse});
}

struct SettingText {
    SettingInfo info;
    std::string value;  // "5 s", "3,10-20", "on"
};
// In the order of the rows.
[[nodiscard]] std::vector<SettingText> setting_texts(const JobSettings& settings);
[[nodiscard]] std::string exact_seconds(Duration time);  // "0.25 s"

}  // namespace ddl
