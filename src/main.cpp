// The launcher: argv -> command -> plan -> run. Nothing is decided here.

#include <cstdlib>
#include <string>
#include <utility>
#include <variant>

#include "base/small_file.hpp"
#include "cli/arguments.hpp"
#include "cli/help.hpp"
#include "cli/options.hpp"
#include "commands/hosts/orders.hpp"
#include "commands/subcommands.hpp"
#include "os/host.hpp"
#include "os/inherited.hpp"
#include "os/own_program.hpp"
#include "os/terminal.hpp"
#include "plan/dry_run.hpp"
#include "plan/hosts/remote_plan.hpp"
#include "plan/launchers/launcher_line.hpp"
#include "plan/make_plan.hpp"
#include "plan/schedulers/platform_table.hpp"
#include "run/launch.hpp"
#include "run/mpi/pmix_server.hpp"
#include "run/mpi/with_mpi.hpp"
#include "run/output/termination_message.hpp"
#include "run/own_address.hpp"
#include "run/preload/preloader.hpp"
#include "run/snapshots/trainer_hook.hpp"
#include "run/unable.hpp"

namespace {
using namespace ddl;

// For a launch that cannot begin: the other nodes need not wait for it, and its platform shows why.
void announce_refusal(const plan::Requested& requested, const plan::HostFacts& facts, int exit_code,
                      const Error& error) {
    run::write_termination_message(plan::read_platform_plan(facts).failure_file, "ddlaunch: " + error.message + "\n");
    run::tell_coordinator(requested, facts, exit_code, error.message);
}

int perform(const cli::PrintText& command, commands::Orders& /*orders*/) {
    constexpr int kStandardOutput = 1;
    const std::size_t columns = command.is_help ? os::style_of(kStandardOutput).columns : 0;
    return commands::print(cli::fit_help(command.text, columns, plan::lookup(os::environment(), "COLUMNS").value));
}

int perform(const auto& subcommand, commands::Orders& orders) {
    return commands::perform(subcommand, run::host_facts(orders.words.front()));
}

int perform(const cli::Launch& command, commands::Orders& orders) {
    plan::HostFacts facts = run::host_facts(orders.words.front());
    facts.by_starter = static_cast<bool>(orders.lifeline);
    if (plan::names_hosts(command.requested) && !orders.step_options) {
        return commands::start_hosts(command.requested, facts, command.dry_run);
    }
    orders.words.front() = os::own_program();
    const auto step = plan::plan_own_step(command.requested, orders.step_options, orders.words, facts);
    if (!step) {
        return commands::complain(step.error());
    }
    if (step->has_value()) {
        return commands::run_own_step(**step, facts, command.dry_run);
    }
    Result<plan::LaunchPlan> plan = plan::make_plan(command.requested, facts);
    if (plan) {
        plan = run::with_mpi(std::move(*plan), facts);
    }
    if (plan) {
        plan = run::with_trainer_hook(std::move(*plan), facts);
    }
    if (!plan) {
        const int exit_code = commands::complain(plan.error());
        if (!command.dry_run && !orders.lifeline) {  // a starter hears the complaint itself
            announce_refusal(command.requested, facts, exit_code, plan.error());
        }
        return exit_code;
    }
    plan = run::with_quick_name(std::move(*plan), read_small_file("/etc/hosts").value_or(""));
    if (command.dry_run) {
        return commands::print(plan::describe(*plan, facts, run::try_preload(*plan)));
    }
    return plan->requeues ? commands::launch_with_requeue(*plan, facts)
                          : run::launch(*plan, std::move(orders.lifeline));
}

// Takes what is not for ddlaunch's parser out of the command line: variables, and the options of srun or mpirun.
Result<commands::Orders> without_foreign_args(commands::Orders orders) {
    for (const auto& [name, value] : cli::take_assignments(orders.words)) {
        ::setenv(name.c_str(), value.c_str(), 1);  // as if they had stood in front of ddlaunch
    }
    if (std::getenv("SLURM_JOB_ID") != nullptr && !plan::launcher_of_file(orders.words.front()) &&
        plan::is_in_allocation(run::host_facts(orders.words.front()))) {
        const auto options = plan::take_step_options(orders.words);
        if (!options) {
            return unexpected(options.error());
        }
        orders.step_options = *options;
    }
    return orders;
}

}  // namespace

int main(int argc, char** argv) {
    static_cast<void>(os::own_program());  // This notes the path before an upgrade can change it.
    if (argc == 4 && argv[1] == run::kServePmix) {
        run::serve_pmix(argv[2], argv[3]);
    }
    os::repair_inherited_state();
    Result<commands::Orders> orders = commands::take_orders({argv, argv + argc});
    if (orders) {
        orders = without_foreign_args(std::move(*orders));
    }
    const auto command =
        orders ? cli::parse(orders->words, os::environment(), run::yaml_module) : unexpected(orders.error());
    if (command) {
        return std::visit([&](const auto& c) { return perform(c, *orders); }, *command);
    }
    const int exit_code = commands::complain(command.error());
    if (orders && !orders->lifeline) {  // what a scheduler says of the job is known all the same
        announce_refusal(plan::Requested(), run::host_facts(orders->words.front()), exit_code, command.error());
    }
    return exit_code;
}
