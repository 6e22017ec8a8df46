// Declares the settings that apply to a whole job. Each has a member in JobSettings and a row in for_each_setting().
//
// The rows are used to parse the flags (plan/supervision_derivation), to print --dry-run and the debug log, to encode
// an agent's hello message, and to compare the settings of different nodes (core/rounds/admission). The help text of
// each setting is in plan/flags/flag_table.cpp.
#pragma once

#include <array>
#include <cstdint>
#include <optional>
#include <string>
#include <vector>

#include "base/time.hpp"

namespace ddl {

// Says when a running round is restarted in order to include nodes that have joined since it began.
enum class ScaleUp : std::uint8_t { kNow, kAtCheckpoint, kNever };
inline constexpr auto kScaleUpNames = std::to_array<std::string_view>({"now", "at-checkpoint", "never"});

struct JobSettings {
    int max_restarts = 0;
    // Only the restarts within this time span count towards `max_restarts`. If it is unset, all of the job's restarts
    // do.
    std::optional<Duration> restart_window{};
    // A worker that exits with one of these codes ends the job without a restart. Signal n is written as 128+n.
    std::vector<int> no_restart_codes{};
    // The delay before the second restart in a row. It doubles with each further restart.
    Duration restart_backoff{};
    // The job ends if the same failure occurs twice within this time after the start of a round.
    Duration crash_loop_window{};
    // If true, losing a node or the coordinator does not count towards `max_restarts`.
    bool free_node_loss = false;
    // The job ends after this many rounds in a row have failed with the same error and made no progress.
    int same_error_limit = 0;
    // A node is excluded after it has caused this many failures in a row (core/rounds/sick_nodes.hpp).
    int node_failure_limit = 0;
    bool shrink_on_sick_node = false;
    // A round fails if no worker prints anything for this long.
    Duration hang_timeout{};
    ScaleUp scale_up = ScaleUp::kNow;
    // With ScaleUp::kAtCheckpoint, the longest time that new nodes wait for a checkpoint.
    Duration scale_up_deadline{};
    // How long a round waits for further nodes once the minimum number of nodes has joined.
    Duration last_call_timeout{};
    // How long the job waits for lost nodes to come back when fewer than the minimum number are left.
    Duration rejoin_timeout{};
    // A node that has been silent for this long may be replaced. It is zero for a job on a single node.
    Duration lease{};
    // How long after its lease has expired a silent node is still waited for, as long as the round has not failed.
    Duration interruption{};
    // Whether a majority of the last round's voting nodes may replace a lost coordinator.
    bool takeover = false;
    // If true, `restart_backoff` is not used, and a restart is delayed only when the same error soon returns.
    bool auto_backoff = false;
    // Whether hangs are detected automatically (core/hangs/hang_alarm.hpp), in addition to any `hang_timeout`.
    bool auto_hang_timeout = false;
    // The number of nodes in a round must be a multiple of this (core/rounds/job_sizes.hpp).
    int node_multiple = 1;
    // Whether the frameworks' trainers in the workers are made to take snapshots (run/snapshots/trainer_hook.hpp).
    bool snapshots = false;
    // Whether the user has left `node_failure_limit` at its default. A failing node is then replaced sooner, if an
    // equivalent spare node is available.
    bool auto_failure_limit = false;

    friend bool operator==(const JobSettings&, const JobSettings&) = default;
};

// Says what happens to a node whose value of a setting differs from the job's. With kWarn, the node gets a warning and
// uses the job's value. With kRefuse, it may not join.
enum class Mismatch : std::uint8_t { kWarn, kRefuse };

struct SettingInfo {
    std::string_view key;   // The setting's name in messages between agents. It must never change.
    std::string_view name;  // The flag, or the key of --rdzv-conf, by which the user sets the value.
    Mismatch mismatch = Mismatch::kWarn;
    // The default as a user would type it. It is empty if the value is derived from more than this one flag.
    std::string_view default_text{};
    // The largest allowed value, as a count or in seconds.
    double max = 0;
    double min = 0;

    [[nodiscard]] bool is_flag() const {
        return name.starts_with("--");
    }
};

// Calls visit(member, info) for each setting, with a pointer to its member of JobSettings and its SettingInfo.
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
    std::string value;  // The value as users see it, such as "5 s", "3,10-20" or "on".
};
// Returns the value of each setting as text, in the order of for_each_setting().
[[nodiscard]] std::vector<SettingText> setting_texts(const JobSettings& settings);
// Formats a duration in seconds without trailing zeros, such as "0.25 s".
[[nodiscard]] std::string exact_seconds(Duration time);

}  // namespace ddl
