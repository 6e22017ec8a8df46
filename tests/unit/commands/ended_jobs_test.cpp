#include "commands/ended_jobs.hpp"

#include <gmock/gmock.h>
#include <gtest/gtest.h>

#include "base/text.hpp"
#include "core/rounds/restart_policy.hpp"
#include "run/ended/job_record.hpp"
#include "run/output/hints.hpp"
#include "run/workers/core_dump.hpp"

namespace ddl::commands {
namespace {

using ::testing::HasSubstr;
using ::testing::Not;

std::string ended_text(const std::string& id, const std::vector<std::string>& records) {
    plan::AskJob command;
    command.job = id;
    return describe_ended_jobs(command, records).text;
}

TEST(EndedJobs, AreFoundByEachOfSlurmsIds) {
    const std::string task = R"({"job_id": "a", "slurm_step": "13.1", "slurm_task": "11_2"})";
    for (const char* id : {"a", "13", "13.1", "11", "11_2", "11_2.1", "12+1"}) {
        EXPECT_THAT(ended_text(id, {task}), HasSubstr("job a ")) << id;
    }
    for (const char* id : {"b", "1", "13.0", "11.1", "11_1", "11_2.batch", "12+0"}) {
        EXPECT_EQ(ended_text(id, {task}), "") << id;
    }
}

TEST(EndedJobs, AShareIsNoWholeSnapshot) {
    const std::string record = run::job_record_text(
        {{"job_id", "a"}}, R"({"exit_code": 66, "disk_step": 9, "snapshot_directory": "d", "shares": [{"step": 10}]})");
    const std::string text = ended_text("a", {record});
    EXPECT_THAT(text, HasSubstr("step 10 is on disk if"));
    EXPECT_THAT(text, HasSubstr("otherwise step 9"));
    EXPECT_THAT(text, HasSubstr("cannot tell if the other nodes have ended"));
}

TEST(EndedJobs, TheAdviceCoversAChangedProgramAndAFullDisk) {
    EXPECT_THAT(ended_text("a", {R"({"job_id": "a", "exit_code": 1, "disk_step": 9})"}), HasSubstr("--resume=latest"));
    const std::string stop = R"({"job_id": "a", "exit_code": 66, "stopped_by": "signal", "last_write_error": "full", )";
    EXPECT_THAT(ended_text("a", {stop + R"("last_step": 9})"}), HasSubstr("can be written"));
    EXPECT_THAT(ended_text("a", {stop + R"("last_step": 9, "disk_step": 9})"}), Not(HasSubstr("can be written")));
}

TEST(EndedJobs, ADamagedRecordCastsDoubtOnOlderOnes) {
    const std::string good = R"({"job_id": "a", "exit_code": 0, "why": "\u001b[2J", "time": [], "node": {}})";
    for (const char* damaged : {"", "[]", "7", R"({"job_id": "a)"}) {
        EXPECT_THAT(ended_text("a", {damaged, good}), HasSubstr("unreadable"));
        EXPECT_THAT(ended_text("a", {good, damaged}), Not(HasSubstr("unreadable")));
    }
    EXPECT_THAT(ended_text("a", {good}), Not(HasSubstr("\x1b")));
}

TEST(EndedJobs, TheLastOneComesFirstAndFitsTheTerminal) {
    const std::string last = R"({"job_id": "b", "exit_code": 1, "max_nodes": "1", "error": "KeyError: 'x'"})";
    const std::string text =
        describe_ended_jobs({}, {last, R"({"job_id": "a", "exit_code": 0})"}, {.columns = 50}).text;
    EXPECT_THAT(text, ::testing::StartsWith("job b failed with exit code 1\n  error      KeyError: 'x'\n"));
    EXPECT_THAT(text, HasSubstr("finished"));
    for (const std::string_view line : split(text, '\n')) {
        EXPECT_LE(line.size(), 50U);
    }
}

TEST(EndedJobs, AreFoundByTheStartOfAnIdUnlessItNamesAHost) {
    using Word = EndedJobs::Word;
    const std::vector<std::string> records{R"({"job_id": "node10", "why": "ten"})",
                                           R"({"job_id": "node1", "why": "one"})",
                                           R"({"job_id": "gpu7-a", "node": "gpu7.lab"})", R"({"job_id": "12345.0"})"};
    const std::map<std::string, Word> words{{"node1", Word::kId},        {"node", Word::kStartOfId},
                                            {"gpu7-", Word::kStartOfId}, {"gpu7", Word::kOther},
                                            {"nod", Word::kOther},       {"1234", Word::kOther}};
    for (const auto& [word, expected] : words) {
        plan::AskJob command;
        command.job = word;
        EXPECT_EQ(describe_ended_jobs(command, records).word, expected) << word;
    }
    EXPECT_THAT(ended_text("node1", records), Not(HasSubstr("node10")));
    EXPECT_THAT(ended_text("node", records),
                ::testing::AllOf(HasSubstr("Several"), HasSubstr("node10"), HasSubstr("node1 ")));
}

TEST(EndedJobs, ThePlaceIsInTheProgramsOwnCode) {
    wire::Death death;
    death.status = 1;
    death.stderr_tail = {
        "[rank1]: Traceback (most recent call last):", R"([rank1]:   File "/a/train.py", line 9, in main)",
        R"([rank1]:   File "/usr/lib/python3.11/os.py", line 5, in get)", "[rank1]: KeyError: 'x'"};
    EXPECT_EQ(run::failure_record(death),
              (run::JobRecord{{"error", "KeyError: 'x'"},
                              {"place", "main (/a/train.py:9), inside get (/usr/lib/python3.11/os.py:5)"}}));
    death.kind = wire::DeathKind::kSignalled;
    death.stderr_tail = {"Fatal Python error: Segmentation fault", "Thread 0x1 (most recent call first):",
                         R"(  File "other.py", line 1 in wait)",   "Current thread 0x2 (most recent call first):",
                         R"(  File "a.py", line 3 in load)",       R"(  File "a.py", line 4 in main)"};
    EXPECT_EQ(run::failure_record(death)["place"], "load (a.py:3)");
    death.stderr_tail = {"any other output"};
    death.stack.frames = {{"memcpy", "libc.so.6"}, {"load", "train", "data.cpp", 5}, {"main", "train", "main.cpp", 9}};
    EXPECT_EQ(run::failure_record(death),
              (run::JobRecord{{"error", ""}, {"place", "load at data.cpp:5, inside libc.so.6"}}));
}

wire::Death exit_after(std::vector<std::string> stderr_tail) {
    wire::Death death;
    death.status = 1;
    death.stderr_tail = std::move(stderr_tail);
    return death;
}

TEST(EndedJobs, TheErrorOfACheckingMacroIsKept) {
    const std::vector<std::vector<std::string>> outputs{
        {"CUDA error at attention.cu:77: an illegal memory access was encountered"},
        {"Failed: NCCL error train.cu:9 'invalid usage'", "exiting"},
        {"GPUassert: out of memory train.cu 9"},
        {"gemm.cu:40: CUBLAS_STATUS_NOT_SUPPORTED"},
        {"h0: Test CUDA failure common.cu:12 'invalid device ordinal'", " .. h0 pid 7: Test failure common.cu:500"},
        {"cannot write the checkpoint: No space left on device"},
        {"train.py: error: unrecognized arguments: --typo"}};
    for (const std::vector<std::string>& output : outputs) {
        wire::Death death = exit_after(output);
        death.stderr_tail.insert(death.stderr_tail.begin(), "step 1");
        EXPECT_EQ(run::failure_record(death)["error"], output.front());
    }
    wire::Death on_stdout = exit_after({"a note"});
    on_stdout.stdout_tail = {"[CUDA ERROR] at file a.cu:3:", "out of memory"};
    EXPECT_EQ(run::failure_record(on_stdout)["error"], "[CUDA ERROR] at file a.cu:3: out of memory");
    EXPECT_THAT(run::hint_for(on_stdout, ""), HasSubstr("GPU's memory"));
    for (const char* line : {"using CUDA device 0", "Warning: cuDNN failed, so the slow path is used", "loss 0.3",
                             "epoch 3 on cuda:0: test error 0.12"}) {
        EXPECT_EQ(run::failure_record(exit_after({line}))["error"], "") << line;
    }
}

TEST(EndedJobs, AHangIsToldAlsoIfTheJobWasKilled) {
    run::JobRecord record = run::stall_record(
        {Instant{}, Instant{} + std::chrono::seconds(425), true, "rank 1 is late", "rank 1 is in load"});
    record["job_id"] = "a";
    for (const char* result : {"", R"({"exit_code": 66, "stopped_by": "signal"})"}) {
        const std::string text = ended_text("a", {run::job_record_text(record, result)});
        EXPECT_THAT(text, HasSubstr("had hung for 7m 05s: rank 1 is late\n  where      rank 1 is in load\n"));
        EXPECT_EQ(text.find("--hang-timeout") != std::string::npos, *result != '\0');
    }
}

TEST(EndedJobs, AStopWithCodeZeroIsNoFinish) {
    const std::string text =
        ended_text("a", {R"({"job_id": "a", "exit_code": 0, "stopped_by": "signal", "max_nodes": "1"})"});
    EXPECT_THAT(text, ::testing::AllOf(HasSubstr("was stopped"), HasSubstr("again")));
}

TEST(EndedJobs, TheCoreDumpIsWhereTheKernelsPatternSays) {
    const auto place = [](const char* pattern, bool uses_pid = false, int pid = 71) {
        return run::core_dump_place({pattern, uses_pid, pid, 11, "/run7"});
    };
    EXPECT_EQ(place("core"), "/run7/core");
    EXPECT_EQ(place("core", true), "/run7/core.71");
    EXPECT_EQ(place("core", true, 0), "/run7/core.*");
    EXPECT_EQ(place("/cores/%e.%p.%s.%%%", true), "/cores/*.71.11.%");
    EXPECT_THAT(place("|/usr/lib/systemd/systemd-coredump %P %u"), ::testing::EndsWith("coredumpctl info 71"));
    EXPECT_THAT(place("|/usr/share/apport/apport -p%p"), HasSubstr("/var/lib/apport/coredump/core.*.71.*"));
    EXPECT_THAT(place("|/usr/libexec/abrt-hook-ccpp %s"), ::testing::EndsWith(" /usr/libexec/abrt-hook-ccpp"));
}

TEST(EndedJobs, TheReasonQuotesNobody) {
    wire::JobOver over;
    over.why = "rank 0 gave up: hush";
    EXPECT_EQ(run::unquoted_reason(over), "rank 0 gave up");
    wire::Death& death = over.deaths.emplace_back();
    death.kind = wire::DeathKind::kNodeLost;
    death.status = core::kExitTooFewNodes;
    const std::string plain = core::describe(death);
    death.message = "hush";
    over.why = core::describe(death) + "; then it gave up (hush)";
    EXPECT_EQ(run::unquoted_reason(over), plain + "; then it gave up");
}

}  // namespace
}  // namespace ddl::commands
