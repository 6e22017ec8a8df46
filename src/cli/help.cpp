#include "cli/help.hpp"

#include <array>
#include <string_view>
#include <utility>

#include "plan/flags/flag_table.hpp"
#include "plan/flags/flag_words.hpp"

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
        "--help\n"
        "  ddlaunch config                asks questions and writes a file for --config\n"
        "  ddlaunch replace-torchrun      makes torchrun of this Python environment start ddlaunch, until --undo\n"
        "  ddlaunch test [flags]          checks the nodes with workers of its own\n"
        "  ddlaunch status [ENDPOINT]     shows a running job; stop, drain NODE and resize N steer it\n"
        "  ddlaunch token                 makes a secret that protects all your later jobs\n"
        "  ddlaunch env                   describes this machine, for a bug report\n"
        "  ddlaunch store --port N        a store for PyTorch's TCPStore clients, nothing else\n"
        "  ddlaunch timeline EVENTS...    draws what --events has written\n"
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
           "\nFlags end at the first word that is not one, or after --. Underscores do for dashes, and unambiguous\n"
           "beginnings for whole names. Defaults can come from PET_<NAME> (torchrun's flags) and DDL_<NAME> (others):\n"
           "PET_NNODES=2, DDL_WORKER_STORE=worker.\n";
}

}  // namespace ddl::cli
