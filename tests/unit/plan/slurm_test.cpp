// Slurm's variables as real clusters have set them (22.05: srun, sbatch, salloc, heterogeneous, PMI), and spoiled ones.
#include "plan/schedulers/slurm.hpp"

#include <gtest/gtest.h>

#include "unit/plan/slurm_environments.hpp"

namespace ddl::plan::testing {
namespace {

SlurmStep step_of(const Environment& environment) {
    const Result<SlurmPlace> place = read_slurm(environment);
    EXPECT_TRUE(place) << place.error().message;
    const auto* step = place ? std::get_if<SlurmStep>(&*place) : nullptr;
    EXPECT_NE(step, nullptr) << "no step";
    return step != nullptr ? *step : SlurmStep{};
}

SlurmAllocation allocation_of(const Environment& environment) {
    const Result<SlurmPlace> place = read_slurm(environment);
    EXPECT_TRUE(place) << place.error().message;
    const auto* found = place ? std::get_if<SlurmAllocation>(&*place) : nullptr;
    EXPECT_NE(found, nullptr) << "no allocation";
    return found != nullptr ? *found : SlurmAllocation{};
}

std::string refusal(const Environment& environment) {
    const Result<SlurmPlace> place = read_slurm(environment);
    return place ? "no error" : place.error().message;
}

TEST(Slurm, NothingWithoutSlurm) {
    EXPECT_EQ(read_slurm({"PATH=/usr/bin", "SLURM_CONF=/etc/slurm.conf"}), SlurmPlace{});
}

TEST(Slurm, SwitchesWhereATopologyPluginTellsThem) {
    const auto switches = [](const char* address, const char* pattern) {
        return step_of(
                   changed(srun_task(0), {{"SLURM_TOPOLOGY_ADDR", address}, {"SLURM_TOPOLOGY_ADDR_PATTERN", pattern}}))
            .switches;
    };
    EXPECT_EQ(switches("core.leaf7.n1", "switch.switch.node"), "core.leaf7");
    EXPECT_EQ(switches("n1", "node"), "");
    EXPECT_EQ(switches("n1.cluster.org", "node"), "");
    EXPECT_EQ(step_of(srun_task(0)).switches, "");
}

TEST(Slurm, PlaceInAStep) {
    const SlurmStep step = step_of(srun_task(1));
    EXPECT_EQ(step.name, "123.0");
    EXPECT_EQ(step.nodes, (std::vector<std::string>{"n1", "n2", "n3"}));
    EXPECT_EQ(step.node, 1);
    EXPECT_EQ(step.tasks, 3);
    EXPECT_EQ(step.port, 20'000 + 4 * (123 * 31 % 2'500));
    EXPECT_EQ(step.gpus, 0);
}

TEST(Slurm, StepOfAPartOfTheJob) {
    const Environment environment = changed(srun_task(0), {{"SLURM_STEP_ID", "7"},
                                                           {"SLURM_STEP_NODELIST", "n3"},
                                                           {"SLURM_STEP_NUM_NODES", "1"},
                                                           {"SLURM_STEP_NUM_TASKS", "1"},
                                                           {"SLURM_STEP_TASKS_PER_NODE", "1"},
                                                           {"SLURMD_NODENAME", "n3"}});
    const SlurmStep step = step_of(environment);
    EXPECT_EQ(step.name, "123.7");
    EXPECT_EQ(step.nodes, std::vector<std::string>{"n3"});
    EXPECT_EQ(step.node, 0);
}

TEST(Slurm, OldNamesOfJobAndStep) {
    const SlurmStep step = step_of(changed(srun_task(2), {{"SLURM_JOB_ID", nullptr}, {"SLURM_STEP_ID", nullptr}}));
    EXPECT_EQ(step.name, "123.0");
}

TEST(Slurm, ComponentsOfOneStepCountAsOneList) {
    const SlurmStep step = step_of(heterogeneous_task(2));
    EXPECT_EQ(step.nodes.size(), 3U);
    EXPECT_EQ(step.node, 2);
}

TEST(Slurm, SeveralTasksPerNodeAreCounted) {
    const SlurmStep step = step_of(changed(srun_task(0), {{"SLURM_STEP_NUM_TASKS", "24"}}));
    EXPECT_EQ(step.tasks, 24);
}

TEST(Slurm, NameTellsTheNodeBeforeItsNumber) {
    EXPECT_EQ(step_of(changed(srun_task(0), {{"SLURMD_NODENAME", "n3"}})).node, 2);
    EXPECT_EQ(step_of(changed(srun_task(2), {{"SLURMD_NODENAME", "container"}})).node, 2);
    EXPECT_EQ(step_of(changed(srun_task(2), {{"SLURMD_NODENAME", nullptr}})).node, 2);
    EXPECT_EQ(step_of(changed(srun_task(2), {{"SLURM_NODEID", nullptr}})).node, 2);
}

struct GpuCase {
    const char* on_node;
    const char* of_step;
    int count;
    const char* variable;
};

TEST(Slurm, Gpus) {
    const std::vector<GpuCase> cases = {
        {"4", nullptr, 4, "SLURM_GPUS_ON_NODE"},
        {"2", "0,1,2,3", 2, "SLURM_GPUS_ON_NODE"},
        {nullptr, "0,1,5", 3, "SLURM_STEP_GPUS"},
        {nullptr, "0-3,8", 5, "SLURM_STEP_GPUS"},
        {"0", nullptr, 0, ""},
        {"a100:4", "1", 1, "SLURM_STEP_GPUS"},
        {nullptr, "3-1", 0, ""},
        {nullptr, "0-99999999", 0, ""},
        {nullptr, "GPU-1f", 0, ""},
        {nullptr, "", 0, ""},
    };
    for (const GpuCase& one : cases) {
        const SlurmStep step =
            step_of(changed(srun_task(0), {{"SLURM_GPUS_ON_NODE", one.on_node}, {"SLURM_STEP_GPUS", one.of_step}}));
        const std::string what = std::string(one.on_node ? one.on_node : "-") + " " + (one.of_step ? one.of_step : "-");
        EXPECT_EQ(step.gpus, one.count) << what;
        EXPECT_EQ(step.gpus_variable, one.variable) << what;
    }
}

TEST(Slurm, BatchScriptIsNoStepThoughItHasAProcessNumber) {
    EXPECT_EQ(allocation_of(batch_script()), (SlurmAllocation{"2", 3, 1}));
}

TEST(Slurm, ShellOfSalloc) {
    EXPECT_EQ(allocation_of(salloc_shell()), (SlurmAllocation{"3", 2, 1}));
}

TEST(Slurm, InteractiveStepIsAShellOfTheWholeJob) {
    EXPECT_EQ(allocation_of(interactive_step()), (SlurmAllocation{"4", 2, 1}));
}

TEST(Slurm, ShellOfAHeterogeneousJobHasANodePerComponentAtLeast) {
    const Environment environment =
        changed(salloc_shell(), {{"SLURM_HET_SIZE", "3"}, {"SLURM_JOB_NUM_NODES", "1"}, {"SLURM_NNODES", "1"}});
    EXPECT_EQ(allocation_of(environment), (SlurmAllocation{"3", 3, 3}));
}

TEST(Slurm, ShellWithoutACountIsTakenForOneNode) {
    EXPECT_EQ(allocation_of({"SLURM_JOB_ID=9"}), (SlurmAllocation{"9", 1, 1}));
    EXPECT_EQ(allocation_of({"SLURM_JOB_ID=9", "SLURM_NNODES=x", "SLURM_STEP_ID=batch"}), (SlurmAllocation{"9", 1, 1}));
}

struct Spoiled {
    const char* name;
    const char* value;  // nullptr: taken away
    const char* blamed;
};

TEST(Slurm, HalfAStepIsRefusedNamingWhatIsMissing) {
    const std::vector<Spoiled> cases = {
        {"SLURM_STEP_NODELIST", nullptr, "SLURM_STEP_NODELIST: is not set"},
        {"SLURM_STEP_NUM_NODES", nullptr, "SLURM_STEP_NUM_NODES: is not set"},
        {"SLURM_STEP_NUM_TASKS", nullptr, "SLURM_STEP_NUM_TASKS: is not set"},
        {"SLURM_STEP_NUM_NODES", "4", "names 3 nodes, but SLURM_STEP_NUM_NODES says 4"},
        {"SLURM_STEP_NUM_NODES", "three", "SLURM_STEP_NUM_NODES: "},
        {"SLURM_STEP_NUM_NODES", "0", "SLURM_STEP_NUM_NODES: "},
        {"SLURM_STEP_NUM_TASKS", "-1", "SLURM_STEP_NUM_TASKS: "},
        {"SLURM_STEP_NODELIST", "n[1-", "SLURM_STEP_NODELIST: "},
        {"SLURM_JOB_ID", "x", "SLURM_JOB_ID: \"x\" is not a job number"},
    };
    for (const Spoiled& one : cases) {
        const std::string message = refusal(changed(srun_task(0), {{one.name, one.value}}));
        EXPECT_NE(message.find(one.blamed), std::string::npos) << one.name << ": " << message;
        EXPECT_EQ(message.find('\n'), std::string::npos) << message;
    }
}

TEST(Slurm, NodeThatIsNowhereInTheListIsRefused) {
    const Environment stranger = changed(srun_task(0), {{"SLURMD_NODENAME", "x9"}, {"SLURM_NODEID", "3"}});
    EXPECT_NE(refusal(stranger).find("SLURM_NODEID: "), std::string::npos) << refusal(stranger);
    const Environment nobody = changed(srun_task(0), {{"SLURMD_NODENAME", nullptr}, {"SLURM_NODEID", nullptr}});
    EXPECT_NE(refusal(nobody).find("SLURM_NODEID: is not set"), std::string::npos) << refusal(nobody);
}

}  // namespace
}  // namespace ddl::plan::testing
