// Every flag of the launcher, once: names, kind, what it does here, and whether it counts.
//
// The single source for parsing (cli), PET_*/DDL_* names, nearest-name hints, --help, the classes "used", "harmless
// here" and "refused", and docs/reference/cli.md. A new flag is one line in the table, its use in plan/, and a test.
// Constant data; it never looks at what was typed.
#pragma once

#include <array>
#include <cstddef>
#include <cstdint>
#include <optional>
#include <span>
#include <string>
#include <string_view>
#include <vector>

namespace ddl::plan {

enum class Flag : std::uint8_t {
    kStandalone,
    kNnodes,
    kNprocPerNode,
    kRdzvEndpoint,
    kRdzvBackend,
    kRdzvId,
    kRdzvConf,
    kJoinTimeout,
    kNodeRank,
    kMasterAddr,
    kMasterPort,
    kLocalAddr,
    kTokenFile,
    kAllowUsers,
    kScaleUp,
    kScaleUpDeadline,
    kModule,
    kNoPython,
    kRunPath,
    kPython,
    kPreload,
    kMpi,
    kRole,
    kVirtualLocalRank,
    kDevices,
    kGpusPerWorker,
    kBind,
    kNumaBinding,
    kOmp,
    kStdin,
    kWorkerStore,
    kStorePort,
    kStoreAllow,
    kStoreTls,
    kStoreCompat,
    kMaxRestarts,
    kFreeNodeLoss,
    kNodeCheck,
    kOnNodeExcluded,
    kOnJobEnd,
    kHookTimeout,
    kEndNotice,
    kRequeue,
    kRestartGrace,
    kShutdownTimeout,
    kTeardownTimeout,
    kSignalsToHandle,
    kForwardSignals,
    kSignalRanksOnly,
    kKeepChildren,
    kResume,
    kName,
    kAllowInexact,
    kCrashStacks,
    kExitCode,
    kLogDir,
    kRedirects,
    kTee,
    kLogLinePrefixTemplate,
    kLocalRanksFilter,
    kDuplicateStdoutFilters,
    kDuplicateStderrFilters,
    kKeepLogs,
    kEvents,
    kGatherEvents,
    kResultFile,
    kMetricsPort,
    kStatusPage,
    kNoLiveLine,
    kQuiet,
    kVerbose,
    kLogLevel,
    kDebugLog,
    kStrict,
    kTestFirst,
    kTestFailOn,
    kDryRun,
    kVersion,
    kHelp,
    kPrintCompatibility,
    kMonitorInterval,
    kStartMethod,
    kEventLogHandler,
    kExitBarrierTimeout,
    kLogsSpecs,
    kPrintCompletion,
    kUseEnv,
    kHostfile,
    kInclude,
    kExclude,
    kNumNodes,
    kNumGpus,
    kLauncher,
    kLauncherArgs,
    kSshPort,
    kRemotePath,
    kEnvFile,
    kExport,
    kSharedDir,
    kVenvScript,
    kWorkerVariables,
    kConfig,
    kEnv,
    kByName,  // a flag that only base/job_settings.hpp names. The table numbers these from here on
};

enum class FlagGroup : std::uint8_t {
    kWorkers,
    kRendezvous,
    kHosts,
    kStore,
    kEnd,
    kOutput,
    kThisCommand,
    kAccepted,
    kHidden
};

// kHarmless: accepted and named once in a note, because it can have no effect here. kRefused: exit 2 with `meaning`.
enum class FlagClass : std::uint8_t { kUsed, kHarmless, kRefused };

// Where the flag was known first: torchrun's have PET_* variables (`kTorchrunTyped`: none), ours have DDL_* ones
// (`kOursTyped`: none).
enum class FlagOrigin : std::uint8_t { kTorchrun, kTorchrunTyped, kOurs, kOursTyped };

struct FlagInfo {
    Flag flag{};
    std::string_view name;   // "nproc-per-node"; with underscores it is accepted just the same
    char letter = '\0';      // 'r' for -r
    std::string_view value;  // placeholder in the help; empty for a switch
    FlagGroup group = FlagGroup::kHidden;
    FlagClass flag_class = FlagClass::kUsed;
    FlagOrigin origin = FlagOrigin::kOurs;
    std::string_view meaning;  // one line for --help; the reason for harmless and refused ones

    [[nodiscard]] constexpr bool takes_value() const {
        return !value.empty();
    }
    [[nodiscard]] constexpr bool from_torchrun() const {
        return origin == FlagOrigin::kTorchrun || origin == FlagOrigin::kTorchrunTyped;
    }
};

// In the order of the help. Every Flag is less than its size.
[[nodiscard]] std::span<const FlagInfo> flag_table();
[[nodiscard]] const FlagInfo& info(Flag flag);
[[nodiscard]] Flag flag_named(std::string_view spelling);  // which must be in the table

[[nodiscard]] std::string spelling(Flag flag);       // "--nproc-per-node"
[[nodiscard]] std::string variable_name(Flag flag);  // "PET_NPROC_PER_NODE", "DDL_WORKER_STORE"; "" where there is none

// The flags that a typed long name (without dashes in front, either spelling, maybe shortened) can mean: one for an
// exact or unambiguous name, several for an ambiguous one, none for an unknown one. A shortened name that means exactly
// one of torchrun's flags means that one, whatever flags of ours also start with it. Some of ours have no short forms:
// those of other flags are older.
[[nodiscard]] std::vector<Flag> flags_for_name(std::string_view name);
[[nodiscard]] bool is_flag_in_full(std::string_view name);  // "nproc_per_node"
[[nodiscard]] std::optional<Flag> flag_for_letter(char letter);

// "--nnodes", for an unknown name close enough to it, or for what other launchers call it (num_machines).
[[nodiscard]] std::optional<std::string> nearest_flag(std::string_view name);

}  // namespace ddl::plan
