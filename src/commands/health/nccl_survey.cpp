#include "commands/health/nccl_survey.hpp"

#include <poll.h>
#include <sys/socket.h>
#include <unistd.h>

#include <algorithm>
#include <array>
#include <csignal>

#include "base/concat.hpp"
#include "base/text.hpp"
#include "commands/health/choices.hpp"
#include "commands/health/nccl_rank.hpp"
#include "os/clock.hpp"
#include "os/fd_pair.hpp"
#include "os/host.hpp"
#include "plan/node_test.hpp"
#include "run/children/children.hpp"

namespace ddl::commands::health {
namespace {

constexpr std::chrono::seconds kStepLimit(60);
// The timeout for waiting in the store for other workers. It is long because they may be busy with other all-reduces,
// each of which has its own timeout.
constexpr std::chrono::hours kNcclPatience(1);
constexpr std::int64_t kReducedBytes = 32 << 20;

template <class... Numbers>
std::string nccl_key(std::string_view what, Numbers... numbers) {
    return (concat({"nccl/", what}) + ... + ("/" + std::to_string(numbers)));
}

struct Group {
    std::string key;  // The prefix of this group's keys in the store.
    std::int64_t rank;
    std::int64_t ranks;
    std::string_view task{};  // The task of the rank's process. If it is empty, the task is an all-reduce.
};

class NcclSurvey {
public:
    NcclSurvey(ddlaunch::Store& store, const TestPlace& place, const Settings& settings, NodeFacts& facts)
        : store_(store), place_(place), settings_(settings), facts_(facts), children_(loop_) {
    }

    // Runs the tests on each GPU alone, within the node, and with each partner node. Every worker of the node calls
    // this function, and they share their results through the store.
    void run() {
        const std::int64_t rank = try_alone();
        const std::int64_t count = std::ssize(facts_.gpus);
        if (rank >= 0) {
            try_round_trip(rank, count);
        }
        bool is_fit = !facts_.has_mig && std::ranges::count(facts_.gpus, Outcome::kRight, &AllReduce::outcome) == count;
        if (rank >= 0 && is_fit && count > 1) {
            facts_.within = all_reduce({nccl_key("within", place_.node), rank, count});
            is_fit = facts_.within.outcome == Outcome::kRight;
            if (facts_.within.is_fault() && count > 2) {
                find_faulty_gpus(rank, count);
            }
        }
        if (rank == 0) {
            store_.set(nccl_key("gpus", place_.node), std::to_string(is_fit ? count : 0));
        }
        for (Link& link : facts_.links) {
            if (rank >= 0 && is_fit && link.has_nccl) {
                const std::int64_t theirs = parse_integer(get(nccl_key("gpus", link.peer))).value_or(0);
                const auto [low, high] = std::minmax<std::int64_t>({place_.node, link.peer});
                const Group both{nccl_key("between", low, high), rank + (low == link.peer ? theirs : 0),
                                 count + theirs};
                link.all_reduce = theirs > 0 ? all_reduce(both) : AllReduce();
            }
        }
    }

private:
    std::string get(const std::string& key) {
        return store_.get(key, kNcclPatience);
    }

    // Publishes `own` in the store, waits for the results of all members of the group, and returns them in rank order.
    std::vector<AllReduce> share(const Group& group, const AllReduce& own) {
        store_.set(group.key + "/" + std::to_string(group.rank), encode(own));
        std::vector<AllReduce> all;
        for (std::int64_t rank = 0; rank < group.ranks; ++rank) {
            all.push_back(decode_all_reduce(get(group.key + "/" + std::to_string(rank))).value_or(AllReduce()));
        }
        return all;
    }

    // Runs an all-reduce on each GPU by itself. If several workers would use the same GPU, only the first of them takes
    // part. Returns this worker's rank among the workers that take part, or -1 if it does not take part.
    std::int64_t try_alone() {
        const auto of_node = [this](std::string_view what) {
            return Group{nccl_key(what, place_.node), place_.local_rank, place_.local_world_size};
        };
        const std::string key = nccl_key("gpu", place_.node, place_.local_rank);
        const std::vector<AllReduce> found = share(of_node("found"), run_rank({key, 0, 0}));
        const auto is_first = [&found](std::size_t worker) {
            return &*std::ranges::find(found, found[worker].gpu, &AllReduce::gpu) == &found[worker];
        };
        const auto own = static_cast<std::size_t>(place_.local_rank);
        const bool tries = is_first(own) && found[own].outcome == Outcome::kRight;
        const std::vector<AllReduce> alone = share(of_node("alone"), tries ? run_rank({key, 0, 1}) : found[own]);
        std::int64_t rank = -1;
        for (std::size_t worker = 0; worker < found.size(); ++worker) {
            if (is_first(worker)) {
                rank = worker == own ? std::ssize(facts_.gpus) : rank;
                facts_.gpus.push_back(alone[worker]);
            }
        }
        return rank;
    }

    // Tests the memory copies of a snapshot on this worker's GPU, and collects the results of the node's GPUs. The test
    // also runs after a wrong sum, to show whether faulty copies have caused that sum.
    void try_round_trip(std::int64_t rank, std::int64_t count) {
        const Outcome sum = facts_.gpus[static_cast<std::size_t>(rank)].outcome;
        const bool answers = sum == Outcome::kRight || sum == Outcome::kWrong;
        const Group alone{nccl_key("copy", place_.node, rank), 0, 0, kRoundTripTask};
        facts_.round_trips =
            share({nccl_key(kRoundTripTask, place_.node), rank, count}, answers ? run_rank(alone) : AllReduce());
    }

    // Finds out which GPUs made the all-reduce within the node fail. One faulty GPU makes all ranks fail, so the GPUs
    // are tested again in pairs. A GPU counts as faulty if all of its pairs fail while some other pair succeeds.
    void find_faulty_gpus(std::int64_t rank, std::int64_t count) {
        AllReduce best;
        for (const std::int64_t peer : partners(static_cast<int>(rank), static_cast<int>(count))) {
            const auto [low, high] = std::minmax({rank, peer});
            const AllReduce pair = all_reduce({nccl_key("pair", place_.node, low, high), rank == low ? 0 : 1, 2});
            best = best.outcome == Outcome::kRight ? best : pair;
        }
        const std::vector<AllReduce> all = share({nccl_key("pairs", place_.node), rank, count}, best);
        const bool can_tell = std::ranges::count(all, Outcome::kRight, &AllReduce::outcome) > 0;
        std::vector<std::string> names;
        for (std::size_t i = 0; i < all.size(); ++i) {
            if (can_tell && all[i].is_fault()) {
                names.push_back(facts_.gpus[i].gpu);
            }
        }
        facts_.within.gpu = join(names, ", ");
    }

    // Runs this worker's rank of the group's all-reduce. Returns the first failure of any rank, since later failures
    // are its consequences. If no rank fails, returns the result of the slowest rank.
    AllReduce all_reduce(const Group& group) {
        // Wait for all ranks first, because a partner node may still be busy with another all-reduce.
        store_.barrier(group.key, group.ranks, kNcclPatience);
        const std::vector<AllReduce> all = share(group, run_rank(group));
        const std::optional<std::string> failure = store_.try_get(group.key + "/failure");
        AllReduce result = failure ? decode_all_reduce(*failure).value_or(AllReduce())
                                   : std::ranges::max(all, {}, &AllReduce::best_us);
        result.gpu.clear();
        return result;
    }

    AllReduce run_rank(const Group& group) {
        const std::chrono::seconds limit(parse_integer(settings_["patience"]).value_or(kStepLimit.count()));
        AllReduce result{.outcome = Outcome::kNotTried, .detail = "no process could be started for it"};
        const Result<os::SocketPair> sockets = os::make_socket_pair(SOCK_SEQPACKET);
        const std::unique_ptr<run::Child> child = sockets ? start(group, sockets->theirs) : nullptr;
        if (child) {
            result = listen(group, *child, sockets->ours, limit);
            const std::optional<os::ExitStatus> status = child->wait({});
            if (result.outcome == Outcome::kHung && status) {
                result.outcome = Outcome::kFailed;
                result.detail += status->signalled ? ": killed by " + signal_name(status->number) : ": exited";
            } else if (result.outcome == Outcome::kHung) {
                result.detail += concat({" has not finished after ", std::to_string(limit.count()), " s"});
            }
        }
        if (result.outcome != Outcome::kRight) {
            store_.compare_set(group.key + "/failure", "", encode(result));
        }
        if (child && !child->wait({})) {
            child->kill(SIGKILL);
            // Wait for the process to exit, because a GPU in exclusive mode allows no new context before then.
            child->wait(limit);
        }
        return result;
    }

    std::unique_ptr<run::Child> start(const Group& group, const os::Fd& socket) {
        const std::int64_t first_gpu = place_.local_rank * parse_integer(settings_["gpus-per-worker"]).value_or(1);
        os::SpawnRequest request;
        request.arguments = {std::string(plan::kOwnProgram),
                             std::string(plan::kSelfTestWorker),
                             "library=" + facts_.nccl_library,
                             concat({"task=", group.task}),
                             "rank=" + std::to_string(group.rank),
                             "ranks=" + std::to_string(group.ranks),
                             "device=" + std::to_string(first_gpu),
                             "bytes=" + std::to_string(parse_integer(settings_["bytes"]).value_or(kReducedBytes))};
        request.environment = os::environment();
        request.standard_out = STDERR_FILENO;  // NCCL writes its log to stdout, so send that to our stderr.
        request.passed = socket.get();
        auto child = children_.spawn(request);
        return child ? std::move(*child) : nullptr;
    }

    // Reads the messages of the rank's process, and relays NCCL's unique id through the store. Returns the last result
    // received, once the process has exited, has been silent for `limit`, or another rank has failed.
    AllReduce listen(const Group& group, run::Child& child, const os::Fd& socket, Duration limit) {
        AllReduce last{.outcome = Outcome::kHung, .detail = "its start"};
        bool has_id = group.ranks == 0;
        std::array<char, 4096> buffer{};
        for (Instant deadline = os::now() + limit; os::now() < deadline;) {
            std::array<pollfd, 2> events = {{{socket.get(), POLLIN, 0}, {child.exit_fd(), POLLIN, 0}}};
            const bool is_quiet = ::poll(events.data(), events.size(), has_id ? 1000 : 100) == 0;
            const bool has_ended = child.wait({}).has_value();
            for (ssize_t size = 0; (size = ::recv(socket.get(), buffer.data(), buffer.size(), MSG_DONTWAIT)) > 0;) {
                const std::string_view message(buffer.data(), static_cast<std::size_t>(size));
                if (message.starts_with(kIdMark)) {
                    store_.set(group.key + "/id", message);
                }
                last = decode_all_reduce(message).value_or(last);
                deadline = os::now() + limit;
            }
            if (has_ended || (is_quiet && store_.check({group.key + "/failure"}))) {
                break;
            }
            if (const auto id = has_id ? std::nullopt : store_.try_get(group.key + "/id")) {
                has_id = ::send(socket.get(), id->data(), id->size(), MSG_NOSIGNAL) > 0;
            }
        }
        return last;
    }

    ddlaunch::Store& store_;
    const TestPlace& place_;
    const Settings& settings_;
    NodeFacts& facts_;
    net::Loop loop_;
    run::Children children_;
};

}  // namespace

ddlaunch::Store::Timeout patience_behind_nccl(ddlaunch::Store& store) {
    return store.check({kNcclIsTried}) ? kNcclPatience : ddlaunch::Store::kDefault;
}

void survey_nccl(ddlaunch::Store& store, const TestPlace& place, const Settings& settings, NodeFacts& facts) {
    const std::string key = nccl_key("plan", place.node);
    if (place.local_rank == 0) {
        std::string plan = concat({facts.nccl_library, "\n", facts.has_mig ? "mig" : ""});
        for (const Link& link : facts.links) {
            plan += link.has_nccl ? "\n" + std::to_string(link.peer) : "";
        }
        store.set(key, plan);
    } else {
        const std::string plan = store.get(key);
        const std::vector<std::string_view> lines = split(plan, '\n');
        facts.nccl_library = lines[0];
        facts.has_mig = lines.size() > 1 && !lines[1].empty();
        for (std::size_t i = 2; i < lines.size(); ++i) {
            facts.links.push_back({.peer = parse_integer(lines[i]).value_or(0), .has_nccl = true});
        }
    }
    if (!facts.nccl_library.empty()) {
        NcclSurvey(store, place, settings, facts).run();
    }
}

}  // namespace ddl::commands::health
