#include "state/api/state_loader.hpp"

#include <algorithm>
#include <array>
#include <cstdio>
#include <set>
#include <stdexcept>

#include "base/concat.hpp"
#include "ddlaunch/collectives.hpp"
#include "state/api/new_ranks.hpp"
#include "state/api/state_listing.hpp"

namespace ddl::state {
namespace {

constexpr int kReplicatedTable = -1;

bool has_piece(const PieceTable& table, std::string_view name) {
    return std::ranges::count(table.pieces(), name, &Piece::name) > 0;
}

std::string ranks_between(int first, int end) {
    return first + 1 == end ? "rank " + std::to_string(first)
                            : concat({"ranks ", std::to_string(first), " to ", std::to_string(end - 1)});
}

std::string setting_text(double value) {
    std::array<char, 32> text{};
    std::snprintf(text.data(), text.size(), "%.15g", value);
    return text.data();
}

class StateLoader {
public:
    StateLoader(std::span<const ddlaunch::NamedState> state, const ddlaunch::World& world, PieceReader& reader,
                int old_world_size, const Lifecycle::Start& start)
        : world_(world), reader_(reader), old_world_size_(old_world_size) {
        read_tables();
        if (world.state_source >= 0) {
            find_resized_vectors(state);
        }
        if (contents_.is_new_rank) {
            own_weights_ = find_own_weights(list_state(state, world.rank).pieces);
        }
        listing_ = list_state(state, world.rank, &contents_);
        for (const ListedPiece& piece : listing_.pieces) {
            if (start.allows_new_state && !is_stored(piece.stored)) {
                newly_named_.push_back(piece.stored.name);
                continue;
            }
            wanted_.push_back(piece.stored);
            if (piece.stored.kind == PieceKind::kReplicated &&
                contents_.shapes.contains(std::string(kReplicasApartMark))) {
                wanted_.back().kind = PieceKind::kOwn;
            }
            targets_.push_back(piece.memory.data);
        }
    }

    // Returns a message that says why this rank's state does not match the snapshot, or "" if it matches.
    [[nodiscard]] std::string find_misfit() try {
        if (!own_weights_.empty()) {
            return concat({"`", own_weights_,
                           "` is own state, so new ranks would begin untrained; launch at world size ",
                           std::to_string(old_world_size_), ", or name weights with replicated() or shard()"});
        }
        reader_.check(world_.rank, wanted_);
        std::set<std::string_view> named;
        for (const Piece& piece : wanted_) {
            named.insert(piece.name);
        }
        for (const auto& [name, shape] : contents_.shapes) {
            if (!name.starts_with('.') && !named.contains(name)) {
                return concat(
                    {"the snapshot has ", name, ", which rank ", std::to_string(world_.rank), " does not name"});
            }
        }
        return "";
    } catch (const Misfit& misfit) {
        return misfit.what();
    }

    void load() {
        load_pieces(Turn::kEarly);
        for (const auto& action : listing_.after_load) {
            action();
        }
        load_pieces(Turn::kLate);
    }

    // Tells the user about new ranks, dropped state and changed settings. Only rank 0 or the first new rank prints each
    // message, so that it appears once.
    void report() const {
        if (world_.rank == old_world_size_) {
            report_new_ranks();
        }
        if (world_.rank != 0) {
            return;
        }
        if (!dropped_.empty()) {
            tell_of_snapshots(LogLevel::kInfo,
                              concat({"the own state of the former ", ranks_between(world_.world_size, old_world_size_),
                                      " is dropped: ", quoted_state_names(dropped_)}));
        }
        for (const ListedSetting& setting : listing_.settings) {
            if (*setting.loaded != setting.value) {
                warn_of_snapshots(concat({"`", setting.name, "` was ", setting_text(*setting.loaded), " and is ",
                                          setting_text(setting.value), ", ", setting.consequence}));
            }
        }
    }

    // Warns of state that the program declares but the snapshot lacks. All ranks must call it, because pipeline stages
    // declare different state. Only the lowest rank that has such state prints the warning.
    void report_newly_named() const {
        const std::array<int, 1> own{newly_named_.empty() ? world_.world_size : world_.rank};
        if (ddlaunch::all_reduce(own, ddlaunch::Reduction::kMin).front() == world_.rank) {
            warn_of_snapshots("newly named state keeps its initial value: " + quoted_state_names(newly_named_));
        }
    }

private:
    enum class Turn { kEarly, kLate };

    void load_pieces(Turn turn) {
        std::vector<Piece> pieces;
        std::vector<void*> targets;
        for (std::size_t index = 0; index < wanted_.size(); ++index) {
            const auto late = listing_.late_targets.find(wanted_[index].name);
            const bool is_late = late != listing_.late_targets.end();
            if (is_late == (turn == Turn::kLate)) {
                pieces.push_back(wanted_[index]);
                targets.push_back(is_late ? late->second() : targets_[index]);
            }
        }
        reader_.load(world_.rank, pieces, targets);
    }

    // Finds the vectors whose length differs from the snapshot's, so that the load resizes them. Under run_elastic, a
    // vector may have grown in an earlier round and survived in this process. own() state is skipped if the world size
    // has changed, because its length may depend on the world size.
    void find_resized_vectors(std::span<const ddlaunch::NamedState> state) {
        for (const auto& [memory, stored, bytes] : list_state(state, world_.rank).pieces) {
            const auto shape = contents_.shapes.find(stored.name);
            const bool may_resize =
                memory.is_resizable && (stored.kind != PieceKind::kOwn || old_world_size_ == world_.world_size);
            if (may_resize && shape != contents_.shapes.end() && shape->second != stored.global_shape) {
                contents_.resized_since.insert(stored.name);
            }
        }
    }

    // Returns whether the snapshot contains the piece. A shard is looked for in the tables of all old ranks, because
    // any of them may have saved it.
    [[nodiscard]] bool is_stored(const Piece& piece) {
        bool is_found = contents_.shapes.contains(piece.name);
        for (int rank = 0; !is_found && piece.kind == PieceKind::kShard && rank < old_world_size_; ++rank) {
            is_found = has_piece(reader_.table(rank), piece.name);
        }
        return is_found;
    }

    // Collects the names and shapes that the snapshot has for this rank. If the job has shrunk, the remaining ranks
    // also divide the tables of the removed ranks among themselves, to detect any saved shard that is no longer
    // declared.
    void read_tables() {
        contents_.is_new_rank = world_.rank >= old_world_size_;
        for (const Piece& piece : reader_.table(kReplicatedTable).pieces()) {
            contents_.shapes.emplace(piece.name, piece.global_shape);
        }
        for (int rank = world_.rank; rank < old_world_size_; rank += world_.world_size) {
            for (const Piece& piece : reader_.table(rank).pieces()) {
                if (rank == world_.rank || piece.kind != PieceKind::kOwn) {
                    contents_.shapes.emplace(piece.name, piece.global_shape);
                } else if (rank == world_.world_size && !piece.name.starts_with('.')) {
                    dropped_.push_back(piece.name);
                }
            }
        }
    }

    void report_new_ranks() const {
        const std::string place = "on the new " + ranks_between(old_world_size_, world_.world_size);
        if (!listing_.kept_fresh.empty()) {
            tell_of_snapshots(LogLevel::kInfo, concat({place, ", own state stays as the program has made it: ",
                                                       quoted_state_names(listing_.kept_fresh)}));
        }
        std::set<std::string> seeded;
        for (const ListedGenerator& generator : listing_.generators_to_seed) {
            seeded.insert(generator.name);
        }
        if (!seeded.empty()) {
            tell_of_snapshots(LogLevel::kInfo,
                              concat({place, ", random streams are new, or those of ranks seeded alike: ",
                                      quoted_state_names({seeded.begin(), seeded.end()})}));
        }
    }

    const ddlaunch::World& world_;
    PieceReader& reader_;
    const int old_world_size_;
    SnapshotContents contents_;
    // The names of the own() pieces that are lost because the job has shrunk, as saved by the first removed rank.
    std::vector<std::string> dropped_;
    std::vector<std::string> newly_named_;
    // On a new rank, the name of own() state that looks like trained weights. Otherwise it is empty.
    std::string own_weights_;
    StateListing listing_;
    std::vector<Piece> wanted_;
    std::vector<void*> targets_;
};

void agree_that_state_fits(OpenTraining& training, const std::string& own_misfit) try {
    training.engine().agree_on_fit(own_misfit);
} catch (const Misfit& misfit) {
    throw std::invalid_argument(misfit.what());
}

PieceReader& reader_of(LoadedSnapshot& snapshot) {
    if (snapshot.pieces() == nullptr) {
        throw std::invalid_argument("training: the snapshot has no names; load it with ddlaunch::Snapshots");
    }
    return *snapshot.pieces();
}

}  // namespace

bool is_last_snapshot(LoadedSnapshot& snapshot, int rank) {
    PieceReader& reader = reader_of(snapshot);
    const int table = reader.table(kReplicatedTable).pieces().empty() ? rank % snapshot.world_size() : kReplicatedTable;
    return has_piece(reader.table(table), kLastSnapshotMark);
}

void load_named_state(std::span<const ddlaunch::NamedState> state, OpenTraining& training, LoadedSnapshot& snapshot,
                      const Lifecycle::Start& start) {
    StateLoader loader(state, training.engine().session().world, reader_of(snapshot), snapshot.world_size(), start);
    agree_that_state_fits(training, loader.find_misfit());
    if (const ddlaunch::World& world = training.engine().session().world; world.world_size > snapshot.world_size()) {
        seed_new_ranks(state, world, reader_of(snapshot), snapshot.world_size(), snapshot.step());
    }
    loader.load();
    training.engine().mark_loaded();
    loader.report();
    if (start.allows_new_state) {
        loader.report_newly_named();
    }
}

}  // namespace ddl::state
