#include "core/mpi/mpi_world.hpp"

#include <algorithm>
#include <utility>

#include "base/text.hpp"

namespace ddl::core {
namespace {

using RecordKind = wire::MpiRecord::Kind;

constexpr std::size_t kMaxPutBytes = std::size_t{64}
                                     << 20U;  // limits the bytes that one node's ranks may put in one round
constexpr std::string_view kSeparateWorlds = "; use --mpi=off to run each worker as a separate MPI world";

}  // namespace

MpiWorld::MpiWorld(MpiLayout layout)
    : layout_(std::move(layout)), ranks_(static_cast<std::size_t>(layout_.here().workers)) {
    if (std::string mapping = pmi_process_mapping(layout_); !mapping.empty()) {
        values_["PMI_process_mapping"] = std::move(mapping);
    }
}

void MpiWorld::on_pmi(int local_rank, std::string_view bytes) {
    wire::PmiParser& parser = ranks_[static_cast<std::size_t>(local_rank)].parser;
    if (stage_of(local_rank) != Stage::kEnded) {
        parser.feed(bytes);
    }
    while (stage_of(local_rank) != Stage::kEnded) {
        const Result<std::optional<wire::PmiRequest>> request = parser.next();
        if (!request) {
            fail_rank(local_rank, "MPI: " + request.error().message);
        } else if (*request) {
            answer(local_rank, **request);
        } else {
            break;
        }
    }
}

void MpiWorld::answer(int local_rank, const wire::PmiRequest& request) {
    const std::string& command = request.command;
    if (command == "init" && request["pmi_version"] != "1") {
        fail_rank(local_rank, "MPI: the library asks for PMI version " + printable(request["pmi_version"]) +
                                  ", and ddlaunch serves version 1 and PMIx; try MPIR_CVAR_PMI_VERSION=1");
    } else if (command == "init") {
        join(local_rank);
        reply(local_rank, "response_to_init pmi_version=1 pmi_subversion=1 rc=0");
    } else if (command == "get_maxes") {
        reply(local_rank, "maxes kvsname_max=" + std::to_string(wire::kPmiMaxName) +
                              " keylen_max=" + std::to_string(wire::kPmiMaxKey) +
                              " vallen_max=" + std::to_string(wire::kPmiMaxValue) + " rc=0");
    } else if (command == "get_appnum") {
        reply(local_rank, "appnum appnum=0 rc=0");
    } else if (command == "get_universe_size") {
        reply(local_rank, "universe_size size=" + std::to_string(layout_.size()) + " rc=0");
    } else if (command == "get_my_kvsname") {
        reply(local_rank, "my_kvsname kvsname=" + layout_.name + " rc=0");
    } else if (command == "put") {
        put(local_rank, request["key"], request["value"]);
    } else if (command == "get") {
        get(local_rank, request["key"]);
    } else if (command == "barrier_in") {
        enter_barrier(local_rank);
    } else if (command == "finalize") {
        stage_of(local_rank) = Stage::kFinalized;
        reply(local_rank, "finalize_ack rc=0");
    } else if (command == "abort") {
        abort(local_rank, static_cast<int>(parse_integer(request["exitcode"]).value_or(1)), false);
    } else if (command == "publish_name" || command == "unpublish_name" || command == "lookup_name") {
        reply(local_rank, command.substr(0, command.find('_')) + "_result rc=1 msg=not_supported_by_ddlaunch");
    } else if (command == "spawn") {
        fail_rank(local_rank, "MPI: ddlaunch does not support MPI_Comm_spawn");
    } else {
        fail_rank(local_rank, "MPI: ddlaunch does not know the PMI request " + printable(command));
    }
}

void MpiWorld::reply(int local_rank, const std::string& fields) {
    if (stage_of(local_rank) != Stage::kEnded) {
        effects_.emplace_back(PmiReply{local_rank, "cmd=" + fields + "\n"});
    }
}

void MpiWorld::put(int local_rank, std::string_view key, std::string_view value) {
    const std::string record =
        wire::encode_record({RecordKind::kPut, 0, static_cast<int>(key.size()), std::string(key).append(value)});
    if (key.empty() || value.size() > wire::kPmiMaxValue || stored_bytes_ + record.size() > kMaxPutBytes) {
        reply(local_rank, key.empty() ? "put_result rc=-1 msg=no_key" : "put_result rc=-1 msg=too_much_data");
        return;
    }
    stored_bytes_ += record.size();
    unsent_ += record;
    values_[std::string(key)] = value;
    reply(local_rank, "put_result rc=0 msg=success");
}

void MpiWorld::get(int local_rank, std::string_view key) {
    const auto found = values_.find(std::string(key));
    reply(local_rank, found == values_.end() ? "get_result rc=-1 msg=key_not_found value=unknown"
                                             : "get_result rc=0 msg=success value=" + found->second);
}

void MpiWorld::on_pmix(const wire::MpiRecord& record) {
    if (record.kind == RecordKind::kFence) {
        if (fence_ == Fence::kPmix) {
            has_early_fence_ = true;
        } else if (missing_.empty()) {
            begin_fence(Fence::kPmix, record.text.empty() ? "" : wire::encode_record(record));
        } else {
            fail_all(Stage::kJoined, missing_);
        }
        return;
    }
    const int first = layout_.here().first_rank;
    if (record.rank < first || record.rank - first >= workers() || stage_of(record.rank - first) == Stage::kEnded) {
        return;
    }
    if (record.kind == RecordKind::kJoined) {
        join(record.rank - first);
    } else if (record.kind == RecordKind::kFinalized) {
        stage_of(record.rank - first) = Stage::kFinalized;
    } else if (record.kind == RecordKind::kAborted) {
        abort(record.rank - first, record.number, true);
    }
}

void MpiWorld::join(int local_rank) {
    stage_of(local_rank) = Stage::kJoined;
    if (!broken_.empty()) {
        fail_rank(local_rank, broken_);
    }
}

// MPI_Abort always counts as a failure, so a code of 0 is reported as exit code 1.
void MpiWorld::abort(int local_rank, int code, bool exits) {
    const int exit_code = static_cast<unsigned char>(code);
    stage_of(local_rank) = Stage::kEnded;
    effects_.emplace_back(
        MpiRankFailed{local_rank, std::max(exit_code, 1), "MPI_Abort with code " + std::to_string(code), exits});
}

void MpiWorld::enter_barrier(int local_rank) {
    stage_of(local_rank) = Stage::kInBarrier;
    if (!missing_.empty()) {
        fail_rank(local_rank, missing_);
    } else if (fence_ == Fence::kNone &&
               std::ranges::all_of(ranks_, [](const Rank& rank) { return rank.stage == Stage::kInBarrier; })) {
        begin_fence(Fence::kPmi, std::exchange(unsent_, {}));
    }
}

void MpiWorld::begin_fence(Fence kind, std::string records) {
    fence_ = kind;
    if (layout_.nodes.size() > 1) {
        effects_.emplace_back(MpiExchange{std::move(records)});
    } else {
        on_exchanged(records);
    }
}

void MpiWorld::on_exchanged(std::string_view records) {
    if (fence_ == Fence::kNone || fence_ == Fence::kLast) {
        return;
    }
    const Result<std::vector<wire::MpiRecord>> all = wire::decode_records(records);
    if (!all) {
        on_exchange_failed(all.error().message);
    } else if (const auto gone = std::ranges::find(*all, RecordKind::kMissing, &wire::MpiRecord::kind);
               gone != all->end()) {
        fence_ = Fence::kLast;
        on_broken(printable(gone->text));
    } else {
        end_fence(*all);
    }
}

void MpiWorld::end_fence(const std::vector<wire::MpiRecord>& records) {
    std::string data;
    for (const wire::MpiRecord& record : records) {
        const auto key_size = static_cast<std::size_t>(record.number);
        if (record.kind == RecordKind::kPut && key_size <= record.text.size()) {
            values_[record.text.substr(0, key_size)] = record.text.substr(key_size);
        } else if (record.kind == RecordKind::kFence) {
            data += record.text;
        }
    }
    fenced_ = true;
    if (std::exchange(fence_, Fence::kNone) == Fence::kPmix) {
        effects_.emplace_back(PmixFenceDone{std::move(data)});
    }
    for (int local_rank = 0; local_rank < workers(); ++local_rank) {
        if (stage_of(local_rank) == Stage::kInBarrier) {
            stage_of(local_rank) = Stage::kJoined;
            reply(local_rank, "barrier_out rc=0");
        }
    }
    if (std::exchange(has_early_fence_, false)) {
        begin_fence(Fence::kPmix, "");
    }
    announce_missing();
}

void MpiWorld::on_exchange_failed(const std::string& why) {
    if (std::exchange(fence_, Fence::kLast) != Fence::kLast) {
        on_broken("MPI: the exchange between the nodes failed: " + why);
    }
}

void MpiWorld::on_broken(const std::string& why) {
    broken_ = missing_ = why;
    fail_all(Stage::kJoined, why);
    fail_all(Stage::kInBarrier, why);
}

void MpiWorld::on_exited(int local_rank) {
    const Stage stage = std::exchange(stage_of(local_rank), Stage::kEnded);
    if (!missing_.empty() || stage == Stage::kEnded) {
        return;
    }
    const std::string who = "MPI: rank " + std::to_string(layout_.here().first_rank + local_rank) + " exited ";
    if (stage == Stage::kOutside) {
        on_broken(who + "without calling MPI_Init, which waits for all ranks" + std::string(kSeparateWorlds));
    } else {
        missing_ =
            who + (stage == Stage::kFinalized ? "while other ranks wait for it" : "without calling MPI_Finalize");
        if (stage != Stage::kFinalized && layout_.size() > 1) {
            effects_.emplace_back(MpiWarning{missing_});
        }
        if (fence_ == Fence::kNone) {
            fail_all(Stage::kInBarrier, missing_);
        }
    }
    announce_missing();
}

void MpiWorld::announce_missing() {
    if (!missing_.empty() && fence_ == Fence::kNone && layout_.nodes.size() > 1) {
        fence_ = Fence::kLast;
        effects_.emplace_back(MpiExchange{wire::encode_record({RecordKind::kMissing, 0, 0, missing_})});
    }
}

void MpiWorld::on_slow_start() {
    const auto outside = std::ranges::find(ranks_, Stage::kOutside, &Rank::stage);
    if (outside != ranks_.end() || (!fenced_ && fence_ != Fence::kNone && fence_ != Fence::kLast)) {
        const std::string who = outside == ranks_.end()
                                    ? "a rank of another node"
                                    : "rank " + std::to_string(layout_.here().first_rank + (outside - ranks_.begin()));
        effects_.emplace_back(
            MpiWarning{"MPI_Init waits for " + who + ", which has not called it" + std::string(kSeparateWorlds)});
    }
}

void MpiWorld::fail_rank(int local_rank, const std::string& message) {
    stage_of(local_rank) = Stage::kEnded;
    effects_.emplace_back(MpiRankFailed{local_rank, 1, message});
}

void MpiWorld::fail_all(Stage stage, const std::string& message) {
    for (int local_rank = 0; local_rank < workers(); ++local_rank) {
        if (stage_of(local_rank) == stage) {
            fail_rank(local_rank, message);
        }
    }
}

bool MpiWorld::has_joined(int local_rank) const {
    return ranks_[static_cast<std::size_t>(local_rank)].stage != Stage::kOutside;
}

bool MpiWorld::any_joined() const {
    return std::ranges::any_of(
        ranks_, [](const Rank& rank) { return rank.stage != Stage::kOutside && rank.stage != Stage::kEnded; });
}

std::vector<MpiEffect> MpiWorld::take_effects() {
    return std::exchange(effects_, {});
}

MpiWorld::Stage& MpiWorld::stage_of(int local_rank) {
    return ranks_[static_cast<std::size_t>(local_rank)].stage;
}

int MpiWorld::workers() const {
    return layout_.here().workers;
}

}  // namespace ddl::core
