// From argv and environment to a command: what this invocation of the launcher should do.
//
// Called once by main. Knows spellings, prefixes, where the options end and PET_*/DDL_* variables; knows nothing of the
// values' grammar (plan::make_plan does). Never prints, never exits, never throws. An error is one line without the
// program's name in front; main prints it as "ddlaunch: <line>" and exits with plan::kUsageError.
#pragma once

#include <string>
#include <variant>
#include <vector>

#include "base/result.hpp"
#include "cli/option_info.hpp"
#include "plan/flags/requested.hpp"
#include "plan/launchers/accelerate_config.hpp"
#include "plan/subcommands.hpp"

namespace ddl::cli {

// Start workers (`ddlaunch …` or `ddlaunch run …`), or, with dry_run, print plan::describe() of the plan and exit 0.
struct Launch {
    plan::Requested requested;
    bool dry_run = false;
};

// --help, --version: print this on stdout and exit 0.
struct PrintText {
    std::string text;
    bool is_help = false;  // on a terminal, it goes through fit_help()
};

using Command =
    std::variant<Launch, PrintText, plan::ServeStore, plan::WriteConfig, plan::DescribeMachine, plan::SelfTestWorker,
                 plan::RayNode, plan::AskJob, plan::WriteTimeline, plan::ReplaceTorchrun, plan::HandOn, plan::MakeToken,
                 plan::ManageSnapshots, plan::TestTraining>;

// `environment` is NAME=VALUE texts.
[[nodiscard]] Result<Command> parse(int argc, const char* const* argv, const std::vector<std::string>& environment);

// The same; words[0] is the name that ddlaunch was called by. `yaml` loads what reads YAML, if a file has to be read.
[[nodiscard]] Result<Command> parse(const std::vector<std::string>& words, const std::vector<std::string>& environment,
                                    const plan::YamlSource& yaml = {});

// What the help of a subcommand lists, without --help itself.
[[nodiscard]] std::vector<OptionInfo> subcommand_options(std::string_view name);

}  // namespace ddl::cli
