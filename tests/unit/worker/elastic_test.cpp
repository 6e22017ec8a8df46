// run_elastic against an agent that the test plays, over a real Unix socket.
#include <gmock/gmock.h>
#include <sys/socket.h>
#include <sys/un.h>
#include <sys/wait.h>
#include <unistd.h>

#include <condition_variable>
#include <csignal>
#include <cstdlib>
#include <filesystem>
#include <future>
#include <mutex>
#include <thread>

#include "ddlaunch/detail/foreign_nccl.h"
#include "ddlaunch/elastic.hpp"
#include "net/socket.hpp"
#include "os/fd.hpp"
#include "wire/worker_message.hpp"
#include "worker/agent_link.hpp"

namespace ddlaunch {
namespace {

namespace wire = ddl::wire;
using namespace std::chrono_literals;

// What the agent does, in its own thread: accepts one worker, reads and writes messages. Blocking; a test that waits
// for what never comes is ended by CTest.
class Agent {
public:
    Agent() : path_(std::filesystem::temp_directory_path() / ("elastic-test-" + std::to_string(::getpid()))) {
        ::unlink(path_.c_str());
        sockaddr_un address{};
        address.sun_family = AF_UNIX;
        path_.copy(address.sun_path, path_.size());
        listener_ = ddl::os::Fd(::socket(AF_UNIX, SOCK_STREAM | SOCK_CLOEXEC, 0));
        EXPECT_EQ(::bind(listener_.get(), reinterpret_cast<const sockaddr*>(&address), sizeof address), 0);
        EXPECT_EQ(::listen(listener_.get(), 5), 0);
    }
    ~Agent() {
        ::unlink(path_.c_str());
    }
    Agent(const Agent&) = delete;
    Agent& operator=(const Agent&) = delete;

    [[nodiscard]] const std::string& path() const {
        return path_;
    }
    void accept() {
        worker_ = ddl::os::Fd(::accept(listener_.get(), nullptr, nullptr));
    }
    template <class T>
    T expect() {
        for (;;) {
            while (auto message = *reader_.next()) {
                // A function that throws sends Raised only if it has not yet heard that its round is broken.
                if (std::holds_alternative<wire::Raised>(*message) && !std::is_same_v<T, wire::Raised>) {
                    continue;
                }
                EXPECT_TRUE(std::holds_alternative<T>(*message)) << message->index();
                return std::get<T>(*message);
            }
            char bytes[4096];
            const ssize_t count = ::recv(worker_.get(), bytes, sizeof bytes, 0);
            if (count <= 0) {
                ADD_FAILURE() << "the worker has hung up";
                return {};
            }
            reader_.feed({bytes, static_cast<std::size_t>(count)});
        }
    }
    void say(const wire::WorkerMessage& message) {
        const std::string bytes = wire::encode(message);
        EXPECT_EQ(::send(worker_.get(), bytes.data(), bytes.size(), MSG_NOSIGNAL), static_cast<ssize_t>(bytes.size()));
    }
    void hang_up() {
        worker_.reset();
    }

private:
    std::string path_;
    ddl::os::Fd listener_;
    ddl::os::Fd worker_;
    wire::WorkerMessageReader reader_;
};

wire::Place place(int rank, std::uint64_t generation, int source) {
    return {generation,
            {{"RANK", std::to_string(rank)},
             {"DDLAUNCH_GENERATION", std::to_string(generation)},
             {"DDLAUNCH_STATE_SOURCE", std::to_string(source)}}};
}

class RunElastic : public ::testing::Test {
protected:
    void SetUp() override {
        const std::pair<const char*, const char*> variables[] = {
            {"RANK", "1"},       {"WORLD_SIZE", "4"},  {"LOCAL_RANK", "1"},          {"LOCAL_WORLD_SIZE", "4"},
            {"GROUP_RANK", "0"}, {"MASTER_PORT", "1"}, {"MASTER_ADDR", "127.0.0.1"}, {"DDLAUNCH_GENERATION", "5"}};
        for (const auto& [name, value] : variables) {
            ::setenv(name, value, 1);
        }
        ::unsetenv("DDLAUNCH_STATE_SOURCE");
        ::setenv("DDLAUNCH_AGENT_SOCKET", agent_.path().c_str(), 1);
    }
    void TearDown() override {
        ::unsetenv("DDLAUNCH_AGENT_SOCKET");
    }

    Agent agent_;
};

// Blocks like a collective, until it is aborted.
class Collective {
public:
    void wait() {
        std::unique_lock<std::mutex> lock(mutex_);
        changed_.wait(lock, [this] { return aborted_; });
        throw std::runtime_error("aborted");
    }
    void abort() {
        const std::lock_guard<std::mutex> lock(mutex_);
        aborted_ = true;
        changed_.notify_all();
    }

private:
    std::mutex mutex_;
    std::condition_variable changed_;
    bool aborted_ = false;
};

TEST_F(RunElastic, AProcessInDoubtFailsIfItsAgentHangsUp) {
    std::promise<void> entered;
    std::thread agent([&] {
        agent_.accept();
        agent_.expect<wire::WorkerHello>();
        entered.get_future().wait();
        agent_.say(wire::RoundBroken{5, "rank 3 died"});
        EXPECT_EQ(agent_.expect<wire::StateInDoubt>().generation, 5U);
        agent_.hang_up();
    });
    Collective collective;
    const auto train = [&](Round& round) {
        round.on_broken([&] { collective.abort(); });
        ddl_foreign_nccl_launched(1);
        entered.set_value();
        collective.wait();
    };
    EXPECT_THAT([&] { run_elastic(train); }, ::testing::ThrowsMessage<RoundBroken>(::testing::HasSubstr("check()")));
    agent.join();
}

TEST_F(RunElastic, AProcessThatLeavesWithAStickyCudaErrorIsNotKept) {
    std::promise<void> entered;
    std::thread agent([&] {
        agent_.accept();
        agent_.expect<wire::WorkerHello>();
        entered.get_future().wait();
        agent_.say(wire::RoundBroken{5, "rank 3 died"});
        EXPECT_THAT(agent_.expect<wire::StateInDoubt>().why, ::testing::HasSubstr("CUDA context"));
        agent_.hang_up();
    });
    const auto train = [&](const Round& round) {
        entered.set_value();
        while (!round.broken()) {
            std::this_thread::yield();
        }
        throw std::runtime_error("cudaMemcpy: uncorrectable ECC error encountered");
    };
    EXPECT_THROW(run_elastic(train), RoundBroken);
    agent.join();
}

TEST_F(RunElastic, ARoundIsBrokenOnceTheAgentHasMarkedItAndItsAbortsAreStillCalled) {
    std::promise<void> checked;
    std::thread agent([&] {
        agent_.accept();
        agent_.expect<wire::WorkerHello>();
        checked.get_future().wait();
        agent_.say(wire::RoundBroken{5, "rank 3 died"});
        agent_.expect<wire::Released>();
        agent_.say(place(0, 6, 0));
    });
    std::vector<bool> seen;
    bool aborted = false;
    run_elastic([&](Round& round) {
        seen.push_back(round.broken());
        if (round.world().generation == 5) {
            round.on_broken([&] { aborted = true; });
            ddl::worker::progress_page().mark_broken(5);
            seen.push_back(round.broken());
            checked.set_value();
        }
    });
    agent.join();
    EXPECT_EQ(seen, (std::vector<bool>{false, true, false}));
    EXPECT_TRUE(aborted);
}

TEST_F(RunElastic, EntersAgainWithANewPlace) {
    std::thread agent([this] {
        agent_.accept();
        const auto hello = agent_.expect<wire::WorkerHello>();
        EXPECT_EQ(hello, (wire::WorkerHello{wire::kWorkerProtocol, 1, 5, true}));
        agent_.say(wire::RoundBroken{5, "rank 3 died"});
        EXPECT_EQ(agent_.expect<wire::Released>().generation, 5U);
        agent_.say(place(0, 6, 0));
        EXPECT_EQ(agent_.expect<wire::CheckpointWritten>().generation, 6U);
    });
    std::vector<World> worlds;
    run_elastic([&](Round& round) {
        worlds.push_back(round.world());
        if (worlds.size() == 1) {
            EXPECT_EQ(round.world().state_source, -1);
            const auto collective = std::make_shared<Collective>();
            round.on_broken([collective] { collective->abort(); });
            collective->wait();
        }
        EXPECT_FALSE(round.broken());
        round.checkpoint_written();
    });
    agent.join();
    ASSERT_EQ(worlds.size(), 2U);
    EXPECT_EQ(worlds[1].rank, 0);
    EXPECT_EQ(worlds[1].generation, 6U);
    EXPECT_EQ(worlds[1].state_source, 0);
}

TEST_F(RunElastic, AbortsInOppositeOrderAndAtOnceWhenItIsTooLate) {
    std::promise<void> both_registered;
    std::thread agent([&] {
        agent_.accept();
        static_cast<void>(agent_.expect<wire::WorkerHello>());
        both_registered.get_future().wait();
        agent_.say(wire::RoundBroken{5, "why"});
        static_cast<void>(agent_.expect<wire::Released>());
        agent_.say(place(1, 6, 1));
    });
    std::string order;
    int entries = 0;
    run_elastic([&](Round& round) {
        if (++entries > 1) {
            return;
        }
        const auto collective = std::make_shared<Collective>();
        round.on_broken([&order, collective] {
            order += "first ";
            collective->abort();
        });
        round.on_broken([&order] { order += "second "; });
        both_registered.set_value();
        try {
            collective->wait();
        } catch (const std::runtime_error&) {
            round.on_broken([&order] { order += "late"; });
            EXPECT_THROW(round.check(), RoundBroken);
            throw;
        }
    });
    agent.join();
    EXPECT_EQ(entries, 2);
    EXPECT_EQ(order, "second first late");
}

TEST_F(RunElastic, AnExceptionBeforeTheAgentsWordIsNotItsOwn) {
    std::thread agent([this] {
        agent_.accept();
        static_cast<void>(agent_.expect<wire::WorkerHello>());
        std::this_thread::sleep_for(50ms);  // the peer's death was noticed by the exchange first
        agent_.say(wire::RoundBroken{5, "why"});
        static_cast<void>(agent_.expect<wire::Released>());
        agent_.say(place(1, 6, 1));
    });
    int entries = 0;
    run_elastic([&](Round& /*round*/) {
        if (++entries == 1) {
            throw std::runtime_error("connection reset by peer");
        }
    });
    agent.join();
    EXPECT_EQ(entries, 2);
}

TEST_F(RunElastic, AnExceptionOfItsOwnIsPassedOn) {
    std::thread agent([this] {
        agent_.accept();
        static_cast<void>(agent_.expect<wire::WorkerHello>());
    });
    ElasticOptions options;
    options.notice_timeout = 20ms;
    EXPECT_THROW(run_elastic([](Round& /*round*/) { throw std::runtime_error("file"); }, options), std::runtime_error);
    agent.join();
}

TEST_F(RunElastic, NoAbortIsCalledOnceTheFunctionHasLeft) {
    std::thread agent([this] {
        agent_.accept();
        static_cast<void>(agent_.expect<wire::WorkerHello>());
        EXPECT_EQ(agent_.expect<wire::Raised>().error, "step failed");
        agent_.say(wire::RoundBroken{5, "why"});
        static_cast<void>(agent_.expect<wire::Released>());
        agent_.say(place(1, 6, 1));
    });
    run_elastic([](Round& round) {
        if (round.world().generation == 5) {
            round.on_broken([] { ADD_FAILURE() << "what it refers to is gone"; });
            throw std::runtime_error("step failed");
        }
    });
    agent.join();
}

TEST_F(RunElastic, ConnectingToAStoreThatIsGoneEndsWithTheRound) {
    std::thread agent([this] {
        agent_.accept();
        static_cast<void>(agent_.expect<wire::WorkerHello>());
        agent_.say(wire::RoundBroken{5, "why"});
        static_cast<void>(agent_.expect<wire::Released>());
        agent_.say(place(1, 6, 1));
    });
    const ddl::os::Fd deaf = ddl::net::bound_socket(ddl::net::Reach::kLoopback, 0);
    ::setenv("MASTER_PORT", std::to_string(ddl::net::own_end(deaf.get()).port).c_str(), 1);
    run_elastic([](Round& round) {
        if (round.world().generation == 5) {
            EXPECT_THAT([&round] { static_cast<void>(round.store()); },
                        ::testing::ThrowsMessage<StoreError>(::testing::HasSubstr("the round is broken")));
        }
    });
    agent.join();
}

TEST_F(RunElastic, AMistakeIsPassedOnAtOnce) {
    std::thread agent([this] {
        agent_.accept();
        static_cast<void>(agent_.expect<wire::WorkerHello>());
    });
    ElasticOptions options;
    options.notice_timeout = std::chrono::hours(1);
    EXPECT_THROW(run_elastic([](Round& /*round*/) { throw std::out_of_range("index"); }, options), std::out_of_range);
    agent.join();
}

TEST_F(RunElastic, AFunctionThatReturnsFromABrokenRoundIsEnteredAgain) {
    std::thread agent([this] {
        agent_.accept();
        static_cast<void>(agent_.expect<wire::WorkerHello>());
        agent_.say(wire::RoundBroken{5, "why"});
        static_cast<void>(agent_.expect<wire::Released>());
        agent_.say(place(1, 6, 1));
    });
    int entries = 0;
    run_elastic([&](Round& round) {
        while (++entries == 1 && !round.broken()) {
            std::this_thread::sleep_for(1ms);
            --entries;
        }
    });
    agent.join();
    EXPECT_EQ(entries, 2);
}

TEST_F(RunElastic, SaysThatTheAgentIsGone) {
    std::thread agent([this] {
        agent_.accept();
        static_cast<void>(agent_.expect<wire::WorkerHello>());
        agent_.say(wire::RoundBroken{5, "why"});
        static_cast<void>(agent_.expect<wire::Released>());
        agent_.hang_up();
    });
    EXPECT_THROW(run_elastic([](Round& round) {
                     while (!round.broken()) {
                         std::this_thread::sleep_for(1ms);
                     }
                 }),
                 RoundBroken);
    agent.join();
}

TEST_F(RunElastic, SharesTheConnectionAndItsMemory) {
    std::thread agent([this] {
        agent_.accept();
        EXPECT_FALSE(agent_.expect<wire::WorkerHello>().stays) << "somebody who doesn't care about rounds";
        for (const bool stays : {true, false}) {
            EXPECT_EQ(agent_.expect<wire::WorkerHello>().stays, stays);
        }
    });
    ddl::worker::AgentLink::of_process()->introduce(World::from_environment());
    wire::ProgressPage& page = ddl::worker::progress_page();
    run_elastic([](Round& /*round*/) {});
    EXPECT_EQ(&ddl::worker::progress_page(), &page);
    EXPECT_EQ(page.version, wire::kProgressPageVersion);
    agent.join();  // before the fork: ThreadSanitizer would miss it in the child
    const pid_t child = ::fork();
    if (child == 0) {
        ddl::worker::progress_page().steps.asked = 7;
        ::_exit(&ddl::worker::progress_page() == &page ? 1 : 0);
    }
    int status = -1;
    EXPECT_EQ(::waitpid(child, &status, 0), child);
    EXPECT_EQ(status, 0) << "a child's steps are not its parent's";
    EXPECT_EQ(page.steps.asked, 0U);
}

TEST_F(RunElastic, ItsThreadTakesNoSignals) {
    std::thread agent([this] {
        agent_.accept();
        static_cast<void>(agent_.expect<wire::WorkerHello>());
    });
    run_elastic([](Round& /*round*/) {
        sigset_t mine;
        ::pthread_sigmask(SIG_SETMASK, nullptr, &mine);
        EXPECT_FALSE(::sigismember(&mine, SIGTERM)) << "the caller's mask is as it was";
    });
    agent.join();
}

TEST_F(RunElastic, RunsOnceWithoutAnAgent) {
    for (const char* socket : {"", "/proc/absent/at/all"}) {
        ::setenv("DDLAUNCH_AGENT_SOCKET", socket, 1);
        int entries = 0;
        run_elastic([&](Round& round) {
            ++entries;
            round.checkpoint_written();
        });
        EXPECT_EQ(entries, 1);
        EXPECT_THROW(run_elastic([](Round& /*round*/) { throw std::out_of_range("x"); }), std::out_of_range);
    }
}

}  // namespace
}  // namespace ddlaunch
