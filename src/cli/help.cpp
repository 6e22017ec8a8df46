#include "cli/help.hpp"

#include <array>
#include <string_view>
#include <utility>

#include "base/concat.hpp"
#include "plan/flags/flag_table.hpp"
#include "plan/flags/flag_words.hpp"
#include "plan/subcommand_table.hpp"

namespace ddl::cli {

namespace {

using plan::FlagGroup;

constexpr std::size_t kColumn = 39;

constexpr std::array<std::pair<FlagGroup, std::string_view>, 8> kGroups = {{
    {FlagGroup::kWorkers, "Workers"},
    {FlagGroup::kRendezvous, "Nodes and where they meet"},
    {FlagGroup::kHosts, "Many hosts from one command"},
    {FlagGroup::kStore, "The workers' store (MASTER_ADDR:MASTER_PORT)"},
    {FlagGroup::kEnd, "Failures, signals and the end"},
    {FlagGroup::kOutput, "Output"},
    {FlagGroup::kThisCommand, "This command"},
    {FlagGroup::kAccepted, "Accepted from torchrun's command lines, without effect here"},
}};

}  // namespace

std::string help_text() {
    std::string text =
        "Starts, supervises and restarts the workers of a distributed training job.\n"
        "\n"
        "  ddlaunch [flags] SCRIPT.py|PROGRAM [its arguments]\n"
        "  ddlaunch [flags] -m MODULE [its arguments]\n"
        "  ddlaunch torchrun|torch.distributed.launch|deepspeed|accelerate launch ...    as that launcher; see its "
        "--help\n";
    for (const plan::SubcommandInfo& command : plan::kSubcommands) {
        std::string line = concat({"  ddlaunch ", command.name, " ", command.arguments});
        line.resize(kColumn, ' ');
        text.append(line).append(command.meaning).append("\n");
    }
    text +=
        "\n"
        "One machine:    ddlaunch --standalone --nproc-per-node 4 train.py\n"
        "Several nodes:  ddlaunch --nnodes 2 --nproc-per-node 4 --rdzv-endpoint h0:29400 train.py   (on each)\n"
        "Many by ssh:    ddlaunch --hostfile hosts train.py\n";
    for (const auto& [group, title] : kGroups) {
        text.append("\n").append(title).append("\n");
        for (const plan::FlagInfo& entry : plan::flag_table()) {
            if (entry.group == group) {
                text += plan::help_line(entry.letter, entry.name, entry.value, entry.meaning, kColumn);
            }
        }
    }
    return text +
           "\nFlags end at the first word that is not one, or after --. A flag's name may be shortened, and written "
           "with\n"
           "underscores. Durations are in seconds, or have a unit: 90, 30m, 2h. Defaults can come from PET_<NAME>\n"
           "(torchrun's flags) and DDL_<NAME> (others): PET_NNODES=2, DDL_WORKER_STORE=worker.\n";
}

std::string test_help_text() {
    std::string text =
        "Checks that a launch works, without a program of yours. Built-in workers meet at the store, exchange\n"
        "messages, and compare the nodes to find a faulty one.\n"
        "\n"
        "  ddlaunch test --nnodes 2 --nproc-per-node 8 --rdzv-endpoint h0:29400   (on each node)\n"
        "  ddlaunch test --hostfile hosts\n"
        "\n";
    for (const plan::Flag flag : {plan::Flag::kNnodes, plan::Flag::kNprocPerNode, plan::Flag::kRdzvEndpoint,
                                  plan::Flag::kHostfile, plan::Flag::kTestFailOn}) {
        const plan::FlagInfo& entry = plan::info(flag);
        text += plan::help_line(entry.letter, entry.name, entry.value, entry.meaning, kColumn);
    }
    return text + "\nThe other flags of a launch work too; see ddlaunch --help.\n";
}

}  // namespace ddl::cli
