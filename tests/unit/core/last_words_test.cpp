// Whose fault it is, by a process's last words.
#include "core/agent/last_words.hpp"

#include <string>
#include <vector>

#include <gmock/gmock.h>

#include "base/text.hpp"

namespace ddl::core {
namespace {

std::vector<std::string> lines_of(const std::string& text) {
    std::vector<std::string> lines;
    for (const std::string_view line : split(text, '\n')) {
        lines.emplace_back(line);
    }
    return lines;
}

std::string traceback(const std::string& error) {
    return "Traceback (most recent call last):\n  File \"train.py\", line 7, in step\n    model(x)\n" + error;
}

struct ErrorTextRow {
    const char* name;
    std::string text;
    Words kind;
    const char* error;
};

const std::vector<ErrorTextRow>& rows() {
    static const std::string kLinked = "During handling of the above exception, another exception occurred:\n";
    static const std::vector<ErrorTextRow> kRows = {
        {"nothing", "", Words::kNoError, ""},
        {"a log", "loading shard 7\nstep 100: loss 0.25", Words::kNoError, "step 100: loss 0.25"},
        {"a warning", "train.py:3: UserWarning: slow path\n  warnings.warn(\"slow path\")", Words::kNoError,
         "  warnings.warn(\"slow path\")"},
        {"an exception", traceback("ValueError: shard 17 is damaged"), Words::kOwnError,
         "ValueError: shard 17 is damaged"},
        {"by PyTorch with its rank",
         "[rank1]: Traceback (most recent call last):\n[rank1]:   File \"train.py\", line 7, in step\n"
         "[rank1]: KeyError: 'lr'",
         Words::kOwnError, "KeyError: 'lr'"},
        {"in colours",
         "Traceback (most recent call last):\n  File \x1b[35m\"a.py\"\x1b[0m\n\x1b[1;35mKeyError\x1b[0m: 'lr'",
         Words::kOwnError, "KeyError: 'lr'"},
        {"whose beginning is lost", "    model(x)\n  File \"net.py\", line 1, in f\nOSError: no such shard",
         Words::kOwnError, "OSError: no such shard"},
        {"then exit handlers", traceback("ValueError: bad") + "\nwandb: View run at wandb.ai/x", Words::kOwnError,
         "ValueError: bad"},
        {"then the group's complaints",
         traceback("ValueError: bad") +
             "\n[rank1]:[E1224 15:03:06.1 ProcessGroupNCCL.cpp:607] [Rank 1] found async exception: ncclRemoteError",
         Words::kOwnError, "ValueError: bad"},
        {"then a log", traceback("OSError: no cache") + "\nINFO cleaning up", Words::kOwnError, "OSError: no cache"},
        {"beside a progress bar", traceback("OSError: no cache") + "\n 12%|#  | 12/100 [00:01<00:09, 9.1it/s]",
         Words::kOwnError, "OSError: no cache"},
        {"of an upload, then a log that names NCCL", traceback("OSError: Broken pipe") + "\nINFO closing NCCL",
         Words::kOwnError, "OSError: Broken pipe"},
        {"of a database", traceback("redis.ConnectionError: Connection closed by peer"), Words::kOwnError,
         "redis.ConnectionError: Connection closed by peer"},
        {"of a survivor whose exit handler fails",
         traceback("RuntimeError: Read error [::1]:5") + "\n" + traceback("KeyError: 'x'"), Words::kPeerLost,
         "RuntimeError: Read error [::1]:5"},
        {"of a survivor that had caught another", traceback("KeyError: 'x'") + "\nfailed: Read error [::1]:5\nINFO bye",
         Words::kPeerLost, "failed: Read error [::1]:5"},
        {"behind a progress bar", " 12%|#  | 12/100 [00:01<00:09, 9.1it/s]failed: Read error [::1]:5\nbye",
         Words::kPeerLost, "failed: Read error [::1]:5"},
        {"NCCL's usual end", "h0:7:9 [0] NCCL INFO Connection closed by localRank 0\nbye", Words::kNoError, "bye"},
        {"and what came of it",
         traceback("ValueError: bad") + "\n" + kLinked + traceback("RuntimeError: Connection closed by peer [::1]:5"),
         Words::kOwnError, "ValueError: bad"},
        {"of a survivor, and what came of it",
         traceback("RuntimeError: Connection closed by peer [::1]:5") + "\n" + kLinked + traceback("KeyError: 'x'"),
         Words::kPeerLost, "RuntimeError: Connection closed by peer [::1]:5"},
        {"a later one that is another matter", traceback("OSError: no cache") + "\n" + traceback("KeyError: 'lr'"),
         Words::kOwnError, "KeyError: 'lr'"},
        {"printed without a traceback", "starting\nRuntimeError: CUDA out of memory", Words::kOwnError,
         "RuntimeError: CUDA out of memory"},
        {"uncaught in C++",
         "terminate called after throwing an instance of 'std::bad_alloc'\n  what():  std::bad_alloc", Words::kOwnError,
         "what():  std::bad_alloc"},
        {"by the library rich",
         "\u256D\u2500 Traceback (most recent call last) \u2500\u256E\n\u2502 train.py:7 in <module> \u2502\n"
         "\u2570\u2500\u2500\u256F\nValueError: bad\nsee the manual",
         Words::kOwnError, "ValueError: bad"},
        {"horovod",
         traceback("horovod.common.exceptions.HorovodInternalError: Horovod has been shut down. This was caused "
                   "by an exception on one of the ranks"),
         Words::kPeerLost,
         "horovod.common.exceptions.HorovodInternalError: Horovod has been shut down. This was caused by an exception "
         "on "
         "one of the ranks"},
        {"jax",
         "F0929 17:42:48.5 1044529 client.h:77] Terminating process because the JAX distributed service detected "
         "fatal errors.\n*** Check failure stack trace: ***\n    @ 0x7f abort",
         Words::kPeerLost,
         "F0929 17:42:48.5 1044529 client.h:77] Terminating process because the JAX distributed service detected fatal "
         "errors."},
        {"a failed assertion", "train: a.cpp:7: int f(): Assertion `x > 0' failed.", Words::kOwnError,
         "train: a.cpp:7: int f(): Assertion `x > 0' failed."},
        // Gloo
        {"gloo, closed",
         traceback("RuntimeError: [../third_party/gloo/gloo/transport/tcp/pair.cc:553] Connection closed by peer "
                   "[127.0.0.1]:37559"),
         Words::kPeerLost,
         "RuntimeError: [../third_party/gloo/gloo/transport/tcp/pair.cc:553] Connection closed by peer "
         "[127.0.0.1]:37559"},
        {"gloo, reset", traceback("RuntimeError: Read error [10.0.0.1]:5: Connection reset by peer"), Words::kPeerLost,
         "RuntimeError: Read error [10.0.0.1]:5: Connection reset by peer"},
        {"gloo, timed out", traceback("RuntimeError: Timed out waiting 1800000ms for recv operation to complete"),
         Words::kTimedOut, "RuntimeError: Timed out waiting 1800000ms for recv operation to complete"},
        {"gloo, timed out elsewhere", traceback("RuntimeError: Application timeout caused pair closure"),
         Words::kTimedOut, "RuntimeError: Application timeout caused pair closure"},
        {"monitored barrier", traceback("RuntimeError: Rank 2 failed to pass monitoredBarrier in 5000 ms"),
         Words::kTimedOut, "RuntimeError: Rank 2 failed to pass monitoredBarrier in 5000 ms"},
        // NCCL
        {"nccl, remote",
         traceback(
             "torch.distributed.DistBackendError: NCCL error in: ProcessGroupNCCL.cpp:1970, remote process exited "
             "or there was a network error, NCCL version 2.19.3\nncclRemoteError: A call failed possibly due to a "
             "network error or a remote process exiting prematurely.\nLast error:\nsocketProgress: Connection "
             "closed by remote peer h1<42830>"),
         Words::kPeerLost,
         "torch.distributed.DistBackendError: NCCL error in: ProcessGroupNCCL.cpp:1970, remote process exited or there "
         "was a network error, NCCL version 2.19.3"},
        {"nccl's system error of a closed connection",
         traceback("torch.distributed.DistBackendError: NCCL error in: x.cpp:1, unhandled system error, NCCL version "
                   "2.18.1\nncclSystemError: System call (e.g. socket, malloc) or external library call failed\nLast "
                   "error:\nsocketStartConnect: Connect to 10.0.0.2<45763> failed : Connection refused"),
         Words::kPeerLost,
         "torch.distributed.DistBackendError: NCCL error in: x.cpp:1, unhandled system error, NCCL version 2.18.1"},
        {"nccl's own fault",
         traceback("torch.distributed.DistBackendError: NCCL error in: x.cpp:1, invalid usage, NCCL version 2.18.1\n"
                   "Duplicate GPU detected : rank 1 and rank 0 both on CUDA device 1000"),
         Words::kOwnError,
         "torch.distributed.DistBackendError: NCCL error in: x.cpp:1, invalid usage, NCCL version 2.18.1"},
        {"the watchdog",
         "[rank0]:[E321 02:07:08.4 ProcessGroupNCCL.cpp:607] [Rank 0] Watchdog caught collective operation timeout: "
         "WorkNCCL(SeqNum=1580, OpType=ALLREDUCE) ran for 600060 milliseconds before timing out.\nterminate called "
         "after throwing an instance of 'c10::DistBackendError'",
         Words::kTimedOut,
         "[rank0]:[E321 02:07:08.4 ProcessGroupNCCL.cpp:607] [Rank 0] Watchdog caught collective operation timeout: "
         "WorkNCCL(SeqNum=1580, OpType=ALLREDUCE) ran for 600060 milliseconds before timing out."},
        // The store
        {"the store, gone",
         traceback("torch.distributed.DistNetworkError: failed to recv, got 0 bytes. Connection was "
                   "likely closed. Did the remote server shutdown or crash?"),
         Words::kPeerLost,
         "torch.distributed.DistNetworkError: failed to recv, got 0 bytes. Connection was likely closed. Did the "
         "remote "
         "server shutdown or crash?"},
        {"the store, of old", traceback("RuntimeError: Socket Timeout"), Words::kTimedOut,
         "RuntimeError: Socket Timeout"},
        {"the store, timed out", traceback("torch.distributed.DistStoreError: wait timeout after 5000ms, keys: /a"),
         Words::kTimedOut, "torch.distributed.DistStoreError: wait timeout after 5000ms, keys: /a"},
        {"too few clients",
         traceback("torch.distributed.DistStoreError: Timed out after 61 seconds waiting for clients. 1/2 joined."),
         Words::kTimedOut,
         "torch.distributed.DistStoreError: Timed out after 61 seconds waiting for clients. 1/2 joined."},
    };
    return kRows;
}

TEST(LastWords, OfStderr) {
    for (const ErrorTextRow& row : rows()) {
        const LastWords words = last_words("", lines_of(row.text));
        EXPECT_EQ(words.kind, row.kind) << row.name;
        EXPECT_EQ(words.error, row.error) << row.name;
    }
}

std::string logged(const std::string& file, const std::string& text, char level = 'E') {
    return std::string("[rank0]:[") + level + "1230 04:59:20.038 " + file + ":379] " + text;
}

Words kind_of(const std::string& text, const std::string& error_file = "") {
    return last_words(error_file, lines_of(text)).kind;
}

TEST(LastWords, AFailedCollectiveMayOnlyBeLogged) {
    const std::string timed_out = logged("WorkNCCL.cpp", "[TC][rank=0][name=0] Operation timed out after 5813 ms");
    const std::string aborts = "[TC][rank=0][name=0] Aborting process on rank 0 due to ";
    const std::string ends = "Terminating the process after attempting to dump debug info, due to ";
    const std::string cpp = "ProcessGroupNCCL.cpp";
    EXPECT_EQ(kind_of(timed_out + "\nstep 4: loss 0.25"), Words::kTimedOut);
    EXPECT_EQ(kind_of(timed_out + "\nINFO next round"), Words::kTimedOut);
    EXPECT_EQ(kind_of(logged(cpp, aborts + "timeout - timeout watchdog detected operation timeout") + "\nINFO step 4"),
              Words::kTimedOut);
    EXPECT_EQ(kind_of(logged(cpp, aborts + "error - nccl hit async error: remote process exited or there was a")),
              Words::kPeerLost);
    EXPECT_EQ(kind_of(logged("NCCLUtils.hpp", "NCCL timeout in: x")), Words::kTimedOut);
    EXPECT_EQ(kind_of(logged(cpp, ends + "collective timeout or exception.", 'F')), Words::kTimedOut);
    EXPECT_EQ(kind_of(logged(cpp, ends + "ProcessGroupNCCL watchdog hang.", 'F')), Words::kTimedOut);
    EXPECT_EQ(kind_of(logged(cpp, "Received a dump signal due to a collective timeout from  rank 0")), Words::kNoError)
        << "the absent rank says that too";
    EXPECT_EQ(kind_of(logged("socket.cpp", "[c10d] connect failed: Connection refused", 'W')), Words::kNoError);

    wire::Death death;
    death.stderr_tail = {timed_out};
    EXPECT_EQ(time_spent_waiting(death), std::chrono::milliseconds(5813));
}

TEST(LastWords, AnErrorAfterAFailedCollectiveIsItsResult) {
    const std::string timed_out = logged("WorkNCCL.cpp", "[TC][rank=0][name=0] Operation timed out after 5813 ms");
    const std::string raised = traceback("ValueError: the loss is nan");
    EXPECT_EQ(kind_of(timed_out + "\n" + raised), Words::kTimedOut);
    EXPECT_EQ(kind_of(timed_out + "\n" + raised, raised), Words::kTimedOut);
    EXPECT_EQ(kind_of(raised + "\n" + timed_out), Words::kTimedOut) << "it had caught that error";
    EXPECT_EQ(kind_of("[rank1]: Traceback (most recent call last):\n[rank1]:   f()\n[rank1]: KeyError\n" + timed_out),
              Words::kOwnError);
    EXPECT_EQ(kind_of(timed_out, raised), Words::kTimedOut);
    EXPECT_EQ(kind_of("DeepEP timeout for dispatch receivers, rank 1\n" +
                      traceback("RuntimeError: CUDA error: launch failure")),
              Words::kTimedOut);
    EXPECT_EQ(kind_of(traceback("RuntimeError: DeepEP error: CPU recv timeout")), Words::kTimedOut);
}

TEST(LastWords, TheSystemsTextsMeanAPeerOnlyFromACommunicationLibrary) {
    for (const std::string error :
         {"ConnectionRefusedError: [Errno 111] Connection refused", "BrokenPipeError: [Errno 32] Broken pipe",
          "RuntimeError: Connection reset by peer", "TimeoutError: Timed out waiting for the lock"}) {
        EXPECT_EQ(kind_of(traceback(error)), Words::kOwnError) << error;
        const std::string in_library =
            "Traceback (most recent call last):\n  File \"/x/torch/distributed/distributed_c10d.py\", line 7, in "
            "barrier\n    f()\n";
        EXPECT_NE(kind_of(in_library + error), Words::kOwnError) << error;
        EXPECT_EQ(kind_of(in_library + "  File \"/x/hook.py\", line 1, in upload\n    g()\n" + error),
                  Words::kOwnError);
    }
}

TEST(LastWords, AnErrorFileHoldsAnErrorInAnyWords) {
    const std::vector<std::string> tail = {"RuntimeError: Connection closed by peer"};
    EXPECT_EQ(last_words("shard 17 is missing\nsee the manual", tail),
              (LastWords{Words::kOwnError, "shard 17 is missing"}));
    EXPECT_EQ(last_words(traceback("KeyError: 'lr'"), tail), (LastWords{Words::kOwnError, "KeyError: 'lr'"}));
    EXPECT_EQ(last_words("c10d: Socket Timeout", {}), (LastWords{Words::kTimedOut, "c10d: Socket Timeout"}));
    EXPECT_EQ(last_words("\x1b[31m\nno data", tail).error, "no data") << "a colour is no line";
    EXPECT_EQ(last_words("\n", tail).kind, Words::kPeerLost) << "an empty one says nothing";
}

TEST(LastWords, EveryDeadlineOfACommunicatorIsATimeout) {
    for (const std::string what : {"not made within 5000 ms", "all-reduce: not taken it within 5000 ms",
                                   "the work is not done within 5000 ms", "close: not done within 5000 ms"}) {
        EXPECT_EQ(last_words("", {"train: communicator world (rank 0 of 3): " + what}).kind, Words::kTimedOut) << what;
    }
}

std::vector<std::string> chatter(std::vector<std::string> lines, int count, const std::string& what) {
    for (int i = 0; i < count; ++i) {
        lines.push_back(what + std::to_string(i) + ": and so on");
    }
    return lines;
}

TEST(LastWords, OfAnErrorFurtherUpAreFound) {
    const std::vector<std::string> lines =
        chatter(lines_of("starting\n" + traceback("ValueError: bad")), 50, "wandb: sent ");
    const std::vector<std::string> told = lines_of_error(lines, 20);
    EXPECT_LE(told.size(), 20U);
    EXPECT_EQ(last_words("", told), (LastWords{Words::kOwnError, "ValueError: bad"}));
    EXPECT_THAT(lines_of_error(chatter({}, 50, "step "), 20), ::testing::IsEmpty());
    EXPECT_EQ(last_words("", lines_of_error(chatter(lines, 1, "INFO step "), 20)).error, "ValueError: bad");
    EXPECT_EQ(told.back(), lines.back());
    EXPECT_EQ(last_words("", lines_of_error(lines_of(traceback("KeyError")), 20)).error, "KeyError");
}

TEST(LastWords, TakeADeadlineOfJaxForATimeout) {
    const std::string fatal =
        "F0929 17:42:48.5 1044529 client.h:77] Terminating process because the JAX distributed service detected fatal "
        "errors. absl::Status: DEADLINE_EXCEEDED: Deadline Exceeded";
    EXPECT_EQ(last_words("", {fatal}).kind, Words::kTimedOut);
}

TEST(LastWords, ShowALostLoaderWheneverItDied) {
    EXPECT_TRUE(has_lost_a_loader({"RuntimeError: DataLoader worker (pid 7) is killed by signal: Terminated."}));
    EXPECT_TRUE(has_lost_a_loader(
        {"  File \"/usr/lib/python3.11/multiprocessing/resource_sharer.py\", line 86, in get_connection",
         "ConnectionResetError: [Errno 104] Connection reset by peer"}));
    EXPECT_TRUE(has_lost_a_loader({"object type name: ConnectionResetError", "lost sys.stderr"}));
    EXPECT_FALSE(has_lost_a_loader(lines_of(traceback("ConnectionResetError: [Errno 104] Connection reset by peer"))));
}

TEST(LastWords, OfSurvivorsAreNotHiddenByFrames) {
    const std::vector<std::string> lines = without_frames(
        chatter(lines_of(traceback("RuntimeError: Connection closed by peer [::1]:5\nException raised from recv:")), 40,
                "[rank0]: frame #"));
    EXPECT_LE(lines.size(), 20U);
    EXPECT_EQ(last_words("", lines).kind, Words::kPeerLost);
}

}  // namespace
}  // namespace ddl::core
