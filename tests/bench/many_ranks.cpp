// All ranks of a job in one thread, each with the real worker library and a connection: `many_ranks HOST PORT RANKS`.
//
// NCCL is a table of functions that do nothing. Each line of stdin is what all ranks do next. It is answered by a line
// of JSON with the seconds that this took and the keys that the store has afterwards:
//
//   start    connect, and make the world's communicator     barrier  a barrier of the store
//   split    make communicators of 8 ranks, by colour       reduce   sum one number
//   gather   gather 8 bytes from each rank                  leave    disconnect
//   load     connect, and load from an empty directory      large    read a value of 4 MB
#include <sys/resource.h>

#include <cstdlib>
#include <cstring>
#include <iostream>
#include <map>
#include <optional>

#include "ddlaunch/detail/nccl_library.hpp"
#include "ddlaunch/state.hpp"
#include "fibers.hpp"
#include "worker/collectives/channel.hpp"

namespace ddl::bench {
namespace {

using ddlaunch::detail::CollectiveKind;

constexpr std::chrono::seconds kLimit(300);
constexpr int kRanksPerNode = 8;

void require(bool holds, const std::string& complaint) {
    if (!holds) {
        std::cerr << "many_ranks: " << complaint << "\n";
        std::_Exit(1);
    }
}

template <int Value, class... Before>
int reply(Before... /*ignored*/, int* out) {
    *out = Value;
    return 0;
}

template <class... Ignored>
int succeed(Ignored... /*ignored*/) {
    return 0;
}

template <class... Ignored>
const char* no_text(Ignored... /*ignored*/) {
    return "";
}

bool is_initialised = false;  // the running fiber's communicator

int init(ncclComm** comm, int /*ranks*/, int /*rank*/, int /*roots*/, void* /*ids*/, const void* /*config*/,
         const char* /*name*/) {
    *comm = reinterpret_cast<ncclComm*>(comm);
    is_initialised = true;
    return 0;
}

int zero_of(ncclComm* /*comm*/, int* out) {
    return *out = 0;
}

const ddl_nccl_calls kCalls{reply<22800>,
                            succeed,
                            init,
                            zero_of,
                            zero_of,
                            succeed,
                            succeed,
                            succeed,
                            succeed,
                            succeed,
                            no_text,
                            no_text,
                            reply<kRanksPerNode>,
                            reply<0>,
                            succeed,
                            succeed,
                            no_text};

class Rank {
public:
    Rank(const ddlaunch::World& all, int rank) : world_(all) {
        world_.rank = rank;
        world_.local_rank = rank % kRanksPerNode;
        world_.node = rank / kRanksPerNode;
    }

    void start() {
        store_ = world_.connect_store({kLimit, kLimit});
        make_communicator("world", {}, world_.world_size);
    }
    void split() {
        make_communicator("tensor", {ddlaunch::Colour{world_.node, 0}, {}}, kRanksPerNode);
    }
    void barrier() {
        store_->barrier("step", world_.rank, world_.world_size, kLimit);
    }
    void reduce() {
        const auto sum = collective({CollectiveKind::kAllReduce, sizeof(std::int64_t), 0, DDL_INT64, DDL_SUM}, 1);
        require(sum.front() == bytes_of(world_.world_size), "a sum is wrong");
    }
    void gather() {
        const auto all = collective({CollectiveKind::kAllGather, sizeof(std::int64_t)}, world_.rank);
        require(all.back() == bytes_of(world_.world_size - 1), "a gathered value is wrong");
    }
    void large() {
        constexpr std::size_t kBytes = 4'000'000;
        if (world_.rank == 0) {
            store_->set("large", std::string(kBytes, 'v'));
        }
        require(store_->get("large").size() == kBytes, "a value is wrong");
    }
    void leave() {
        channel_.reset();
        store_.reset();
    }
    void load() {
        require(!ddlaunch::Checkpoints(world_, "no-checkpoints").load(kLimit), "there is a checkpoint");
    }

    // A communicator has a thread from then on, and thousands of those would take all of this process's time.
    void close_if_initialised() {
        if (std::exchange(is_initialised, false)) {
            std::exchange(communicator_, nullptr)->close();
        }
    }

private:
    static std::string bytes_of(std::int64_t number) {
        return {reinterpret_cast<const char*>(&number), sizeof number};
    }

    void make_communicator(const char* name, const ddlaunch::Colouring& colouring, int size) {
        ddlaunch::nccl::detail::Request request;
        request.name = name;
        request.colouring = colouring;
        request.timeout = kLimit;
        request.on_start = [this](const auto& communicator) {
            communicator_ = communicator;
        };
        const auto made = ddlaunch::nccl::detail::make_supervised(kCalls, request, world_, &*store_, nullptr);
        require(made.group.size() == size && made.group.rank == world_.rank % size, "a group is wrong");
        close_if_initialised();
    }

    std::vector<std::string> collective(const ddlaunch::detail::CollectiveCall& call, std::int64_t own) {
        if (!channel_) {
            channel_.emplace(store_->prefixed("collectives"), world_.rank, world_.world_size);
        }
        return channel_->run(call, worker::request_or_throw(call, bytes_of(own), world_.rank, world_.world_size),
                             worker::Deadline(kLimit));
    }

    ddlaunch::World world_;
    std::optional<ddlaunch::Store> store_;
    std::optional<worker::CollectiveChannel> channel_;
    std::shared_ptr<ddlaunch::nccl::detail::Supervisor> communicator_;
};

void obey(const ddlaunch::World& world) {
    const std::map<std::string, void (Rank::*)()> commands = {
        {"start", &Rank::start},   {"split", &Rank::split}, {"barrier", &Rank::barrier}, {"reduce", &Rank::reduce},
        {"gather", &Rank::gather}, {"leave", &Rank::leave}, {"load", &Rank::load},       {"large", &Rank::large}};
    std::vector<Rank> ranks;
    ranks.reserve(static_cast<std::size_t>(world.world_size));
    for (int rank = 0; rank < world.world_size; ++rank) {
        ranks.emplace_back(world, rank);
    }
    ddlaunch::Store observer = world.connect_store();
    for (std::string line; std::getline(std::cin, line);) {
        const auto command = commands.find(line);
        require(command != commands.end(), "unknown command " + line);
        const auto began = Fibers::Clock::now();
        const auto play = [&ranks, &command](int rank) {
            try {
                (ranks[static_cast<std::size_t>(rank)].*command->second)();
            } catch (const std::exception& error) {
                require(false, error.what());
            }
        };
        Fibers::run(world.world_size, play,
                    [&ranks](int rank) { ranks[static_cast<std::size_t>(rank)].close_if_initialised(); });
        const std::chrono::duration<double> took = Fibers::Clock::now() - began;
        std::cout << R"({"seconds":)" << took.count() << R"(,"keys":)" << observer.num_keys() << "}" << std::endl;
    }
}

}  // namespace
}  // namespace ddl::bench

int main(int argc, char** argv) {
    ddl::bench::require(argc == 4, "HOST PORT RANKS");
    rlimit files{};
    ::getrlimit(RLIMIT_NOFILE, &files);
    files.rlim_cur = files.rlim_max;
    ::setrlimit(RLIMIT_NOFILE, &files);
    ddlaunch::World world;
    world.master_addr = argv[1];
    world.master_port = static_cast<std::uint16_t>(std::stoi(argv[2]));
    world.world_size = std::stoi(argv[3]);
    world.local_world_size = ddl::bench::kRanksPerNode;
    world.nodes = world.world_size / world.local_world_size;
    world.store_is_served = world.launched = true;
    world.source = ddlaunch::WorldSource::kEnvironment;
    ddl::bench::obey(world);
}
