// What the coordinator says of nodes that do not come, of another job at its port, and of hosts of one name.

#include <gmock/gmock.h>
#include <gtest/gtest.h>

#include "unit/core/coordinator_harness.hpp"

namespace ddl::core {
namespace {

using ::testing::HasSubstr;

struct Visitor {
    const char* name;
    void (*change)(wire::Hello&);
    const char* reason;  // null: welcome
};

TEST(CoordinatorWaiting, TellsAnotherJobFromAnotherCommandLine) {
    const Visitor kVisitors[] = {
        {"the same", [](wire::Hello&) {}, nullptr},
        {"another program",
         [](wire::Hello& h) { h.node.program.name = "finetune.py", h.terms.command_digest = "other"; },
         "another job runs at this port: n1 runs finetune.py, but n0 runs train.py; try --rdzv-endpoint h0:29401 on "
         "all "
         "nodes of the new job. If both programs belong to one job, give them the same --rdzv-id"},
        {"another program that asks for other values, too",
         [](wire::Hello& h) { h.node.program.name = "finetune.py", h.terms.max_nodes = 9; },
         "another job runs at this port: n1 runs finetune.py, but n0 runs train.py; try --rdzv-endpoint h0:29401 on "
         "all "
         "nodes of the new job. If both programs belong to one job, give them the same --rdzv-id"},
        {"other arguments",
         [](wire::Hello& h) {
             h.node.program.words = {1, 3}, h.terms.command_digest = "other";
         },
         "the arguments of train.py on n1 differ from those on n0, first at argument 2; use the same command on all "
         "nodes, or add --rdzv-id=NAME on all of them to allow different ones"},
        {"another id of the same program", [](wire::Hello& h) { h.terms.job_id = "x", h.terms.job_id_typed = true; },
         "--rdzv-id is x on n1 but job on n0; try --rdzv-id job on n1"},
    };
    for (const Visitor& visitor : kVisitors) {
        CoordinatorSettings settings = coordinator_settings();
        settings.self.port = 29400;
        CoordinatorHarness coordinator(settings);
        const auto hello = [&coordinator](int peer) {
            wire::Hello made = coordinator.hello(peer);
            made.node.program = {"train.py", {1, 2}, "abc", 100, 0};
            return made;
        };
        coordinator.arrive(0);
        coordinator.say(0, hello(0));
        coordinator.arrive(1);
        wire::Hello other = hello(1);
        visitor.change(other);
        coordinator.say(1, other);
        if (visitor.reason == nullptr) {
            EXPECT_EQ(coordinator.sent<wire::Welcome>(1).job_id, "job");
        } else {
            EXPECT_EQ(coordinator.sent<wire::Refused>(1).reason, visitor.reason) << visitor.name;
        }
    }
}

TEST(CoordinatorWaiting, AddsTheAddressWhereHostsHaveOneName) {
    CoordinatorHarness coordinator;
    const auto join = [&coordinator](int peer) {
        coordinator.arrive(peer);
        wire::Hello hello = coordinator.hello(peer);
        hello.node.name = "trainer";
        coordinator.say(peer, hello);
        return coordinator.say(peer, CoordinatorHarness::ready(peer));
    };
    join(0);
    join(1);
    join(2);
    coordinator.say(1, CoordinatorHarness::failed(1, 1));
    EXPECT_THAT(coordinator.sent<wire::Stop>(0).why, HasSubstr("rank 1 on trainer (10.0.0.2)"));
}

TEST(CoordinatorWaiting, IgnoresTheLauncherOfAnotherJob) {
    CoordinatorSettings settings = coordinator_settings();
    settings.terms.job_id_typed = true;
    settings.node_names = {"n0", "n1"};
    CoordinatorHarness coordinator(settings);
    coordinator.gather();
    coordinator.arrive(5);
    EXPECT_EQ(coordinator.say(5, wire::Unable{"night", "n1", 2, "no such file"}), "drop 5");
    coordinator.arrive(5);
    EXPECT_THAT(coordinator.say(5, wire::Unable{"job", "n1", 2, "no such file"}), HasSubstr("0:job_over 2"));
}

// With as many nodes as there are, a node that cannot come leaves the others enough.
TEST(CoordinatorWaiting, GoesOnWhileEnoughNodesCanCome) {
    CoordinatorSettings settings = coordinator_settings();
    settings.node_names = {"n0", "n1", "n2"};
    CoordinatorHarness coordinator(settings);
    coordinator.gather();
    coordinator.arrive(5);
    EXPECT_EQ(coordinator.say(5, wire::Unable{"", "n1", 2, "no such file"}), "drop 5, 0:notice");
    coordinator.arrive(5);
    EXPECT_THAT(coordinator.say(5, wire::Unable{"", "n2", 2, "no such file"}), HasSubstr("0:job_over 2"));
}

// Runs round 1 in a Slurm step that has two tasks on each of h1 and h2.
CoordinatorHarness step_of_four_tasks(Duration rejoin_timeout = std::chrono::seconds(60)) {
    CoordinatorSettings settings = coordinator_settings();
    settings.terms.min_nodes = settings.terms.max_nodes = 4;
    settings.terms.rejoin_timeout = rejoin_timeout;
    settings.node_names = {"h1", "h1", "h2", "h2"};
    CoordinatorHarness job(settings);
    for (int task = 0; task < 4; ++task) {
        wire::Hello hello = job.hello(task);
        hello.node.name = settings.node_names[static_cast<std::size_t>(task)];
        hello.node.requested_rank = task;
        job.arrive(task);
        job.say(task, hello);
        EXPECT_THAT(job.said(), HasSubstr(task == 0 ? "" : "a task on node " + hello.node.name));
        job.say(task, CoordinatorHarness::ready(task));
    }
    return job;
}

// Lets task 2 exit, and the other tasks end their workers.
void lose_task_2(CoordinatorHarness& job) {
    job.gone(2);
    for (const int task : {0, 1, 3}) {
        job.say(task, CoordinatorHarness::ready(task, 1));
    }
}

TEST(CoordinatorWaiting, DoesNotCallTasksNodes) {
    CoordinatorHarness job = step_of_four_tasks();
    job.step(SnapshotNeeds{true, 4, 4, "flat buffers"});
    lose_task_2(job);
    job.gone(1);
    EXPECT_EQ(
        job.said(),
        "a task on node h1 left (closed): 2 of 4 tasks on 2 nodes present; missing 2 tasks: h1 (closed); 60 s left\n");
}

TEST(CoordinatorWaiting, EndsAtOnceIfTheStepHasNoSpareForASickNode) {
    CoordinatorHarness job = step_of_four_tasks();
    job.say(2, wire::Leaving{.unfit = "ECC errors"});
    lose_task_2(job);
    EXPECT_EQ(job.sent<wire::JobOver>(0).exit_code, kExitTooFewNodes);
    EXPECT_THAT(job.sent<wire::JobOver>(0).why,
                ::testing::EndsWith(": 3 of 4 tasks on 2 nodes present; missing 1 task: h2 (ECC errors)"));
}

TEST(CoordinatorWaiting, ASickCoordinatorDoesNotHandOverAStepWithoutASpare) {
    CoordinatorHarness job = step_of_four_tasks();
    job.say(0, wire::Leaving{.unfit = "ECC errors"});
    EXPECT_THAT(job.sent<wire::JobOver>(1).why, HasSubstr("node h1 was removed as faulty (ECC errors); no "));
}

TEST(CoordinatorWaiting, AwaitsAReplacementForASickNodeUnderALongerRejoinTimeout) {
    CoordinatorHarness job = step_of_four_tasks(std::chrono::seconds(61));
    job.say(2, wire::Leaving{.unfit = "ECC errors"});
    lose_task_2(job);
    job.advance(std::chrono::seconds(10));
    job.step(TimePassed{});
    EXPECT_THAT(job.sent<wire::Notice>(0).message.line(),
                ::testing::EndsWith("3 of 4 tasks on 2 nodes present; missing 1 task, rank 2; 51 s left"));
}

TEST(CoordinatorWaiting, ASpareFromOutsideTheStepReplacesASickNode) {
    CoordinatorHarness job = step_of_four_tasks();
    job.join(4);
    job.say(2, wire::Leaving{.unfit = "ECC errors"});
    lose_task_2(job);
    EXPECT_EQ(job.count_sent<wire::JobOver>(0), 0);
}

TEST(CoordinatorWaiting, NamesWhyANodeWasLostIfItCouldSay) {
    CoordinatorHarness coordinator;
    coordinator.run();
    coordinator.say(1, wire::Unable{"", "n1", 68, "worker store: no port is left"});
    coordinator.gone(1);
    EXPECT_THAT(coordinator.sent<wire::Stop>(0).why,
                HasSubstr("node n1 was lost (it exited with code 68: worker store: no port is left)"));
}

}  // namespace
}  // namespace ddl::core
