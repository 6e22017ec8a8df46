// One node's part of a round's MPI world: answers PMI, joins the nodes' fences, and decides which rank has failed.
//
// Pure; one for each round, owned by run::MpiRound, which performs the effects after each call. A fence (PMI's barrier)
// is one exchange between the nodes, which carries what was put since the last one. A rank that has exited with 0 can
// come to no further fence, so the ranks that would wait for it fail instead. Failures of other kinds end the round
// without this class.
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
struct MpiExchange {  // answered by on_exchanged() or on_exchange_failed()
    std::string records;
};
struct PmixFenceDone {
    std::string data;  // of all nodes
};
struct MpiRankFailed {  // the rank is to be ended, and reported like this
    int local_rank = 0;
    int exit_code = 1;
    std::string message;
    bool exits = false;  // by itself, once it has printed why
};
struct MpiWarning {
    std::string text;
};
using MpiEffect = std::variant<PmiReply, MpiExchange, PmixFenceDone, MpiRankFailed, MpiWarning>;

class MpiWorld {
public:
    explicit MpiWorld(MpiLayout layout);

    void on_pmi(int local_rank, std::string_view bytes);
    // From the PMIx process; `rank` is global there.
    void on_pmix(const wire::MpiRecord& record);
    // Only for a worker that has exited with 0 by itself.
    void on_exited(int local_rank);
    void on_exchanged(std::string_view records);
    void on_exchange_failed(const std::string& why);
    // MPI cannot go on: every rank that uses it fails, now or when it calls MPI_Init.
    void on_broken(const std::string& why);
    // Some time has passed since the first rank called MPI_Init.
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
    std::string unsent_;  // records of the puts since the last fence
    std::size_t stored_bytes_ = 0;
    Fence fence_ = Fence::kNone;  // the exchange under way; kLast tells the others that a rank is missing
    bool fenced_ = false;
    std::string missing_;  // why no further fence can complete
    std::string broken_;   // why nobody can join
    std::vector<MpiEffect> effects_;
};

}  // namespace ddl::core
