// Everything that can be said to `accelerate launch`: flags, keys of its configuration file, and the variables that
// tell the workers.
//
// One table, read by plan/launchers/accelerate_line, the reader of the file
// (plan/launchers/accelerate_config) and --print-compatibility. Names, kinds and defaults are those of accelerate 1.16,
// with what releases since 1.10 had beside them. Constant data.
#pragma once

#include <cstdint>
#include <span>
#include <string>
#include <string_view>

#include "plan/config/config_tree.hpp"
#include "plan/launchers/foreign_line.hpp"

namespace ddl::plan {

// Where a setting stands in the file, and when workers are told of it.
enum class AcceleratePart : std::uint8_t {
    kTop,  // told where the table names a variable
    kDynamo,
    kFsdp,
    kDeepspeed,
    kMegatron,
    kParallelism,
    kFp8,
    kMpirun,
    kIpex,
};

struct AcceleratePartInfo {
    AcceleratePart part;
    std::string_view section;  // "fsdp_config"; empty: the top of the file
    std::string_view prefix;   // of its keys, which may be left out in the file: "fsdp_"
};

enum class AccelerateKind : std::uint8_t {
    kSwitch,     // a flag without a value; workers find True or False
    kBoolean,    // a flag with a value; the same for workers
    kBit,        // 1 or 0 for workers when it was typed, True or False out of the file
    kThreeBits,  // the same thrice, with commas between
    kTruth,      // true or false, for workers as it was written (DeepSpeed's: always one of these two words)
    kWhole,      //
    kDecimal,    // "1" becomes "1.0" when it was typed
    kAutoWhole,  // auto, too, but only in the file
    kAutoDecimal,
    kProcesses,  // a whole number; in the file auto, gpu and cpu, too
    kChoice,     // one of `value`, whatever its case
    kText,
    kList,  // in the file only; nothing is done with it
};

enum class AccelerateCase : std::uint8_t { kAsWritten, kLower, kUpper };

[[nodiscard]] std::string with_letters(std::string text, AccelerateCase letters);

enum class AccelerateUse : std::uint8_t { kFlagAndKey, kFlag, kKey };

struct AccelerateSetting {
    std::string_view name;  // of the flag and the key
    std::string_view value;
    AccelerateKind kind = AccelerateKind::kText;
    AcceleratePart part = AcceleratePart::kTop;
    std::string_view fallback;  // what workers are told otherwise; empty: nothing
    std::string_view variable;
    AccelerateUse use = AccelerateUse::kFlagAndKey;
    Support support = Support::kSame;
    std::string_view meaning;
    char letter = '\0';
    AccelerateCase letters = AccelerateCase::kAsWritten;  // for workers; of a choice also for us
};

[[nodiscard]] std::span<const AccelerateSetting> accelerate_settings();
[[nodiscard]] std::span<const AcceleratePartInfo> accelerate_parts();
[[nodiscard]] std::span<const ForeignFlag> accelerate_flags();

[[nodiscard]] const AccelerateSetting* accelerate_setting(std::string_view name);  // nullptr: there is none

// What workers are told for what was typed: "1.0" for "1" where a decimal is meant. Error: what was expected instead.
[[nodiscard]] Result<std::string> accelerate_typed(const AccelerateSetting& setting, const std::string& typed);
// The same for what is in the file.
[[nodiscard]] Result<std::string> accelerate_written(const AccelerateSetting& setting, const ConfigNode& node);

}  // namespace ddl::plan
