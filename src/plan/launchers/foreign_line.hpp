// The command line of another launcher, read by a table of that launcher's flags.
//
// Each launcher's file holds its table and turns what was typed into plan's own Requested; make_plan() does the rest.
// Called by cli. Files are read through ForeignFacts, so that this is as pure as the rest of plan.
#pragma once

#include <functional>
#include <map>
#include <optional>
#include <span>
#include <string>
#include <string_view>
#include <vector>

#include "base/result.hpp"
#include "plan/config/yaml_abi.hpp"
#include "plan/flags/requested.hpp"

namespace ddl::plan {

// kSame: as the tool has it. kBetter: another way to the same end, see `meaning`. kNoEffect: accepted and named in one
// note. kRefused: exit 2 with `meaning`.
enum class Support : std::uint8_t { kSame, kBetter, kNoEffect, kRefused };

struct ForeignFlag {
    std::string_view name;   // "num_gpus"; with dashes it is accepted just the same
    std::string_view other;  // a second long name, or empty
    char letter = '\0';
    std::string_view value;  // placeholder; empty for a switch
    Support support = Support::kSame;
    std::string_view meaning;
};

struct ForeignFacts {
    std::vector<std::string> environment;                                   // NAME=VALUE
    std::function<Result<std::string>(const std::string& path)> read_file;  // as read_small_file()
    std::string folder = {};                                                // the current one
    std::function<Result<const DdlYamlModule*>()> yaml = {};                // loads what reads YAML
};

struct ForeignWords {
    std::map<std::string, std::string, std::less<>> values;  // by ForeignFlag::name; "1" for a switch
    std::vector<std::string> program;                        // as typed
    std::vector<std::string> script;                         // the same as argparse reads a script and its arguments
    Requested own;                                           // flags of ddlaunch's own that stand among them
    std::map<std::string, std::string> shortened;            // maps each typed abbreviation to its ForeignFlag::name

    [[nodiscard]] bool has(std::string_view name) const {
        return values.find(name) != values.end();
    }
    [[nodiscard]] std::string text(std::string_view name) const {
        const auto found = values.find(name);
        return found == values.end() ? std::string() : found->second;
    }
};

// Reads as argparse does: --flag VALUE, --flag=VALUE, -f VALUE, unambiguous beginnings; ends at the first word that is
// no flag. What the launcher does not know may be one of ddlaunch's own flags, by its whole name. Refused flags are
// errors here.
[[nodiscard]] Result<ForeignWords> read_foreign_line(std::span<const ForeignFlag> table,
                                                     const std::vector<std::string>& words);

// The same, and then what `open` makes of them, with ddlaunch's own flags; where help is asked for, that alone.
[[nodiscard]] Result<Requested> translate_line(std::span<const ForeignFlag> table,
                                               const std::vector<std::string>& words,
                                               const std::function<Result<Requested>(ForeignWords)>& open);

// What all of them have: --quiet, --dry_run, and one note "ignored (no effect): --a, --b".
void pass_on_common(std::span<const ForeignFlag> table, const ForeignWords& words, Requested& requested);

[[nodiscard]] std::string foreign_help(std::string_view usage, std::span<const ForeignFlag> table);

}  // namespace ddl::plan
