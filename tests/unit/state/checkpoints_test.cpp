// Checkpoints in a world of one. Several ranks are in tests/integration/test_state.py.
#include <ddlaunch/state.h>
#include <gmock/gmock.h>
#include <sys/mman.h>
#include <sys/ptrace.h>
#include <sys/resource.h>
#include <sys/syscall.h>
#include <sys/wait.h>
#include <unistd.h>

#include <csignal>
#include <ddlaunch/state.hpp>
#include <filesystem>
#include <fstream>
#include <functional>
#include <set>

#include "state/format/checkpoint_format.hpp"
#include "state/format/checksum.hpp"

namespace ddl::state {
namespace {

namespace fs = std::filesystem;
using ddlaunch::Checkpoints;
using testing::HasSubstr;
using Names = std::set<std::string>;

std::string error_of(const std::function<void()>& action) {
    try {
        action();
    } catch (const std::exception& error) {
        return error.what();
    }
    return "no error";
}

std::string error_with_small_files(const std::function<void()>& action) {
    rlimit usual{};
    ::getrlimit(RLIMIT_FSIZE, &usual);
    const rlimit small{1000, usual.rlim_max};
    std::signal(SIGXFSZ, SIG_IGN);
    ::setrlimit(RLIMIT_FSIZE, &small);
    std::string error = error_of(action);
    ::setrlimit(RLIMIT_FSIZE, &usual);
    return error;
}

// Runs the action in a child, and kills it at that entry to or return from a system call. Returns the calls at which
// it has stopped: fewer than `stops` if it came to its end.
std::vector<long> kill_after(std::size_t stops, const std::function<void()>& action) {
    const pid_t child = ::fork();
    if (child == 0) {
        ::ptrace(PTRACE_TRACEME, 0, nullptr, nullptr);
        ::raise(SIGTRAP);
        error_of(action);
        ::_exit(0);
    }
    std::vector<long> calls;
    for (int status = 0; ::waitpid(child, &status, 0) == child && WIFSTOPPED(status);) {
        std::ifstream("/proc/" + std::to_string(child) + "/syscall") >> calls.emplace_back();
        calls.size() == stops ? ::kill(child, SIGKILL) : ::ptrace(PTRACE_SYSCALL, child, nullptr, nullptr);
    }
    return calls;
}

class State : public testing::Test {
protected:
    ~State() override {
        fs::remove_all(top);
    }

    Checkpoints loaded(std::uint64_t generation = 1, int files = 2) {
        ddlaunch::World world;
        world.generation = generation;
        Checkpoints checkpoints(world, directory, files);
        found = checkpoints.load();
        return checkpoints;
    }

    std::string newest() {
        loaded();
        return found ? std::string(found->bytes()) : "nothing";
    }

    Names names() const {
        Names all;
        for (const auto& entry : fs::directory_iterator(directory)) {
            all.insert(entry.path().filename());
        }
        all.erase(kLabelName);
        return all;
    }

    std::string top = ::mkdtemp(std::string("/tmp/ddlaunch-state-XXXXXX").data());
    std::string directory = top + "/a/b";
    const std::string before = "before";
    const std::string after = std::string(300'000, 'a');  // several writes
    std::optional<ddlaunch::Checkpoint> found;
};

TEST(Checksum, IsXxh64HoweverTheBytesAreCut) {
    EXPECT_EQ(checksum_of(""), 0xef46db3751d8e999U);
    std::string bytes;
    for (int i = 0; i < 207; ++i) {
        bytes += static_cast<char>(i);
    }
    for (std::size_t piece = 1; piece <= bytes.size(); ++piece) {
        Checksum checksum;
        for (std::size_t at = 0; at < bytes.size(); at += piece) {
            checksum.add(bytes.substr(at, piece));
        }
        ASSERT_EQ(checksum.value(), 0xeaf3054372d9ac0bU) << piece;
    }
}

TEST_F(State, PartsComeBack) {
    EXPECT_EQ(newest(), "nothing");
    EXPECT_FALSE(fs::exists(directory));
    loaded().save(UINT64_MAX, std::vector<float>{1, 2}, std::vector<int>(), 3.5);
    loaded();
    std::vector<float> weights(2);
    double rate = 0;
    EXPECT_THAT(error_of([&] { found->copy_to(weights); }), HasSubstr("has 16 bytes, but the parts to fill have 8"));
    found->copy_to(weights, std::vector<int>(), rate);
    EXPECT_TRUE(weights[0] == 1 && weights[1] == 2 && rate == 3.5 && found->step() == UINT64_MAX);
}

TEST_F(State, MemoryThatCannotBeReadIsRefused) {
    const std::string_view on_gpu(static_cast<char*>(::mmap(nullptr, 9, PROT_NONE, MAP_PRIVATE | MAP_ANONYMOUS, -1, 0)),
                                  9);
    EXPECT_THAT(error_of([&] { loaded().save(1, 3.5, on_gpu); }), HasSubstr("part 1 is not readable host memory"));
    EXPECT_THAT(error_of([&] { loaded().save_shard(1, on_gpu); }), HasSubstr("part 0 is not readable host memory"));
    EXPECT_EQ(newest(), "nothing");
}

TEST_F(State, OnlyItsOwnOldFilesAreRemoved) {
    Checkpoints checkpoints = loaded();
    checkpoints.save(8, before);
    fs::copy(directory + "/run1-gen1-step8.ckpt", directory + "/run1-gen1-step8.ckpt.best");
    checkpoints.save(9, before);
    checkpoints.save(10, before);
    checkpoints.save(10);
    EXPECT_EQ(names(), (Names{"run1-gen1-step8.ckpt.best", "run1-gen1-step9.ckpt", "run1-gen1-step10.ckpt"}));
    EXPECT_EQ(newest(), "");
}

TEST_F(State, AnOlderRoundCannotDisplaceANewerOneButANewJobGoesOn) {
    for (int twice = 0; twice < 2; ++twice) {  // with an empty directory, and with files
        Checkpoints left_behind = loaded(5);
        Checkpoints current = loaded(6);
        left_behind.save(100, after);
        current.save(10, before);
        EXPECT_THAT(error_of([&] { left_behind.save(200, after); }), HasSubstr("a later round or another job"));
        EXPECT_EQ(newest(), before);
    }
    loaded(1).save(11, after);
    EXPECT_TRUE(newest() == after);
}

TEST_F(State, OfTwoTrainingsThatBeginInOneDirectoryTheSecondToSaveIsRefused) {
    Checkpoints first = loaded();
    Checkpoints second = loaded();
    first.save(1, before);
    EXPECT_THAT(error_of([&] { second.save(5, after); }), HasSubstr("holds the checkpoints of another training"));
    EXPECT_THAT(error_of([&] { second.save_shard(5, after); }), HasSubstr("another training"));
    EXPECT_EQ(names(), Names{"run1-gen1-step1.ckpt"});
}

TEST_F(State, ADirectoryWithoutALabelGetsOneAndAnEmptiedOneGetsAnother) {
    const auto label = [this] {
        std::string text;
        std::getline(std::ifstream(directory + "/" + kLabelName), text, '\0');
        return text;
    };
    loaded().save(1, before);
    fs::remove(directory + "/" + kLabelName);
    EXPECT_EQ(newest(), before);
    loaded().save(2, after);
    const std::string first = label();
    EXPECT_THAT(first, testing::MatchesRegex("training [0-9]+\nformat 1\nrelease [0-9.]+\n"));
    loaded().save(3, after);
    EXPECT_EQ(label(), first);
    for (const std::string& name : names()) {
        fs::remove(directory + "/" + name);
    }
    loaded().save(1, before);
    EXPECT_NE(label(), first);
}

TEST_F(State, AWriterThatIsKilledAtAnySystemCallLeavesAWholeCheckpoint) {
    Names outcomes;
    for (std::size_t stops = 1, made = 0; made + 1 == stops; ++stops) {
        Checkpoints checkpoints = loaded(1, 1);
        checkpoints.save(1, before);
        ASSERT_EQ(names().size(), 1U) << "what the last writer has left is gone";
        made = kill_after(stops, [&] { checkpoints.save(2, after); }).size();
        testing::internal::CaptureStderr();
        outcomes.insert(newest());
        ASSERT_EQ(testing::internal::GetCapturedStderr(), "") << stops;
    }
    EXPECT_TRUE(outcomes == (Names{before, after}));
}

TEST_F(State, DataAndThenItsNameAreDurableBeforeTheOldFileGoes) {
    Checkpoints checkpoints = loaded(1, 1);
    checkpoints.save(1, before);
    const auto save = [&] {
        checkpoints.save(2, after);
    };
    std::vector<Names> at_syncs;
    for (std::size_t stops = 1;; ++stops) {
        const std::vector<long> calls = kill_after(stops, save);
        if (calls.size() < stops) {
            break;
        }
        if (calls.back() == SYS_fsync) {
            at_syncs.push_back(names());
        }
        fs::remove_all(directory);
        checkpoints.save(1, before);
    }
    ASSERT_FALSE(at_syncs.empty());
    EXPECT_TRUE(at_syncs.front().rbegin()->ends_with(".partial"));
    EXPECT_EQ(at_syncs.back(), (Names{"run1-gen1-step1.ckpt", "run1-gen1-step2.ckpt"}));
}

TEST_F(State, AWriteThatFailsLeavesNothing) {
    Checkpoints checkpoints = loaded();
    checkpoints.save(1, before);
    const std::string error = error_with_small_files([&] { checkpoints.save(2, after); });
    EXPECT_THAT(error, HasSubstr("step2.ckpt: File too large"));
    EXPECT_EQ(names(), Names{"run1-gen1-step1.ckpt"});
}

TEST_F(State, DamageAnywhereFallsBackToTheLastGoodFile) {
    loaded().save(1, before);
    const std::string path = directory + "/run2-gen1-step2.ckpt";
    const std::string good = encode_header({1, {2, 1, 2}, 4, checksum_of("data")}) + "data";
    std::ofstream(path) << good;
    ASSERT_EQ(newest(), "data");
    for (std::size_t at = 0; at < good.size(); ++at) {
        std::string flipped = good;
        flipped[at] ^= 2;
        for (const std::string& bad : {flipped, good.substr(0, at)}) {
            fs::remove(path);
            std::ofstream(path) << bad;
            testing::internal::CaptureStderr();
            EXPECT_EQ(newest(), before) << at;
            ASSERT_THAT(testing::internal::GetCapturedStderr(), HasSubstr(path));
        }
    }
    loaded().save(2, after);
    EXPECT_EQ(names(), (Names{"run1-gen1-step1.ckpt", "run2-gen1-step2.ckpt.damaged", "run3-gen1-step2.ckpt"}));
}

TEST_F(State, NeverStartsOverInSilence) {
    loaded().save(1, before);
    fs::resize_file(directory + "/run1-gen1-step1.ckpt", 66);
    EXPECT_THAT(error_of([&] { loaded(); }), HasSubstr("is truncated, and no other checkpoint is left"));
    std::ofstream(directory + "/run2-gen1-step2.ckpt") << encode_header({3, {2, 1, 2}, 0, 0});
    EXPECT_THAT(error_of([&] { loaded(); }), HasSubstr("has format 3: use a newer ddlaunch"));
    directory += "/run2-gen1-step2.ckpt";
    EXPECT_THAT(error_of([&] { loaded(); }), HasSubstr("Not a directory"));
}

TEST_F(State, AShardCountsOnlyWithItsListWhereverTheWriterIsKilled) {
    std::set<std::string> seen;
    for (std::size_t stops = 1;; ++stops) {
        fs::remove_all(directory);
        Checkpoints checkpoints = loaded(1, 1);
        checkpoints.save_shard(1, before);
        const bool ended = kill_after(stops, [&] { checkpoints.save_shard(1, after); }).size() < stops;
        testing::internal::CaptureStderr();
        seen.insert(newest());
        ASSERT_EQ(testing::internal::GetCapturedStderr(), "");
        loaded(1, 1).save(2, before);
        ASSERT_EQ(names(), Names{"run2-gen1-step2.ckpt"}) << stops;
        if (ended) {
            break;
        }
    }
    EXPECT_EQ(seen, (Names{before, after}));
}

// As on a disk that has room for the checkpoints that stay and for one more. Generations start again in each launch.
TEST_F(State, AfterADeathAtAnySystemCallTheNextSaveFirstMakesRoom) {
    for (const bool is_sharded : {false, true}) {
        const auto save = [&](Checkpoints& checkpoints, std::uint64_t step) {
            is_sharded ? checkpoints.save_shard(step, after) : checkpoints.save(step, after);
        };
        for (std::size_t stops = 1, made = 0; made + 1 == stops; ++stops) {
            fs::remove_all(directory);
            Checkpoints first = loaded(1, 1);
            save(first, 1);
            Checkpoints dying = loaded(7, 1);
            made = kill_after(stops, [&] { save(dying, 2); }).size();
            Checkpoints next = loaded(1, 1);
            EXPECT_THAT(error_with_small_files([&] { save(next, 3); }), HasSubstr("File too large"));
            ASSERT_EQ(names().size(), is_sharded ? 2U : 1U) << stops << ::testing::PrintToString(names());
            ASSERT_EQ(newest(), after);
        }
    }
}

TEST_F(State, SavingAStepAgainReplacesItsShards) {
    Checkpoints checkpoints = loaded();
    checkpoints.save_shard(1, before);
    checkpoints.save_shard(1, after);
    EXPECT_EQ(names().size(), 2U);
    EXPECT_EQ(newest(), after);
}

TEST_F(State, ShardsWithoutTheirListAreKeptOnlyIfTheyHaveCounted) {
    loaded().save_shard(1, before);
    fs::remove(directory + "/run1-gen1-step1.ckpt");  // as on a disk other than rank 0's
    EXPECT_THAT(error_of([&] { loaded().save_shard(2, after); }), HasSubstr("another training"));
    fs::remove(directory + "/" + kLabelName);  // as after a first save that was cut short
    loaded(1, 1).save(2, after);
    EXPECT_EQ(names(), Names{"run1-gen1-step2.ckpt"});
}

TEST_F(State, MisuseIsNamed) {
    EXPECT_THAT(error_of([&] { Checkpoints(ddlaunch::World(), directory).save(1); }), HasSubstr("call load()"));
    EXPECT_THAT(error_of([&] { loaded(1, 0); }), HasSubstr("at least 1"));
    Checkpoints checkpoints = loaded();
    checkpoints.save(2);
    EXPECT_THAT(error_of([&] { checkpoints.save(1); }), HasSubstr("must not decrease"));
    directory.clear();
    EXPECT_THAT(error_of([&] { loaded().save(2); }), HasSubstr("needs a directory"));

    char message[100];
    const ddl_world world{};
    const ddl_part part{nullptr, 1};
    EXPECT_EQ(ddl_round_open_checkpoints(nullptr, "", 2, message, sizeof message), nullptr);
    EXPECT_STREQ(message, "round is NULL");
    ddl_checkpoints* const opened = ddl_world_open_checkpoints(&world, "", 2, nullptr, 0);
    EXPECT_EQ(ddl_checkpoints_load(opened, nullptr, DDL_DEFAULT, nullptr, 0), DDL_INVALID);
    EXPECT_EQ(ddl_checkpoints_save(opened, 1, nullptr, 0, nullptr, 0), DDL_INVALID);
    EXPECT_EQ(ddl_checkpoints_save(opened, 1, &part, 1, message, sizeof message), DDL_INVALID);
    EXPECT_STREQ(message, "the data of a part is NULL");
    ddl_checkpoints_close(opened);
}

}  // namespace
}  // namespace ddl::state
