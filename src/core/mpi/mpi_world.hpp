// Implements one node's part of a round's MPI world. It answers the ranks' PMI requests, takes part in the fences
// between the nodes, and decides which rank has failed. This class does no I/O. run::MpiRound owns one for each round,
// and performs its effects after each call.
//
// A fence (PMI's barrier) is one exchange between the nodes, which carries the values that were put since the last
// fence. A rank that has exited with 0 can reach no further fence, so the ranks that would wait for it are failed
// instead. Other kinds of failure end the round without this class.
#pragma once

#include <optional>
#include <string>
#include <string_view>
#include <unordered_map>
#include <variant>
#include <vector>

#include "core/mpi/mpi_layout.hpp"
#include "wire/pmi.hpp"

namespace ddl::core {

struct PmiReply {
    int local_rank = 0;
    std::string line;
};
// Asks the owner to exchange `records` with all nodes, and then to call on_exchanged() or on_exchange_failed().
struct MpiExchange {
    std::string records;
};
struct PmixFenceDone {
    std::string data;  // the fence data of all nodes, concatenated
};
// Asks the owner to end this rank, and to report it as failed with this exit code and message.
struct MpiRankFailed {
    int local_rank = 0;
    int exit_code = 1;
    std::string message;
    bool exits = false;  // true if the rank exits by itself, once it has printed the reason
};
struct MpiWarning {
    std::string text;
};
using MpiEffect = std::variant<PmiReply, MpiExchange, PmixFenceDone, MpiRankFailed, MpiWarning>;

class MpiWorld {
public:
    explicit MpiWorld(MpiLayout layout);

    void on_pmi(int local_rank, std::string_view bytes);
    // Handles a record from the PMIx server process. The record's `rank` is a global rank, not a local one.
    void on_pmix(const wire::MpiRecord& record);
    // Call this only for a worker that has exited by itself with status 0.
    void on_exited(int local_rank);
    void on_exchanged(std::string_view records);
    void on_exchange_failed(const std::string& why);
    // Reports that MPI cannot go on. Every rank that uses MPI fails, either now or when it calls MPI_Init.
    void on_broken(const std::string& why);
    // Called some time after the first rank has called MPI_Init. Warns if MPI_Init still waits for another rank.
    void on_slow_start();

    [[nodiscard]] bool has_joined(int local_rank) const;
    [[nodiscard]] bool any_joined() const;
    [[nodiscard]] std::vector<MpiEffect> take_effects();

private:
    enum class Stage : std::uint8_t { kOutside, kJoined, kInBarrier, kFinalized, kEnded };
    enum class Fence : std::uint8_t { kNone, kPmi, kPmix, kLast };
    struct Rank {
        Stage stage = Stage::kOutside;
        wire::PmiParser parser;
    };

    void answer(int local_rank, const wire::PmiRequest& request);
    void reply(int local_rank, const std::string& fields);
    void put(int local_rank, std::string_view key, std::string_view value);
    void get(int local_rank, std::string_view key);
    void join(int local_rank);
    void abort(int local_rank, int code, bool exits);
    void enter_barrier(int local_rank);
    void begin_fence(Fence kind, std::string records);
    void end_fence(const std::vector<wire::MpiRecord>& records);
    void announce_missing();
    void fail_rank(int local_rank, const std::string& message);
    void fail_all(Stage stage, const std::string& message);
    [[nodiscard]] Stage& stage_of(int local_rank);
    [[nodiscard]] int workers() const;

    MpiLayout layout_;
    std::vector<Rank> ranks_;
    std::unordered_map<std::string, std::string> values_;
    std::string unsent_;  // the encoded records of the puts since the last fence
    std::size_t stored_bytes_ = 0;
    // The kind of the exchange in progress. kLast means that no further fence can happen, as when this node has told
    // the others that a rank is missing.
    Fence fence_ = Fence::kNone;
    bool fenced_ = false;
    // The PMIx process of another Slurm task may begin its next fence before this agent has seen the end of the last.
    // Such a fence carries no data of this agent.
    bool has_early_fence_ = false;
    std::string missing_;  // if not empty, the reason why no further fence can complete
    std::string broken_;   // if not empty, the reason why every further MPI_Init fails
    std::vector<MpiEffect> effects_;
};

}  // namespace ddl::core
