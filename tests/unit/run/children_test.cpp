#include "run/children/children.hpp"

#include <gmock/gmock.h>
#include <gtest/gtest.h>
#include <poll.h>
#include <unistd.h>

#include "../os/process_tools.hpp"
#include "run/children/command.hpp"
#include "run/children/helper_process.hpp"

namespace ddl::run {
namespace {

constexpr Duration kAmple = std::chrono::seconds(30);

TEST(Children, AnExitStatusReachesItsOwnerWhoeverNoticesTheExit) {
    net::Loop loop;
    Children children(loop);
    std::vector<int> codes;
    const OnExit note = [&codes, &loop](os::ExitStatus status) {
        codes.push_back(status.number);
        loop.stop();
    };
    const auto first = children.spawn(os::testing::shell("exit 3"), note);
    loop.run();
    const auto second = children.spawn(os::testing::shell("exit 4"), note);
    ASSERT_TRUE(os::testing::ends_within(os::testing::pidfd_of((*second)->pid()), 30'000));
    EXPECT_EQ(children.reap_orphans(), 0);
    children.reap_ended();
    EXPECT_EQ(codes, (std::vector{3, 4}));
}

TEST(Children, ADroppedChildIsKilledAndStaysKnownUntilItIsReaped) {
    net::Loop loop;
    Children children(loop);
    auto child = children.spawn(os::testing::shell("exec sleep 60"), [](os::ExitStatus /*status*/) { ADD_FAILURE(); });
    const pid_t pid = (*child)->pid();
    child->reset();
    ASSERT_TRUE(os::testing::ends_within(os::testing::pidfd_of(pid), 30'000));
    EXPECT_THAT(children.known(), ::testing::Contains(pid));
    children.reap_ended();
    EXPECT_THAT(children.known(), ::testing::Not(::testing::Contains(pid)));
}

TEST(Children, AnInheritedChildIsNoOrphanAndOutlivesTheOwner) {
    const auto inherited = os::spawn(os::testing::shell("exec sleep 60"));
    {
        net::Loop loop;
        const Children children(loop);
        EXPECT_EQ(children.reap_orphans(), 0);
        EXPECT_TRUE(children.may_get_foreign_orphans());
    }
    EXPECT_FALSE(os::testing::ends_within(inherited->pidfd, 0));
    os::testing::end(*inherited);
}

TEST(HelperProcess, AnswersComeInOrderAndAnExitAnswersTheRest) {
    net::Loop loop;
    Children children(loop);
    std::vector<std::string> answers;
    HelperProcess helper(children, nullptr, [&loop] { loop.stop(); });
    const auto note = [&answers](std::string_view packet) {
        answers.emplace_back(packet);
    };
    ASSERT_TRUE(helper.start("echo", [](const os::Fd& socket) {
        for (char letter = 0;
             letter != 'b' && ::read(socket.get(), &letter, 1) == 1 && ::write(socket.get(), &letter, 1) == 1;) {
        }
        pollfd unread{socket.get(), POLLIN, 0};
        ::poll(&unread, 1, -1);
    }));
    ASSERT_TRUE(helper.ask("a", note) && helper.ask("b", note) && helper.ask("c", note));
    pollfd closed{helper.fd(), 0, 0};
    ASSERT_EQ(::poll(&closed, 1, 30'000), 1);
    loop.run();
    EXPECT_THAT(answers, ::testing::ElementsAre("a", "b", ""));
    EXPECT_FALSE(helper.ask("d", note));
}

TEST(HelperProcess, TheDeadlineOutlastsAnAnswerWhileARequestIsOpen) {
    net::Loop loop;
    Children children(loop);
    HelperProcess helper(children);
    ASSERT_TRUE(helper.start("stuck", [](const os::Fd& socket) {
        if (::write(socket.get(), "a", 1) == 1) {
            ::pause();
        }
    }));
    const auto ignore = [](std::string_view /*packet*/) {
    };
    ASSERT_TRUE(helper.ask("a", ignore) && helper.ask("b", ignore));
    helper.set_deadline(Duration::zero(), [&loop] { loop.stop(); });
    pollfd answered{helper.fd(), POLLIN, 0};
    ASSERT_EQ(::poll(&answered, 1, 30'000), 1);
    EXPECT_TRUE(helper.read());
    loop.run();
    EXPECT_TRUE(helper.is_busy());
}

TEST(RunCommand, TellsTheStreamsApartAndGivesTheExitCode) {
    const auto result = run_command(
        {.arguments = {"sh", "-c", "echo a; echo b >&2; exit 7"}, .limit = kAmple, .separates_stderr = true});
    ASSERT_TRUE(result);
    EXPECT_EQ(result->out, "a\n");
    EXPECT_EQ(result->err, "b\n");
    EXPECT_EQ(result->status.value_or(os::ExitStatus()).number, 7);
}

TEST(RunCommand, KeepsTheEndOfAnOutputThatNoPipeHolds) {
    const std::string out = answer_of({"sh", "-c", "head -c 9000000 /dev/zero; echo end"}, kAmple);
    EXPECT_TRUE(out.ends_with("end\n"));
    EXPECT_GE(out.size(), 1U << 20U);
    EXPECT_LE(out.size(), 2U << 20U);
}

TEST(RunCommand, EndsACommandThatNeverStopsPrinting) {
    const auto result = run_command({{"yes"}, std::chrono::milliseconds(20)});
    ASSERT_TRUE(result);
    EXPECT_FALSE(result->status);
}

}  // namespace
}  // namespace ddl::run
