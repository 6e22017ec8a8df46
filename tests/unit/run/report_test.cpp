#include "run/output/report.hpp"

#include <gmock/gmock.h>
#include <gtest/gtest.h>

#include <cerrno>
#include <csignal>

#include <nlohmann/json.hpp>

#include "base/message_layout.hpp"
#include "base/text.hpp"
#include "support/stack_text.hpp"

namespace ddl::run {
namespace {

using namespace std::chrono_literals;
using ::testing::HasSubstr;
using ::testing::Not;

wire::Death death(int rank, wire::DeathKind kind, int status) {
    wire::Death result;
    result.kind = kind;
    result.rank = rank;
    result.local_rank = rank % 4;
    result.node = "n1";
    result.pid = 400 + rank;
    result.status = status;
    return result;
}

wire::JobOver over(int exit_code, wire::ExitOrigin origin, std::vector<wire::Death> deaths, std::string why = "") {
    wire::JobOver result;
    result.exit_code = exit_code;
    result.origin = origin;
    result.deaths = std::move(deaths);
    result.why = std::move(why);
    return result;
}

std::string last_line(const std::string& report) {
    EXPECT_EQ(report.back(), '\n');
    return std::string(split(trim(report), '\n').back());
}

constexpr os::WallTime kNow{1798131921s};

std::string report_of(const wire::JobOver& over) {
    return render(failure_report(over, over.exit_code, kNow));
}

std::string report_of(const wire::Death& first) {
    return report_of(over(1, wire::ExitOrigin::kWorker, {first}));
}

TEST(FailureReport, TellsWhatTheWorkersOfARoundThatHungWereDoing) {
    wire::Death first = death(3, wire::DeathKind::kHung, SIGABRT);
    first.message = "in section 'step' for 12.0 s, limit 10 s";
    wire::JobOver end = over(134, wire::ExitOrigin::kWorker, {first});
    end.traces = {{{3}, wire::parse_stack("(stack by gdb): load")},
                  {{0, 1, 2}, wire::parse_stack("(stack by gdb): poll < barrier")}};
    const std::string report = report_of(end);
    EXPECT_THAT(report, HasSubstr("hung and was stopped: in section 'step' for 12.0 s, limit 10 s\n"));
    EXPECT_THAT(report, HasSubstr("what the ranks were doing:\nddlaunch:     rank 3 (stack by gdb):\n"
                                  "ddlaunch:       load\n"
                                  "ddlaunch:     ranks 0-2 (stack by gdb):\n"
                                  "ddlaunch:       barrier\nddlaunch:       poll\n"));
    EXPECT_THAT(report, Not(HasSubstr("stderr")));
    EXPECT_THAT(result_json(end), HasSubstr("\"what\": \"(stack by gdb): load\""));
}

TEST(FailureReport, BlamesNobodyForASilentJob) {
    wire::Death silence;
    silence.kind = wire::DeathKind::kHung;
    silence.status = SIGABRT;
    silence.message = "silence for 600 s";
    const std::string report = report_of(silence);
    EXPECT_THAT(report, HasSubstr("first failure: the job hung and was stopped: silence for 600 s"));
    EXPECT_EQ(last_line(report), "ddlaunch: exit code 1: the job hung");
}

TEST(FailureReport, NamesTheFirstCauseAndWhoDecided) {
    wire::Death first = death(3, wire::DeathKind::kExited, 7);
    first.stderr_tail = {"Traceback", "ValueError: no weights"};
    first.age = 2s;
    wire::Death later = death(5, wire::DeathKind::kExited, 1);
    later.age = 1750ms;
    const std::string report = report_of(over(7, wire::ExitOrigin::kWorker, {first, later}));
    EXPECT_EQ(report.rfind("ddlaunch: " + os::time_of_day(kNow - 2s) +
                               " first failure: rank 3 on n1 (pid 403) exited with code 7\n",
                           0),
              0U)
        << report;
    EXPECT_THAT(report, HasSubstr("    Traceback\n"));
    EXPECT_THAT(report, HasSubstr("    ValueError: no weights\n"));
    EXPECT_THAT(report, HasSubstr("\nddlaunch:   " + os::time_of_day(kNow - 2s) +
                                  ", 0.250 s later: rank 5 on n1 (pid 405) exited with code 1\n"));
    EXPECT_EQ(last_line(report), "ddlaunch: exit code 7: rank 3 on n1 failed");
}

TEST(FailureReport, LauncherDecisionsBeginWithTheirReason) {
    const std::string report = report_of(over(64, wire::ExitOrigin::kLauncher, {}, "join timeout after 600 s"));
    EXPECT_EQ(report, "ddlaunch: exit code 64: join timeout after 600 s\n");
    const std::string with_death =
        report_of(over(65, wire::ExitOrigin::kLauncher, {death(1, wire::DeathKind::kSignalled, SIGKILL)}, "why"));
    EXPECT_THAT(with_death, HasSubstr("was killed by SIGKILL"));
    EXPECT_EQ(last_line(with_death), "ddlaunch: exit code 65: why");
    EXPECT_EQ(report_of(over(0, wire::ExitOrigin::kSuccess, {})),
              "ddlaunch: exit code 0: every rank exited with code 0\n");
    EXPECT_EQ(report_of(over(3, wire::ExitOrigin::kWorker, {}, "w")), "ddlaunch: exit code 3: a worker failed; w\n");
}

TEST(FailureReport, NamesTheExitStatusWhereItIsAnother) {
    EXPECT_EQ(render(failure_report(over(7, wire::ExitOrigin::kWorker, {}, "w"), 67)),
              "ddlaunch: exit code 7, which ddlaunch returns as 67 (see --exit-code): a worker failed; w\n");
}

TEST(FailureReport, EveryLineIsMarkedAsOurs) {
    wire::Death first = death(3, wire::DeathKind::kExited, 7);
    first.message = "Traceback\n  File\nError";
    first.stderr_tail = {"x"};
    const std::string report = report_of(first);
    for (const std::string_view line : split(trim(report), '\n')) {
        EXPECT_EQ(line.rfind("ddlaunch: ", 0), 0U) << line;
    }
}

TEST(FailureReport, ShowsTheErrorFileAndDoesNotSayThingsTwice) {
    wire::Death first = death(0, wire::DeathKind::kExited, 1);
    first.message = "ValueError: x";
    EXPECT_THAT(report_of(first), HasSubstr("exited with code 1: ValueError: x\n"));
    first.message = "Traceback\n  File a\nValueError: x";
    first.stderr_tail = {"unrelated", "ValueError: x"};
    const std::string report = report_of(first);
    EXPECT_THAT(report, HasSubstr("its error file says:\nddlaunch:     Traceback\n"));
    EXPECT_THAT(report, Not(HasSubstr("unrelated")));
    first.stderr_tail = {"something else"};
    EXPECT_THAT(report_of(first), HasSubstr("something else"));
}

TEST(FailureReport, OfWhoWasEndedLeavesTheExitCodeToTheNextCause) {
    wire::Death first = death(1, wire::DeathKind::kSignalled, SIGTERM);
    first.told_to_end = true;
    first.message = "Traceback (most recent call last):\n  File a\nValueError: x";
    first.stderr_tail = {"[rank1]: Traceback (most recent call last):", "[rank1]:   File a", "[rank1]: ValueError: x"};
    wire::Death survivor = death(0, wire::DeathKind::kExited, 1);
    survivor.stderr_tail = {"RuntimeError: Connection closed by peer"};
    wire::JobOver end;
    end.exit_code = 1;
    end.origin = wire::ExitOrigin::kWorker;
    end.deaths = {first, survivor};
    const std::string report = render(failure_report(end, 1));
    EXPECT_THAT(report, HasSubstr("first failure: rank 1 on n1 (pid 401) reported an error, and was then stopped"));
    EXPECT_THAT(report, Not(HasSubstr("[rank1]"))) << "the same traceback twice";
    EXPECT_THAT(report, Not(HasSubstr("hint:")));
    EXPECT_THAT(report, HasSubstr("exit code 1: rank 0 on n1 failed"));
    end.deaths = {survivor};
    EXPECT_THAT(render(failure_report(end, 1)), HasSubstr("hint: this rank lost its connection to another"));
}

TEST(FailureReport, HintsSayWhatANumberDoesNot) {
    EXPECT_THAT(report_of(death(0, wire::DeathKind::kSignalled, SIGKILL)), HasSubstr("out of memory"));
    EXPECT_THAT(report_of(death(0, wire::DeathKind::kSignalled, SIGABRT)), HasSubstr("assertion"));
    EXPECT_THAT(report_of(death(0, wire::DeathKind::kSignalled, SIGSEGV)), HasSubstr("core dump"));
    EXPECT_THAT(report_of(death(0, wire::DeathKind::kSignalled, SIGBUS)), HasSubstr("/dev/shm"));
    EXPECT_THAT(report_of(death(0, wire::DeathKind::kExited, 137)), HasSubstr("code 137 stands for SIGKILL"));
    EXPECT_THAT(report_of(death(0, wire::DeathKind::kExited, 1)), Not(HasSubstr("hint:")));
    EXPECT_THAT(report_of(death(0, wire::DeathKind::kExited, 255)), Not(HasSubstr("hint:")));
    wire::Death starved = death(0, wire::DeathKind::kExited, 1);
    starved.stderr_tail = {"MemoryError"};
    EXPECT_THAT(report_of(starved), HasSubstr("ran out of memory"));
    wire::Death bereft = death(0, wire::DeathKind::kExited, 1);
    bereft.memory_ran_out = true;
    EXPECT_THAT(report_of(bereft),
                HasSubstr("hint: before that, the kernel killed a process on this node because the memory ran out"));
}

TEST(FailureReport, FailedStartsNameTheStep) {
    wire::Death first = death(2, wire::DeathKind::kStartFailed, ENOENT);
    first.pid = 0;
    first.message = "exec ./train: No such file or directory";
    const std::string report = report_of(first);
    EXPECT_THAT(report, HasSubstr("rank 2 on n1 could not be started: exec ./train: No such file or directory\n"));
    EXPECT_THAT(report, HasSubstr("hint: check the path"));
    EXPECT_THAT(report, Not(HasSubstr("wrote nothing")));
}

TEST(FailureReport, LostNodesHaveNoRank) {
    wire::Death lost = death(-1, wire::DeathKind::kNodeLost, 0);
    lost.message = "no sign of life for 10 s";
    const std::string report = report_of(over(1, wire::ExitOrigin::kWorker, {lost}));
    EXPECT_THAT(report, HasSubstr("first failure: node n1 was lost: no sign of life for 10 s\n"));
    EXPECT_THAT(report, Not(HasSubstr("rank -1")));
    EXPECT_EQ(last_line(report), "ddlaunch: exit code 1: node n1 failed");
}

TEST(FailureReport, ANodeThatItsWorkerTookOutWasNotLost) {
    wire::Death out = death(-1, wire::DeathKind::kNodeLost, 65);
    out.message = "its rank 3 reported it as faulty: ECC errors";
    const std::string report = report_of(out);
    EXPECT_THAT(report,
                HasSubstr("first failure: node n1 was removed as faulty: its rank 3 reported it as faulty: ECC"));
    EXPECT_THAT(report, HasSubstr("hint: --node-check or exclude_this_node() found this node faulty"));
    EXPECT_THAT(report, Not(HasSubstr("power")));
}

TEST(FailureReport, IsBounded) {
    std::vector<wire::Death> deaths;
    for (int rank = 0; rank < 1000; ++rank) {
        deaths.push_back(death(rank, wire::DeathKind::kExited, 1));
    }
    const std::string report = report_of(over(1, wire::ExitOrigin::kWorker, deaths));
    EXPECT_LT(split(report, '\n').size(), 20U);
    EXPECT_THAT(report, HasSubstr("and 991 more\n"));
}

constexpr const char* kJaxError =
    "E1226 16:30:44.712062    8593 add_port.cc:83] Failed to add port to server: No address added out of total 1 "
    "resolved for '[::]:31144'";
constexpr const char* kBareError = "OSError: [Errno 98] Address already in use";

wire::JobOver crash_after(std::vector<std::string> lines, int rank = 0) {
    wire::Death first = death(rank, wire::DeathKind::kSignalled, SIGSEGV);
    first.stderr_tail = std::move(lines);
    return over(139, wire::ExitOrigin::kWorker, {first});
}

std::string report_with_store(const wire::JobOver& end, std::string_view served_store = "[::1]:31144") {
    return render(failure_report(end, end.exit_code, kNow, served_store));
}

TEST(FailureReport, NamesTheFlagThatFreesMasterPort) {
    for (const char* line :
         {kJaxError, "The server socket has failed to bind to [::]:31144 (errno: 98 - Address already in use).",
          "port: 31144, useIpv6: false, code: -98, name: EADDRINUSE, message: address already in use",
          "Error: listen EADDRINUSE 0.0.0.0:31144"}) {
        EXPECT_THAT(report_with_store(crash_after({line, "more"})),
                    HasSubstr("hint: it tried to listen on MASTER_PORT (31144), which ddlaunch holds; pass "
                              "--worker-store=worker\n"));
    }
    EXPECT_THAT(report_with_store(crash_after({kBareError})), HasSubstr("it may have tried to listen on MASTER_PORT"));
    wire::JobOver recorded = crash_after({});
    recorded.deaths[0].message = kJaxError;
    wire::JobStatus past;
    past.store = "h0:31144";
    EXPECT_THAT(result_json(recorded, kNow, past), HasSubstr("--worker-store=worker"));
}

TEST(FailureReport, DoesNotBlameTheStoreForOtherPorts) {
    const auto usual_hint = HasSubstr("hint: invalid memory access");
    for (const char* store : {"", "h0:29500", "h0:3114", "h0:1144"}) {
        EXPECT_THAT(report_with_store(crash_after({kJaxError}), store), usual_hint) << store;
    }
    EXPECT_THAT(report_with_store(crash_after({kBareError}), ""), usual_hint);
    EXPECT_THAT(report_with_store(crash_after({kBareError}, 1)), usual_hint);
    EXPECT_THAT(report_with_store(crash_after({kBareError, "step 100"})), usual_hint);
    EXPECT_THAT(report_with_store(crash_after({"connected to h0:31144"})), usual_hint);
}

TEST(ResultJson, HasEverythingAndSurvivesBinaryText) {
    wire::Death first = death(3, wire::DeathKind::kSignalled, SIGKILL);
    first.message = "bad \xff";
    first.stderr_tail = {"line"};
    first.age = 1500ms;
    wire::JobOver ended = over(137, wire::ExitOrigin::kWorker, {first}, "because");
    ended.restart_count = 2;
    const auto json = nlohmann::json::parse(result_json(ended, kNow));
    EXPECT_EQ(json["time"], os::iso_time(kNow));
    EXPECT_EQ(json["deaths"][0]["time"], os::iso_time(kNow - 1500ms));
    EXPECT_EQ(json["exit_code"], 137);
    EXPECT_EQ(json["origin"], "worker");
    EXPECT_EQ(json["why"], "because");
    EXPECT_EQ(json["restart_count"], 2);
    ASSERT_EQ(json["deaths"].size(), 1U);
    EXPECT_EQ(json["deaths"][0]["kind"], "signalled");
    EXPECT_EQ(json["deaths"][0]["rank"], 3);
    EXPECT_EQ(json["deaths"][0]["status"], SIGKILL);
    EXPECT_EQ(json["deaths"][0]["age_s"], 1.5);
    EXPECT_EQ(json["deaths"][0]["stderr_tail"][0], "line");
    EXPECT_EQ(nlohmann::json::parse(result_json(over(0, wire::ExitOrigin::kSuccess, {})))["origin"], "success");
}

TEST(FailureReport, NamesTheFileThatHasTheWholeOfStderr) {
    wire::Death first = death(1, wire::DeathKind::kExited, 3);
    EXPECT_THAT(report_of(first), Not(HasSubstr("its stderr: ")));
    first.log_file = "/logs/job/generation_1/1-n1/0/stderr.log";
    EXPECT_THAT(report_of(first), HasSubstr("ddlaunch:   its stderr: n1:/logs/job/generation_1/1-n1/0/stderr.log\n"));
    const auto result = nlohmann::json::parse(result_json(over(3, wire::ExitOrigin::kWorker, {first})));
    EXPECT_EQ(result["deaths"][0]["log_file"], first.log_file);
}

// "The lines above" are the reason only of whoever failed first, and only if there are any.
TEST(FailureReport, LeadsFromSurvivorsToTheFirstFailure) {
    wire::Death first = death(2, wire::DeathKind::kExited, 1);
    first.stderr_tail = {"OSError: shard 17 is damaged"};
    wire::Death aborted = death(0, wire::DeathKind::kSignalled, SIGABRT);
    aborted.stderr_tail = {"terminate called after throwing an instance of 'c10::DistBackendError'"};
    wire::Death by_shell = death(1, wire::DeathKind::kExited, 128 + SIGABRT);
    wire::Death survivor = death(3, wire::DeathKind::kExited, 1);
    survivor.stderr_tail = {"RuntimeError: Connection closed by peer [10.0.0.1]:5"};
    const auto result =
        nlohmann::json::parse(result_json(over(1, wire::ExitOrigin::kWorker, {first, aborted, by_shell, survivor})));
    for (int later = 1; later < 4; ++later) {
        EXPECT_EQ(result["deaths"][later]["hint"],
                  "it ended because of an earlier failure: look at rank 2 on n1 (pid 402)");
    }
    EXPECT_THAT(report_of(aborted), HasSubstr("the reason is in the lines above"));
    aborted.stderr_tail.clear();
    EXPECT_THAT(report_of(aborted), Not(HasSubstr("the lines above")));
}

TEST(Report, AJobOfSeveralRoundsEndsWithItsAccount) {
    wire::JobOver end = over(1, wire::ExitOrigin::kWorker, {death(3, wire::DeathKind::kExited, 1)});
    end.restart_count = 4;
    end.account = {5, 5, 1h, 54min, 2min, 1500ms, 28500ms, 30s, 3min, 90, {{"n2", 3, 0, true}, {"n1", 2}}, 4, 3};
    EXPECT_EQ(render(account_report(end)),
              "ddlaunch: the job ran for 1h 00m in 5 rounds: 54m 00s of training (90 %)\n"
              "ddlaunch:   time lost: 2m 00s detecting failures, 1.5s stopping workers, 28.5s waiting for nodes or a "
              "restart, "
              "30.0s starting workers, 3m 00s repeating 90 steps\n"
              "ddlaunch:   failures by node: 3 of 5 on n2 (excluded), 2 of 5 on n1\n"
              "ddlaunch:   rank 3 failed in the same way on two nodes; check the program or its data\n"
              "ddlaunch:   the same error ended 4 rounds in a row, with no sign of progress\n");
    EXPECT_THAT(render(failure_report(end, 1)),
                ::testing::StartsWith("ddlaunch: round 5 failed, and no restart is left"));
    EXPECT_THAT(render(failure_report(end, 1)),
                ::testing::EndsWith(render(account_report(end)) + render({verdict(end, 1)})));
    end.account = {2, 1, 10s, 9s, 10ms, 0s, 1s, 0s, 0s, 0};
    EXPECT_THAT(render(account_report(end)), ::testing::EndsWith("time lost: 1.0s waiting for nodes or a restart\n"));
    end.account->rounds = 1;
    EXPECT_EQ(render(account_report(end)), "");
}

}  // namespace
}  // namespace ddl::run
