// src/worker/nccl on a scripted NCCL. tests/integration/test_nccl.py has the real library.
#include <gmock/gmock.h>
#include <gtest/gtest.h>

#include <algorithm>
#include <array>
#include <atomic>
#include <string>
#include <thread>
#include <vector>

#include "tests/support/stand_in_nccl/scripted_nccl.hpp"
#include "worker/nccl/device.hpp"
#include "worker/nccl/roots.hpp"
#include "worker/nccl/supervised_comm.hpp"

namespace ddl::worker::nccl {
namespace {

using namespace std::chrono_literals;
using ddlaunch::nccl::detail::Supervisor;
using scripted_nccl::kCalls;
using scripted_nccl::spin_until;
using testing::HasSubstr;

constexpr int kRemoteError = 6;

void expect_error(Errc code, const std::string& text, const std::function<void()>& call) {
    try {
        call();
        ADD_FAILURE() << "no error with " << text;
    } catch (const Error& error) {
        EXPECT_THAT(error.what(), HasSubstr(text));
        EXPECT_EQ(error.code(), code) << error.what();
    }
}

TEST(Roots, OnlyOneAtTheAddressThatTheUserHasChosen) {
    ::setenv("NCCL_COMM_ID", "h0:23456", 1);
    EXPECT_EQ(number_of_roots(129, 0, 22300, "x"), 1);
    EXPECT_EQ(number_of_roots(10, 3, 22300, "x"), 1);
    ::unsetenv("NCCL_COMM_ID");
}

TEST(Roots, OneForEachBlock) {
    EXPECT_EQ(number_of_roots(1, 0, 22300, "x"), 1);
    EXPECT_EQ(number_of_roots(128, 0, 22300, "x"), 1);
    EXPECT_EQ(number_of_roots(129, 0, 22300, "x"), 2);
    EXPECT_EQ(number_of_roots(100'000, 0, 22300, "x"), 782);
    EXPECT_EQ(number_of_roots(100'000, 0, 22203, "x"), 1);
    EXPECT_EQ(number_of_roots(10, 3, 22300, "x"), 4);
    EXPECT_EQ(number_of_roots(10, INT32_MAX, 22300, "x"), 1);
    expect_error(Errc::kUnsupported, "who: ranks_per_root=2 needs ncclCommInitRankScalable",
                 [] { static_cast<void>(number_of_roots(4, 2, 22203, "who")); });
    expect_error(Errc::kInvalid, "is negative", [] { static_cast<void>(number_of_roots(4, -1, 22300, "who")); });
}

TEST(Roots, FirstRanksOfEqualBlocksMakeThem) {
    for (int ranks = 1; ranks <= 40; ++ranks) {
        for (int roots = 1; roots <= ranks; ++roots) {
            std::vector<int> sizes;
            for (int rank = 0; rank < ranks; ++rank) {
                const int root = root_of(rank, ranks, roots);
                if (root >= 0) {
                    ASSERT_EQ(root, static_cast<int>(sizes.size()));
                    sizes.push_back(0);
                }
                ASSERT_FALSE(sizes.empty());
                ++sizes.back();
            }
            ASSERT_EQ(static_cast<int>(sizes.size()), roots);
            EXPECT_TRUE(std::is_sorted(sizes.rbegin(), sizes.rend())) << "the first blocks are the longer ones";
            EXPECT_LE(sizes.front() - sizes.back(), 1);
        }
    }
}

TEST(Devices, LocalRankUnlessToldOtherwise) {
    EXPECT_EQ(choose_device(-1, 2, 4, "x"), 2);
    EXPECT_EQ(choose_device(-1, 2, 1, "x"), 0);
    EXPECT_EQ(choose_device(-1, 5, 4, "x"), 1);
    EXPECT_EQ(choose_device(1, 2, 2, "x"), 1);
    expect_error(Errc::kInvalid, "0 are visible", [] { static_cast<void>(choose_device(-1, 0, 0, "who")); });
    expect_error(Errc::kInvalid, "who: device 2 was requested, but only 2 are visible",
                 [] { static_cast<void>(choose_device(2, 0, 2, "who")); });
}

class Supervised : public testing::Test {
protected:
    Supervised() {
        scripted_nccl::script = &script_;
    }
    ~Supervised() override {
        for (const auto& comm : made_) {
            comm->end(true);
        }
        SupervisedComm::await_teardowns(Deadline(10s));
    }

    SupervisedComm& make(std::chrono::milliseconds timeout = 60s, int device = -1) {
        ddlaunch::nccl::detail::Request request;
        request.name = "c" + std::to_string(made_.size());
        request.timeout = timeout;
        request.device = device;
        made_.push_back(ddlaunch::nccl::detail::make_supervised(kCalls, request, {}, nullptr, nullptr).supervisor);
        return static_cast<SupervisedComm&>(*made_.back());
    }

    std::vector<ddlaunch::nccl::detail::Made> make_set(int count, const int* devices = nullptr) {
        ddlaunch::nccl::detail::Request request;
        request.timeout = 60s;
        auto set = ddlaunch::nccl::detail::make_supervised_set(kCalls, request, count, devices, {}, nullptr, nullptr);
        for (const auto& one : set) {
            made_.push_back(one.supervisor);
        }
        return set;
    }

    static void call(Supervisor& comm, const std::function<int(ncclComm*)>& work) {
        const auto run = [](const void* context, ncclComm* handle) {
            return (*static_cast<const std::function<int(ncclComm*)>*>(context))(handle);
        };
        comm.call("sum", run, &work);
    }
    // As a call that connects to a frozen peer.
    static int block(ncclComm* handle) {
        spin_until([handle] { return handle->interrupted.load(); });
        return kRemoteError;
    }
    static int idle_stream(void* /*stream*/) {
        return kSuccess;
    }

    scripted_nccl::Script script_;
    std::vector<std::shared_ptr<Supervisor>> made_;
};

TEST_F(Supervised, ClosedOneTakesNoWork) {
    SupervisedComm& comm = make();
    comm.close();
    comm.abort();
    EXPECT_EQ(script_.destroyed, 1);
    EXPECT_EQ(comm.get(), nullptr);
    EXPECT_FALSE(comm.aborted());
    expect_error(Errc::kInvalid, "the communicator is closed", [&] { comm.check(); });
}

TEST_F(Supervised, AsynchronousErrorAbortsAllAndIsNamed) {
    SupervisedComm& failing = make();
    SupervisedComm& other = make();
    failing.get()->state = kRemoteError;
    expect_error(Errc::kNccl, "communicator c0 (rank 0 of 1): wait: scripted error",
                 [&] { failing.wait(idle_stream, nullptr, 60s); });
    expect_error(Errc::kAborted, "aborted after this failure: communicator c0", [&] { other.check(); });
}

TEST_F(Supervised, AbortAndInvalidArgumentSpareTheOthers) {
    SupervisedComm& healthy = make();
    make().abort();
    EXPECT_EQ(script_.aborted, 1);
    SupervisedComm& misused = make();
    expect_error(Errc::kNccl, "sum: scripted error",
                 [&] { call(misused, [](ncclComm*) { return kInvalidArgument; }); });
    EXPECT_TRUE(misused.aborted());
    EXPECT_FALSE(healthy.aborted());
}

TEST_F(Supervised, InitialisationThatTimesOutIsFreedAndSparesTheOthers) {
    SupervisedComm& healthy = make();
    script_.in_init = [](ncclComm* handle, const std::string&) {
        return block(handle);
    };
    expect_error(Errc::kTimeout, "not made within 10 ms", [&] { make(10ms); });
    spin_until([&] { return script_.aborted == 1; });
    EXPECT_FALSE(healthy.aborted());
}

TEST_F(Supervised, BlockedCallIsFreedOnlyAfterItHasReturned) {
    SupervisedComm& comm = make();
    std::thread watcher;
    expect_error(Errc::kAborted, "sum: the communicator was aborted", [&] {
        call(comm, [&](ncclComm* handle) {
            watcher = std::thread([&] { comm.abort(); });
            watcher.join();
            EXPECT_EQ(script_.aborted, 0);
            return block(handle);
        });
    });
    spin_until([&] { return script_.aborted == 1; });
}

TEST_F(Supervised, HandleFromGetOutlivesAnAbort) {
    SupervisedComm& comm = make();
    const ncclComm* handle = comm.get();
    comm.abort();
    expect_error(Errc::kAborted, "aborted", [&] { comm.check(); });
    EXPECT_EQ(comm.get(), nullptr);
    ASSERT_EQ(script_.aborted, 0);
    EXPECT_TRUE(handle->interrupted);
    comm.end(false);
    spin_until([&] { return script_.aborted == 1; });
}

TEST_F(Supervised, OldNcclIsAbortedInOneStep) {
    script_.version = 21803;
    SupervisedComm& comm = make();
    std::thread([&] { comm.abort(); }).join();
    spin_until([&] { return script_.aborted == 1; });
    expect_error(Errc::kAborted, "aborted", [&] { comm.check(); });
}

TEST_F(Supervised, WaitDoesNotAskTheStreamBeforeTheLaunch) {
    SupervisedComm& comm = make();
    comm.get()->state = kInProgress;
    expect_error(Errc::kTimeout, "not done within 5 ms", [&] { comm.wait(idle_stream, nullptr, 5ms); });
}

TEST_F(Supervised, StreamThatAnAbortEndedIsNotDone) {
    SupervisedComm& comm = make();
    const auto aborted_meanwhile = [](void* aborted) {
        static_cast<SupervisedComm*>(aborted)->request_abort();
        return kSuccess;
    };
    expect_error(Errc::kAborted, "wait", [&] { comm.wait(aborted_meanwhile, &comm, 60s); });
}

TEST_F(Supervised, FailedCallEndsTheGroupsThatItLeaves) {
    SupervisedComm& comm = make();
    comm.request_abort();
    kCalls.group_start();
    kCalls.group_start();
    expect_error(Errc::kAborted, "aborted", [&] { call(comm, block); });
    EXPECT_EQ(scripted_nccl::group_depth, 0);
}

TEST_F(Supervised, CloseLeavesATeardownThatBlocks) {
    std::atomic<bool> go_on{false};
    script_.in_teardown = [&] {
        spin_until([&] { return go_on.load(); });
    };
    SupervisedComm& comm = make();
    expect_error(Errc::kTimeout, "close: not done within 10 ms", [&] { comm.close_within(10ms); });
    go_on = true;
    spin_until([&] { return script_.destroyed + script_.aborted == 1; });
}

TEST_F(Supervised, EveryThreadHasTheDeviceSelected) {
    script_.in_init = [](ncclComm*, const std::string&) {
        return scripted_nccl::current_device == 2 ? kSuccess : kRemoteError;
    };
    script_.in_teardown = [] {
        EXPECT_EQ(scripted_nccl::current_device, 2);
    };
    SupervisedComm& comm = make(60s, 2);
    make(60s, 2).close();
    kCalls.set_device(3);
    call(comm, [](ncclComm*) { return scripted_nccl::current_device == 2 ? kSuccess : kRemoteError; });
    EXPECT_EQ(scripted_nccl::current_device, 3) << "the caller's own choice is restored";
}

TEST_F(Supervised, LentHandleIsInterruptedButNeverFreed) {
    SupervisedComm& comm = make();
    ncclComm* handle = comm.lend();
    comm.abort();
    comm.disown();
    ASSERT_EQ(script_.aborted, 0);
    EXPECT_TRUE(handle->interrupted);
    EXPECT_EQ(ddl_nccl_destroy_with(&kCalls, handle, DDL_DEFAULT), DDL_OK);
    EXPECT_EQ(script_.destroyed, 1);
}

TEST_F(Supervised, DevicesOfAProcessAreRanksThatAreAbortedTogether) {
    SupervisedComm& other = make();
    const auto set = make_set(3, std::array{3, 0, 1}.data());
    ASSERT_EQ(set.size(), 3);
    EXPECT_TRUE(set[0].device == 3 && set[2].device == 1 && set[2].group.rank == 2 && set[2].group.size() == 3);
    EXPECT_EQ(script_.ids, 2);
    set[1].supervisor->end(true);
    EXPECT_TRUE(set[0].supervisor->aborted() && set[2].supervisor->aborted() && !other.aborted());
}

TEST_F(Supervised, DeviceThatFailsToInitialiseEndsTheWaitOfTheOthers) {
    script_.in_init = [](ncclComm* handle, const std::string&) {
        return scripted_nccl::current_device == 1 ? kRemoteError : block(handle);
    };
    expect_error(Errc::kNccl, "(rank 1 of 3): initialisation: scripted error", [&] { make_set(3); });
    spin_until([&] { return script_.aborted == 3; });
    expect_error(Errc::kInvalid, "device 4 was requested", [&] { make_set(5); });
    expect_error(Errc::kInvalid, "must be at least 1", [&] { make_set(0); });
}

TEST_F(Supervised, AdoptedHandleHasADeadlineInC) {
    const auto busy_stream = [](void* /*stream*/) {
        return kCudaNotReady;
    };
    ncclComm* const handle = make().release();
    EXPECT_EQ(ddl_nccl_wait_with(idle_stream, handle, nullptr, 0), DDL_INVALID);
    ASSERT_EQ(ddl_nccl_adopt_with(&kCalls, handle, nullptr), DDL_OK);
    EXPECT_EQ(ddl_nccl_adopt_with(&kCalls, handle, nullptr), DDL_INVALID);
    EXPECT_EQ(ddl_nccl_wait_with(idle_stream, handle, nullptr, 0), DDL_OK);
    EXPECT_EQ(ddl_nccl_wait_with(busy_stream, handle, nullptr, 1), DDL_TIMEOUT);
    spin_until([&] { return handle->interrupted.load(); });
    EXPECT_EQ(script_.aborted, 0);
    EXPECT_EQ(ddl_nccl_destroy_with(&kCalls, handle, DDL_DEFAULT), DDL_OK);
    spin_until([&] { return script_.aborted == 1; });
}

TEST_F(Supervised, CInterfaceRefusesBadArguments) {
    ddl_nccl_request request{"world", DDL_DEFAULT, DDL_NCCL_ALL_RANKS, 0, -1, 0, 0, "", 0};
    ncclComm* handle = nullptr;
    EXPECT_EQ(ddl_nccl_init_with(&kCalls, &request, 0, nullptr, nullptr), DDL_INVALID);
    EXPECT_STREQ(ddl_last_error(), "comm is NULL");
    EXPECT_EQ(ddl_nccl_init_with(&kCalls, &request, 1, nullptr, &handle), DDL_INVALID);
    EXPECT_STREQ(ddl_last_error(), "round is NULL");
    request.colour = -3;
    EXPECT_EQ(ddl_nccl_init_with(&kCalls, &request, 0, nullptr, &handle), DDL_INVALID);
    EXPECT_STREQ(ddl_last_error(), "colour -3 is negative");
    EXPECT_EQ(ddl_nccl_destroy_with(&kCalls, nullptr, 0), DDL_OK);
    EXPECT_EQ(ddl_nccl_init_with(nullptr, &request, 0, nullptr, &handle), DDL_INVALID) << "NCCL is not loaded";
    EXPECT_EQ(ddl_nccl_use_library(nullptr), DDL_INVALID);
}

}  // namespace
}  // namespace ddl::worker::nccl
