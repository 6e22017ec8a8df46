#include "plan/node_test.hpp"

#include "base/text.hpp"
#include "plan/program/program_check.hpp"
#include "plan/program/python_choice.hpp"
#include "plan/quoted.hpp"
#include "plan/worker_environment.hpp"

namespace ddl::plan {

void derive_node_test(Asked& asked, const HostFacts& host, LaunchPlan& plan) {
    const std::vector<std::string>& argv = plan.program.argv;
    const bool only = (argv.size() == 2 || argv.size() == 3) && argv[0] == kOwnProgram && argv[1] == kSelfTestWorker;
    if (!only && !asked.on(Flag::kTestFirst)) {
        return asked.note_no_effect(Flag::kTestFailOn);
    }
    TestPlan& test = plan.test;
    test.when = only ? NodeTest::kOnly : NodeTest::kFirst;
    test.fail_on = asked.given(Flag::kTestFailOn) ? asked.text(Flag::kTestFailOn) : "error";
    if (test.fail_on != "error" && test.fail_on != "warning" && test.fail_on != "never") {
        asked.refuse(Flag::kTestFailOn, plan::quoted(test.fail_on) + " is not one of error, warning, never");
    }
    if (only) {
        plan.program.target = argv.size() == 3 ? argv[2] : "";
        const FileFacts file = argv.size() == 3 ? host.probe(argv[2]) : FileFacts();
        if (argv.size() == 3 && !file.exists && !host.is_another) {
            asked.refuse("test: " + plan::quoted(argv[2]) +
                         ": no such file; name the job's program or script, or none");
        }
        const std::optional<Python> python = find_python(asked, host);
        test.python = python && !is_elf(file.first_bytes) ? python->path : "";
        return;
    }
    test.python = plan.program.python_source.empty() ? "" : argv.front();
    // Include --test-first in the digest by which nodes compare their command lines. A node without the flag is then
    // detected as a mismatch, instead of leaving the other nodes waiting for it in the test.
    plan.rendezvous.command_digest = digest(plan.rendezvous.command_digest + spelling(Flag::kTestFirst));
}

std::vector<std::string> test_arguments(const LaunchPlan& plan, const RankPlace& place,
                                        const std::vector<std::string>& inherited) {
    std::vector<std::string> words = {std::string(kOwnProgram), std::string(kSelfTestWorker)};
    const auto tell = [&words](std::string_view name, std::string_view value) {
        words.push_back(std::string(name).append("=").append(value));
    };
    // Compute the test's variables from a plan with torchrun's variables and without virtual local ranks, so that the
    // test worker learns its real rank and sees all devices of the node.
    LaunchPlan plain = plan;
    plain.worker_variables = WorkerVariables::kTorchrun;
    plain.virtual_local_rank = false;
    plain.gpus_per_worker = 0;
    for (const Variable& variable : round_environment(plain, place)) {
        tell(variable.name, variable.value);
    }
    std::string devices = "all";
    for (const Variable& variable : worker_environment(plain, place, inherited)) {
        devices = variable.name == "CUDA_VISIBLE_DEVICES" ? variable.value : devices;
    }
    tell("devices", devices);
    if (plan.gpus_per_worker > 0) {
        tell("gpus-per-worker", std::to_string(plan.gpus_per_worker));
    }
    tell("node", plan.node_name);
    tell("address", plan.rendezvous.local_addr);
    tell("fail-on", plan.test.fail_on);
    tell("python", plan.test.python);
    if (plan.worker_store == WorkerStore::kWorker) {
        tell("serve", plan.loopback_only ? "loopback" : "everywhere");
    }
    tell("file", plan.program.target);
    if (plan.test.when == NodeTest::kFirst) {
        // Testing NCCL is slow, and the program may not use NCCL. So --test-first tests it only if the user has asked
        // to fail even on warnings.
        tell("nccl", plan.test.fail_on == "warning" ? "on" : "off");
        words.emplace_back("--");
        const std::vector<std::string> program = worker_arguments(plan, place.local_rank);
        words.insert(words.end(), program.begin(), program.end());
    }
    return words;
}

}  // namespace ddl::plan
