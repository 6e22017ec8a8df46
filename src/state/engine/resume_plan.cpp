#include "state/engine/resume_plan.hpp"

#include <algorithm>
#include <functional>
#include <map>
#include <optional>
#include <utility>

#include "base/concat.hpp"
#include "state/engine/retention.hpp"
#include "state/format/chooser.hpp"
#include "state/peers/holder_choice.hpp"
#include "state/pieces/piece_finder.hpp"

namespace ddl::state {
namespace {

using wire::PartName;
using wire::SnapshotId;

// If a part's file is unusable on this many nodes, all nodes are assumed to see that same file in a shared directory.
constexpr std::size_t kDamagedCopiesOfSharedFile = 2;
// --resume=STEP raises the run number by this much. The new run then also supersedes runs that this round cannot see,
// because their snapshots are only on the disks of absent nodes.
constexpr std::uint64_t kUnseenRuns = 1000;

// A round's horizon is the highest step that the round could have loaded. The upper 32 bits of the nonce in a
// snapshot's id hold that horizon plus kHorizonBase. Releases up to 0.4.0 wrote a number below kHorizonBase there.
constexpr std::uint64_t kHorizonBase = 1U << 20U;
constexpr std::uint64_t kMaxHorizon = UINT32_MAX - kHorizonBase;

std::uint64_t nonce_with_horizon(std::uint64_t nonce, std::uint64_t horizon) {
    return ((kHorizonBase + std::min(horizon, kMaxHorizon)) << 32U) + (nonce % (1U << 31U));
}

// Returns the nonce with which a new lineage starts. It is derived from the lineage's random id, so that a snapshot's
// name shows whether it is the very first snapshot of its lineage.
std::uint64_t first_nonce_of(wire::LineageId lineage) {
    return nonce_with_horizon(lineage >> 1U, 0);
}

// Returns whether the training was deliberately rolled back from `older`. That is so if `newer` was taken later but at
// a lower step, although its round could have loaded `older`.
bool has_gone_back(const SnapshotId& newer, const SnapshotId& older) {
    const std::uint64_t field = newer.nonce >> 32U;
    const bool was_in_reach = field < kHorizonBase ? newer.lineage == older.lineage
                                                   : std::min(older.step, kMaxHorizon) <= field - kHorizonBase;
    return newer > older && newer.step < older.step && was_in_reach;
}

// Records which nodes have which parts of one snapshot. There is one object for memory and one for disk. Nodes that
// have the same range of parts share an entry.
class Holders {
public:
    // The calls must come in ascending order of `rank`, because find() uses a binary search.
    void add(const PartRange& range, std::uint64_t rank) {
        if (range.first < range.end) {
            ranks_[{range.first, range.end}].push_back(rank);
            longest_ = std::max(longest_, range.end - range.first);
        }
    }

    // Returns a node that has the part `index`, or nullopt if none has. It returns `preferred` if possible, and
    // otherwise uses `spread` to pick among the holders. A node is identified by its first rank.
    [[nodiscard]] std::optional<std::uint64_t> find(std::uint64_t index, std::uint64_t preferred = 0,
                                                    std::uint64_t spread = 0) const {
        std::optional<std::uint64_t> found;
        auto entry = ranks_.lower_bound({index - std::min(index, longest_), 0});
        for (; entry != ranks_.end() && entry->first.first <= index; ++entry) {
            const std::vector<std::uint64_t>& ranks = entry->second;
            if (index < entry->first.second && found != preferred) {
                found = std::ranges::binary_search(ranks, preferred) ? preferred : ranks[spread % ranks.size()];
            }
        }
        return found;
    }

    void add_to(HolderMap& map, bool is_on_disk) const {
        for (const auto& [range, ranks] : ranks_) {
            map.ranges.push_back({range.first, range.second, is_on_disk, ranks});
        }
    }

private:
    std::map<std::pair<std::uint64_t, std::uint64_t>, std::vector<std::uint64_t>> ranks_;
    std::uint64_t longest_ = 0;
};

struct Copies {
    Holders in_memory;
    Holders on_disk;
};
// Lists all known snapshots with their copies, the newest first.
using Catalogue = std::map<SnapshotId, Copies, std::greater<>>;
// Maps each part to the nodes (given by their first ranks) whose copies of that part are unusable.
using Unusable = std::map<PartName, std::set<std::uint64_t>>;

void add_usable(Holders& holders, PartRange range, std::uint64_t rank, const Unusable& unusable, std::size_t shared) {
    const auto end = unusable.lower_bound({range.snapshot, std::max(range.first, range.end)});
    for (auto entry = unusable.lower_bound({range.snapshot, range.first}); entry != end; ++entry) {
        if (entry->second.contains(rank) || entry->second.size() >= shared) {
            holders.add({range.snapshot, range.first, entry->first.index}, rank);
            range.first = entry->first.index + 1;
        }
    }
    holders.add(range, rank);
}

Catalogue catalogue_of(const std::vector<ResumeOffer>& offers, const std::vector<ResumeOffer>& spares) {
    Unusable in_memory;
    Unusable on_disk;
    for (const ResumeOffer& offer : offers) {
        for (const PartSource& source : offer.unusable) {
            (source.is_on_disk ? on_disk : in_memory)[source.part].insert(source.rank);
        }
    }
    Catalogue catalogue;
    const auto add = [&offers, &catalogue, &in_memory, &on_disk](const ResumeOffer& offer, std::uint64_t rank) {
        for (const PartRange& range : offer.in_memory) {
            add_usable(catalogue[range.snapshot].in_memory, range, rank, in_memory, SIZE_MAX);
        }
        for (const PartRange& range : (offer.shares_listing ? offers.front() : offer).on_disk) {
            add_usable(catalogue[range.snapshot].on_disk, range, rank, on_disk, kDamagedCopiesOfSharedFile);
        }
    };
    for (std::uint64_t rank = 0; rank < offers.size(); ++rank) {
        add(offers[rank], rank);
    }
    for (std::uint64_t index = 0; index < spares.size(); ++index) {
        add(spares[index], kFirstSpare + index);
    }
    return catalogue;
}

std::optional<std::uint64_t> missing_part(const SnapshotId& id, const Holders& some, const Holders& others = {}) {
    const std::uint64_t end = id.world_size + (id.has(SnapshotId::kHasReplicatedPart) ? 1 : 0);
    for (std::uint64_t index = id.has(SnapshotId::kHasOwnParts) ? 0 : id.world_size; index < end; ++index) {
        if (!some.find(index) && !others.find(index)) {
            return index;
        }
    }
    return std::nullopt;
}

std::string snapshot_text(const SnapshotId& id) {
    return "the snapshot of step " + std::to_string(id.step);
}

std::string incomplete_text(const SnapshotId& id, std::uint64_t missing) {
    return concat(
        {snapshot_text(id), " is incomplete: no node has a usable copy of ",
         missing == id.replicated_index() ? "the replicated part" : "the part of rank " + std::to_string(missing)});
}

class ResumePlanner {
public:
    ResumePlanner(const std::vector<ResumeOffer>& offers, const ResumeRules& rules)
        : offers_(offers), rules_(rules), catalogue_(catalogue_of(offers, rules.spares)), common_{.next = rules.next} {
        for (std::uint64_t rank = 0; rank < offers.size(); ++rank) {
            const auto [entry, is_new] = index_of_node_.emplace(offers[rank].node, nodes_.size());
            if (is_new) {
                nodes_.push_back({{}, offers[rank].location});
            }
            nodes_[entry->second].ranks.push_back(rank);
            job_ = offers[rank].mark.is_later_than(job_) ? offers[rank].mark : job_;
            rejected_.insert(offers[rank].rejected.begin(), offers[rank].rejected.end());
        }
    }

    std::vector<ResumeTask> plan() {
        note_damage();
        choose_lineage();
        choose_snapshot();
        choose_kept_on_disk();
        choose_preserved();
        judge_choice();
        name_further_snapshot();
        common_.needs_listings =
            !offers_.front().disk_error.empty() && std::ranges::any_of(offers_, &ResumeOffer::shares_listing);
        std::vector<ResumeTask> tasks(offers_.size(), common_);
        assign_fetches(tasks);
        assign_checks(tasks);
        tasks.front().holders = holder_map();
        tasks.front().outcome = outcome(tasks);
        assign_holders(tasks);
        tasks.front().warnings = warnings_;
        return tasks;
    }

    // Returns whether and why the round should ask the spare nodes for parts. A restart that lacks no part does not
    // ask, because a spare that hangs would delay it. Call plan() first.
    [[nodiscard]] SpareNeed spare_need() const {
        const bool is_first_resume = job_.training == 0;
        const auto is_awaited = [this, is_first_resume](const SnapshotId& id) {
            const bool was_cut_short = id.run == job_.run && id.lineage == job_.training;
            return id.step > common_.chosen.step && !was_cut_short &&
                   (!is_first_resume || (!is_lost_for_good(id) && has_node_without_trace_of(id)));
        };
        const bool awaits_parts = std::ranges::any_of(common_.incomplete, is_awaited);
        if (is_first_resume) {
            return awaits_parts ? SpareNeed::kAbsentNodes : SpareNeed::kFirstResume;
        }
        const bool goes_back = std::max(common_.chosen.step, rules_.own_step()) < job_.step;
        const bool lacks_its_result = rules_.has_ended && common_.chosen && common_.chosen.lineage != job_.training;
        return awaits_parts || goes_back || lacks_its_result || rules_.has_late_nodes ? SpareNeed::kMissingParts
                                                                                      : SpareNeed::kNone;
    }

    // Returns a spare's offer without the parts that are of no use. Its files are left out if rank 0 lists the same
    // ones in a shared directory. If several trainings may have this key, parts of other lineages are left out too, so
    // that a spare cannot make the choice of the training ambiguous. Call plan() first.
    [[nodiscard]] ResumeOffer useful_parts_of(ResumeOffer spare) const {
        const auto is_foreign = [this](const PartRange& range) {
            const bool knows_lineage = job_.training != 0 || !catalogue_.empty();
            return !rules_.is_key_unique && knows_lineage && range.snapshot.lineage != common_.next.lineage;
        };
        if (spare.on_disk == offers_.front().on_disk) {
            spare.on_disk.clear();
        }
        std::erase_if(spare.in_memory, is_foreign);
        std::erase_if(spare.on_disk, is_foreign);
        return spare;
    }

private:
    [[nodiscard]] bool has_node_without_trace_of(const SnapshotId& id) const {
        return std::ranges::any_of(nodes_, [this, &id](const NodeRanks& node) {
            const ResumeOffer& offer = offers_[node.ranks.front()];
            return std::ranges::count(offer.on_disk, id, &PartRange::snapshot) == 0 &&
                   std::ranges::count(offer.unfinished, id) == 0;
        });
    }

    void say(std::initializer_list<std::string_view> parts) {
        warnings_.push_back(concat(parts));
    }

    void note_damage() {
        const auto damaged = std::ranges::find_if(offers_, [](const auto& offer) { return !offer.damage.empty(); });
        if (damaged != offers_.end()) {
            say({damaged->damage});
        }
    }

    // Chooses the lineage (the id that all snapshots of one training share) and the number of the next run. A job that
    // has no lineage yet adopts the one of the snapshots that it finds.
    void choose_lineage() {
        wire::LineageId& lineage = common_.next.lineage;
        if (job_.training != 0) {
            lineage = wire::LineageId{job_.training};
        } else if (!catalogue_.empty() && rules_.is_key_unique) {
            lineage = catalogue_.begin()->first.lineage;
        } else if (!catalogue_.empty()) {
            std::vector<FoundState> complete;
            for (const auto& [id, copies] : catalogue_) {
                if (!missing_part(id, copies.in_memory, copies.on_disk)) {
                    complete.push_back({id.lineage, concat({rules_.directory, "/", wire::to_text(id)})});
                }
            }
            if (const auto found = take_up_training(complete, catalogue_.begin()->first.lineage)) {
                lineage = wire::LineageId{*found};
            } else {
                common_.error = found.error().message;
            }
        }
        const auto is_foreign = [lineage](const auto& entry) {
            return entry.first.lineage != lineage;
        };
        const auto is_own_and_loadable = [this, lineage](const auto& entry) {
            return entry.first.lineage == lineage && can_load(entry.first, entry.second);
        };
        // A finished training stays with its own lineage, so that it keeps its result. Only if no snapshot of that
        // lineage can be loaded may it use one from another start of the training, which is better than starting at
        // step 0.
        const bool keeps_result =
            job_.training != 0 && rules_.has_ended && std::ranges::any_of(catalogue_, is_own_and_loadable);
        const bool may_change_lineage = rules_.is_key_unique && !keeps_result;
        const bool has_foreign = !may_change_lineage && std::erase_if(catalogue_, is_foreign) > 0;
        if (has_foreign || (job_.training == 0 && std::ranges::any_of(offers_, &ResumeOffer::sees_other_key))) {
            say({"snapshots of another training in ", rules_.directory, " are left alone"});
        }
        const std::uint64_t newest_run = catalogue_.empty() ? 0 : catalogue_.begin()->first.run;
        common_.next.run =
            std::max({job_.run, newest_run, rules_.abandoned_run}) + (rules_.exact_step ? kUnseenRuns : 1);
    }

    [[nodiscard]] bool is_wanted(const SnapshotId& id) const {
        return rules_.exact_step ? id.step == *rules_.exact_step && id.step >= rules_.own_step()
                                 : id.step >= rules_.at_least && !is_abandoned(id) && !is_unasked_nan(id);
    }

    // Returns whether the snapshot's weights are not finite, and the user has not asked for it with --resume=STEP.
    [[nodiscard]] bool is_unasked_nan(const SnapshotId& id) const {
        const bool was_asked_for = id.run == rules_.went_back_run && id.step == rules_.went_back_to;
        return id.has(SnapshotId::kNotFinite) && id.step != rules_.exact_step && !was_asked_for;
    }

    [[nodiscard]] bool fits(const SnapshotId& id) const {
        return id.world_size == offers_.size() || loads_at_any_size(id, rules_);
    }

    [[nodiscard]] std::string misfit_text(const SnapshotId& id) const {
        return concat({snapshot_text(id), " loads only in a world of size ", std::to_string(id.world_size), " (",
                       cause_of_fixed_size(rules_), "), but the world size is now ", std::to_string(offers_.size())});
    }

    [[nodiscard]] bool can_load(const SnapshotId& id, const Copies& copies) const {
        return fits(id) && !rejected_.contains(id) && !missing_part(id, copies.in_memory, copies.on_disk);
    }

    // Returns false if this job has never committed a snapshot of so high a step. A new launch cannot know, and returns
    // true.
    [[nodiscard]] bool may_be_committed(const SnapshotId& id) const {
        return job_.training == 0 || id.step <= job_.step;
    }

    // Records a snapshot that cannot be loaded, and warns the user with the reason. There is no warning for an
    // incomplete snapshot that was never committed, because a fault has merely interrupted it.
    void pass_over(const SnapshotId& id, const Copies& copies) {
        if (const auto missing = missing_part(id, copies.in_memory, copies.on_disk)) {
            common_.incomplete.push_back(id);
            if (may_be_committed(id)) {
                say({incomplete_text(id, *missing)});
            }
        } else if (rejected_.contains(id)) {
            common_.rejected.push_back(id);
            say({"the program has failed twice after loading ", snapshot_text(id), ", which is moved to ",
                 rules_.directory, "/", wire::kRejectedFolder});
        } else {
            say({misfit_text(id)});
        }
    }

    // Returns whether the user has discarded this snapshot with --resume=STEP, in this launch or an earlier one.
    [[nodiscard]] bool is_abandoned(const SnapshotId& id) const {
        if (rules_.exact_step) {
            return id < common_.chosen ? id.step > *rules_.exact_step : id.step != *rules_.exact_step;
        }
        return id.run <= rules_.abandoned_run && (id.step > rules_.went_back_to || id.run > rules_.went_back_run);
    }

    // Returns the snapshot with the highest step among those that were not rolled back. `ids` must have the newest
    // first. For a finished training, the result is simply the newest snapshot.
    [[nodiscard]] SnapshotId furthest_of(const std::vector<SnapshotId>& ids) const {
        SnapshotId best;
        for (const SnapshotId& id : ids) {
            const bool was_rolled_back =
                std::ranges::any_of(ids, [&id](const auto& other) { return has_gone_back(other, id); });
            if (!best || (id.step > best.step && !was_rolled_back && !rules_.has_ended)) {
                best = id;
            }
        }
        return best;
    }

    void choose_snapshot() {
        std::vector<SnapshotId> candidates;
        std::uint64_t horizon = 0;
        for (const auto& [id, copies] : catalogue_) {
            if (can_load(id, copies) && (rules_.exact_step || is_wanted(id))) {
                horizon = std::max(horizon, id.step);
                if (is_wanted(id)) {
                    candidates.push_back(id);
                }
            }
        }
        const SnapshotId& chosen = common_.chosen = furthest_of(candidates);
        const bool begins_lineage = job_.training == 0 && catalogue_.empty();
        common_.next.nonce =
            begins_lineage ? first_nonce_of(rules_.next.lineage) : nonce_with_horizon(rules_.next.nonce, horizon);
        common_.next.lineage = chosen ? chosen.lineage : common_.next.lineage;
        for (const auto& [id, copies] : catalogue_) {
            const bool is_further = id.step > chosen.step && !has_gone_back(chosen, id);
            if ((id > chosen || is_further) && is_wanted(id) && !can_load(id, copies)) {
                pass_over(id, copies);
            } else if (id > chosen && is_unasked_nan(id) && !is_abandoned(id)) {
                say({"not using ", snapshot_text(id),
                     ", whose weights are not finite; to continue from it regardless, ",
                     "pass --resume=", std::to_string(id.step)});
            }
        }
        if (const auto step = step_of_other_start(candidates); step && *step < chosen.step) {
            say({"taking up ", snapshot_text(chosen), ", which is further than step ", std::to_string(*step),
                 " of another start of this training; one was out of reach when the other began"});
        }
    }

    // Returns the step that another start of this training has reached independently of the chosen snapshot, or nullopt
    // if there is no such start. That start is this job if it has resumed before, and otherwise an earlier launch.
    [[nodiscard]] std::optional<std::uint64_t> step_of_other_start(const std::vector<SnapshotId>& candidates) const {
        const SnapshotId& chosen = common_.chosen;
        if (job_.training != 0) {
            return chosen.run != job_.run || chosen.lineage != job_.training ? std::optional(job_.step) : std::nullopt;
        }
        const auto other = std::ranges::find_if(
            candidates, [&chosen](const auto& id) { return id > chosen || id.lineage != chosen.lineage; });
        return other != candidates.end() ? std::optional(other->step) : std::nullopt;
    }

    void choose_kept_on_disk() {
        std::vector<SnapshotId> whole;
        for (const auto& [id, copies] : catalogue_) {
            if (id.lineage == common_.next.lineage && !is_abandoned(id) && !is_unasked_nan(id) &&
                !rejected_.contains(id) && !missing_part(id, copies.on_disk)) {
                whole.push_back(id);
            }
        }
        common_.on_disk = furthest_of(whole);
        for (const SnapshotId& id : whole) {
            const SnapshotId last = common_.older.empty() ? common_.on_disk : common_.older.back();
            if (id < last && id.step < last.step) {
                common_.older.push_back(id);
            }
        }
        common_.older = thin_out(common_.on_disk, std::move(common_.older), Thinning::kIrregular);
    }

    void choose_preserved() {
        std::set<SnapshotId> marked;
        for (const ResumeOffer& offer : offers_) {
            marked.insert(offer.preserved.begin(), offer.preserved.end());
        }
        // The catalogue lists the oldest snapshot last, so the oldest marked snapshot that is usable wins.
        for (const auto& [id, copies] : catalogue_) {
            if (marked.contains(id) && !rejected_.contains(id) && !missing_part(id, copies.in_memory, copies.on_disk)) {
                common_.preserved = id;
            }
        }
        common_.can_preserve = std::ranges::all_of(offers_, &ResumeOffer::can_preserve);
    }

    // Refuses the resume, or warns the user, if continuing from the chosen snapshot would lose steps.
    void judge_choice() {
        if (!common_.error.empty()) {
            return;
        }
        const auto unread = std::ranges::find_if(offers_, [](const auto& offer) { return !offer.disk_error.empty(); });
        if (const SnapshotId misfit = snapshot_of_another_size()) {
            refuse_size(misfit);
        } else if (unread != offers_.end() && is_start_anew_unwanted()) {
            // Setting a needed size makes the error final, so that the job is not restarted.
            common_.needed.world_size = static_cast<int>(offers_.size());
            common_.error = unread->disk_error + "; make it readable, or start anew with --resume=never";
        } else if (const SnapshotId absent = snapshot_out_of_reach()) {
            refuse_missing_parts(absent);
        } else if (rules_.exact_step && !common_.chosen) {
            refuse_exact_step();
        } else if (is_start_anew_unwanted() && has_lost_its_snapshots()) {
            common_.needed.world_size = static_cast<int>(offers_.size());
            common_.error =
                concat({"the unfinished training in ", rules_.directory, " has no complete snapshot",
                        warnings_.empty() ? "" : ": " + warnings_.back(),
                        "; bring back its files and pass --resume=latest, or start anew with --resume=never"});
        } else if (std::max(common_.chosen.step, rules_.own_step()) < job_.step) {
            say({"this job had reached a snapshot of step ", std::to_string(job_.step), ", and has to go back"});
            common_.misses_parts = std::ranges::none_of(catalogue_, [this](const auto& entry) {
                const auto& [id, copies] = entry;
                return id.run == job_.run && id.step == job_.step &&
                       !missing_part(id, copies.in_memory, copies.on_disk);
            });
        }
    }

    // Returns whether the program has a checkpoint of its own, from which it can continue if no snapshot is loaded.
    [[nodiscard]] bool can_do_without_snapshot() const {
        return !rules_.exact_step && (rules_.own_step() > 0 || rules_.has_own_checkpoint);
    }

    [[nodiscard]] bool is_start_anew_unwanted() const {
        return rules_.must_resume && job_.training == 0 && !common_.chosen && !can_do_without_snapshot();
    }

    // A training loses nothing if the writing of its very first snapshot was cut short.
    [[nodiscard]] bool has_lost_its_snapshots() const {
        const auto was_once_complete = [this](const SnapshotId& id) {
            return id.nonce != first_nonce_of(id.lineage) + 1 ||
                   std::ranges::count(offers_.front().unfinished, id) == 0;
        };
        return catalogue_.empty() ? rules_.must_have_snapshots
                                  : std::ranges::any_of(common_.incomplete, was_once_complete);
    }

    [[nodiscard]] bool do_all_nodes_list_the_same() const {
        return std::ranges::all_of(nodes_, [this](const NodeRanks& node) {
            return offers_[node.ranks.front()].on_disk == offers_.front().on_disk;
        });
    }

    // Returns whether the snapshot's missing parts may be on the local disks of nodes outside this round. That is
    // assumed if a larger world wrote the snapshot, and nothing suggests that the nodes share one directory.
    [[nodiscard]] bool may_be_on_absent_nodes(const SnapshotId& id) const {
        const bool is_disk_shared = nodes_.size() > 1 && do_all_nodes_list_the_same();
        return id.world_size > offers_.size() && id.world_size > common_.chosen.world_size && !is_disk_shared;
    }

    // Returns whether further nodes are unlikely to complete the snapshot. That is so if it was rejected, if a part is
    // damaged, or if all nodes list the same files and the writing of the snapshot was probably interrupted.
    [[nodiscard]] bool is_lost_for_good(const SnapshotId& id) const {
        const auto has_found_damage = [&id](const ResumeOffer& offer) {
            return std::ranges::any_of(offer.unusable, [&id](const auto& copy) { return copy.part.snapshot == id; });
        };
        const bool may_be_cut_short =
            std::ranges::count(offers_.front().unfinished, id) > 0 || id.nonce == first_nonce_of(id.lineage) + 1;
        return rejected_.contains(id) || std::ranges::any_of(offers_, has_found_damage) ||
               (may_be_cut_short && do_all_nodes_list_the_same());
    }

    // Returns the newest incomplete snapshot that a new launch must not skip, so that the launch has to wait for more
    // nodes or refuse to resume. Returns an empty id if there is none, and always after a restart within a launch.
    [[nodiscard]] SnapshotId snapshot_out_of_reach() const {
        if (job_.training != 0 || rules_.is_new_training || can_do_without_snapshot()) {
            return {};
        }
        for (const auto& [id, copies] : catalogue_) {
            if (is_after_chosen(id) && fits(id) && missing_part(id, copies.in_memory, copies.on_disk) &&
                !is_lost_for_good(id) &&
                (may_be_on_absent_nodes(id) || (is_start_anew_unwanted() && !rules_.exact_step))) {
                return id;
            }
        }
        return {};
    }

    void refuse_missing_parts(const SnapshotId& id) {
        common_.needed.world_size = static_cast<int>(id.world_size);
        if (may_be_on_absent_nodes(id)) {
            common_.needed.nodes = static_cast<int>(nodes_for(id.world_size));
            common_.needed.least_nodes = static_cast<int>(nodes_.size() + 1);
        }
        const Copies& copies = catalogue_.at(id);
        common_.error = concat({incomplete_text(id, missing_part(id, copies.in_memory, copies.on_disk).value_or(0)),
                                ". Launch on the nodes that wrote it, copy its files to ", rules_.directory,
                                " and pass --resume=latest",
                                common_.chosen ? ", or go back with --resume=" + std::to_string(common_.chosen.step)
                                               : ", or start anew with --resume=never"});
    }

    [[nodiscard]] bool is_after_chosen(const SnapshotId& id) const {
        return id.lineage == common_.next.lineage && id > common_.chosen && id.step > common_.chosen.step &&
               is_wanted(id);
    }

    // Returns the newest snapshot that cannot be loaded only because this round has another world size, and whose steps
    // would be lost. Returns an empty id if there is none.
    [[nodiscard]] SnapshotId snapshot_of_another_size() const {
        if (can_do_without_snapshot()) {
            return {};
        }
        for (const auto& [id, copies] : catalogue_) {
            // In a smaller round, a snapshot may look incomplete only because its other parts are on the disks of
            // absent nodes.
            const bool may_be_whole = may_be_committed(id) && !common_.chosen && id.world_size > offers_.size();
            if (is_after_chosen(id) && !fits(id) && !rejected_.contains(id) &&
                (may_be_whole || !missing_part(id, copies.in_memory, copies.on_disk))) {
                return id;
            }
        }
        return {};
    }

    // Returns how many nodes give exactly `world_size` ranks, or 0 if no number does. A smaller round is assumed to
    // keep the first nodes of this round, and each additional node to have as many ranks as the last one.
    [[nodiscard]] std::uint64_t nodes_for(std::uint64_t world_size) const {
        if (world_size < offers_.size()) {
            return first_on_node_of(world_size) == world_size ? index_of_node_.at(offers_[world_size].node) : 0;
        }
        const std::uint64_t further = world_size - offers_.size();
        const std::uint64_t per_node = nodes_.back().ranks.size();
        return further % per_node == 0 ? nodes_.size() + further / per_node : 0;
    }

    void refuse_size(const SnapshotId& id) {
        common_.needed = {static_cast<int>(id.world_size), static_cast<int>(nodes_for(id.world_size))};
        common_.error = concat({misfit_text(id), "; it stays in ", rules_.directory, ". Launch at world size ",
                                std::to_string(id.world_size),
                                ", have the program load a checkpoint of its own (with the class Snapshots, pass its ",
                                "step as at_least), or start anew with --resume=never"});
    }

    void refuse_exact_step() {
        std::string reason = warnings_.empty() ? "no node has a snapshot of that step" : warnings_.back();
        if (*rules_.exact_step < rules_.own_step()) {
            reason = concat({"the program has loaded its own checkpoint of step ", std::to_string(rules_.own_step()),
                             "; move the checkpoints after that step away"});
        }
        common_.error = concat({"--resume=", std::to_string(*rules_.exact_step), ": ", reason});
    }

    // Warns if a complete snapshot with a higher step is skipped because the user or the program has rolled back from
    // it.
    void name_further_snapshot() {
        const std::uint64_t start = std::max(common_.chosen.step, rules_.own_step());
        std::uint64_t furthest = start;
        for (const auto& [id, copies] : catalogue_) {
            if (has_gone_back(common_.chosen, id) || is_abandoned(id) || can_load(id, copies)) {
                const bool is_whole = !rejected_.contains(id) && !missing_part(id, copies.in_memory, copies.on_disk);
                furthest = is_whole && !is_unasked_nan(id) ? std::max(furthest, id.step) : furthest;
            }
        }
        if (furthest > start && job_.training == 0 && !rules_.exact_step) {
            const std::string step = std::to_string(furthest);
            say({"not using the snapshot of step ", step, " in ", rules_.directory,
                 ", because the training has gone back since it was taken; to continue from it, pass --resume=", step});
        }
    }

    // Chooses the copy from which a node fetches the part `index`. It prefers the node's own memory, then another
    // node's memory, and then a disk. Different nodes without a copy ask different holders, to spread the load.
    [[nodiscard]] ResumeTask::Fetch fetch_of(std::uint64_t index, std::uint64_t first_on_node) const {
        const Copies& copies = catalogue_.at(common_.chosen);
        const bool is_on_disk = !copies.in_memory.find(index);
        const Holders& holders = is_on_disk ? copies.on_disk : copies.in_memory;
        const std::uint64_t rank = holders.find(index, first_on_node, offers_[first_on_node].node).value_or(0);
        const ResumeOffer& holder = rank < kFirstSpare ? offers_[rank] : rules_.spares[rank - kFirstSpare];
        return {{{common_.chosen, index}, rank, is_on_disk}, holder.contact};
    }

    [[nodiscard]] std::uint64_t first_on_node_of(std::uint64_t rank) const {
        return nodes_[index_of_node_.at(offers_[rank].node)].ranks.front();
    }

    [[nodiscard]] bool may_read_ranges() const {
        return rules_.uses_pieces && common_.chosen.has(SnapshotId::kHasPieces) &&
               common_.chosen.has(SnapshotId::kHasOwnParts);
    }

    [[nodiscard]] bool reads_only_ranges() const {
        return may_read_ranges() && common_.chosen.world_size != offers_.size();
    }

    void assign_fetches(std::vector<ResumeTask>& tasks) const {
        const SnapshotId& chosen = common_.chosen;
        for (std::uint64_t rank = 0; rank < tasks.size(); ++rank) {
            const std::uint64_t first = first_on_node_of(rank);
            tasks[rank].secret = offers_[rank].contact.secret;
            if (chosen.has(SnapshotId::kHasReplicatedPart) && rank == first) {
                tasks[rank].fetches.push_back(fetch_of(chosen.replicated_index(), first));
            }
            if (chosen.has(SnapshotId::kHasOwnParts) && !reads_only_ranges()) {
                tasks[rank].fetches.push_back(fetch_of(rank % chosen.world_size, first));
            }
        }
    }

    // Assigns the copies that must be verified when the ranks read only ranges of the parts. Damage that is found
    // during the load costs a restart. So a part that is only on disk is verified beforehand, if possible by the rank
    // that will read most of it. Parts in memory are verified only after a read has failed in an earlier round.
    void assign_checks(std::vector<ResumeTask>& tasks) const {
        for (std::uint64_t index = 0; reads_only_ranges() && index < common_.chosen.world_size; ++index) {
            const std::uint64_t reader = proportional_rank(index, common_.chosen.world_size, tasks.size());
            const PartSource source = fetch_of(index, first_on_node_of(reader)).source;
            const bool needs_check = source.is_on_disk || common_.chosen == rules_.unreadable;
            if (needs_check && source.rank >= kFirstSpare) {
                // Rank 0 verifies the copies on spare nodes, because only rank 0 knows their addresses.
                tasks.front().checks.push_back(source);
            } else if (needs_check) {
                const auto& ranks = nodes_[index_of_node_.at(offers_[source.rank].node)].ranks;
                const bool is_with_reader = source.rank == first_on_node_of(reader);
                tasks[is_with_reader ? reader : ranks[index % ranks.size()]].checks.push_back(source);
            }
        }
    }

    [[nodiscard]] HolderMap holder_map() const {
        HolderMap map;
        if (!may_read_ranges()) {
            return map;
        }
        catalogue_.at(common_.chosen).in_memory.add_to(map, false);
        catalogue_.at(common_.chosen).on_disk.add_to(map, true);
        for (const NodeRanks& node : nodes_) {
            const std::uint64_t first = node.ranks.front();
            map.nodes.push_back({first, offers_[first].contact});
            // The node is about to fetch its own ranks' parts whole, so it will have them in memory.
            if (!reads_only_ranges()) {
                map.ranges.push_back({first, node.ranks.back() + 1, false, {first}});
            }
        }
        for (std::uint64_t index = 0; index < rules_.spares.size(); ++index) {
            map.nodes.push_back({kFirstSpare + index, rules_.spares[index].contact});
        }
        return map;
    }

    void assign_holders(std::vector<ResumeTask>& tasks) {
        const std::vector<HolderChoice> choices = choose_holders(nodes_);
        for (std::uint64_t rank = 0; rank < tasks.size(); ++rank) {
            const HolderChoice& choice = choices[rank];
            tasks[rank].holder = {choice.holder, offers_[choice.holder].contact, choice.is_surplus};
            for (const std::uint64_t heir : choice.heirs) {
                tasks[rank].heirs.push_back({heir, offers_[heir].contact});
            }
            tasks[first_on_node_of(rank)].stays.push_back(rank);
            tasks[first_on_node_of(choice.holder)].stays.push_back(rank);
        }
        if (const auto exposed = std::ranges::find_if(choices, &HolderChoice::stays_on_host);
            exposed != choices.end()) {
            say({"the machine of rank ", std::to_string(exposed - choices.begin()),
                 " runs over half of all ranks, so some copies stay on it: if it is lost, the job resumes from disk"});
        }
    }

    [[nodiscard]] std::string outcome(const std::vector<ResumeTask>& tasks) const {
        if (common_.chosen) {
            const bool reads_disk = std::ranges::any_of(tasks, [](const ResumeTask& task) {
                return std::ranges::any_of(task.checks, &PartSource::is_on_disk) ||
                       std::ranges::any_of(task.fetches, [](const auto& fetch) { return fetch.source.is_on_disk; });
            });
            return concat({"resuming from ", snapshot_text(common_.chosen), " in ",
                           reads_disk ? std::string_view(rules_.directory) : "memory"});
        }
        if (rules_.own_step() > 0 && (!catalogue_.empty() || job_.step > 0)) {
            return concat({"the program's own checkpoint of step ", std::to_string(rules_.own_step()),
                           " or later is the newest usable state"});
        }
        return warnings_.empty() ? "" : "no snapshot is loaded: the program starts from its own checkpoint, or anew";
    }

    const std::vector<ResumeOffer>& offers_;
    const ResumeRules& rules_;
    Catalogue catalogue_;
    ResumeTask common_;
    std::vector<NodeRanks> nodes_;
    std::map<std::uint64_t, std::size_t> index_of_node_;
    wire::CheckpointMark job_;
    std::set<SnapshotId> rejected_;
    std::vector<std::string> warnings_;
};

}  // namespace

std::vector<PartRange> ranges_of(const std::set<PartName>& parts) {
    std::vector<PartRange> ranges;
    for (const auto& [snapshot, index] : parts) {
        if (ranges.empty() || ranges.back().snapshot != snapshot || ranges.back().end != index) {
            ranges.push_back({snapshot, index});
        }
        ranges.back().end = index + 1;
    }
    return ranges;
}

bool loads_at_any_size(const SnapshotId& id, const ResumeRules& rules) {
    const bool needs_consent = id.has(SnapshotId::kHasOwnParts) || id.has(SnapshotId::kHasPieces);
    return !needs_consent || (id.has(SnapshotId::kAnyWorldSize) && rules.any_world_size);
}

std::string cause_of_fixed_size(const ResumeRules& rules) {
    constexpr std::size_t kMaxCauseBytes = 500;
    return rules.fixed_size_cause.empty() ? "each rank saves state of its own"
                                          : rules.fixed_size_cause.substr(0, kMaxCauseBytes);
}

std::string kept_on_disk(const SnapshotId& newest, const std::vector<SnapshotId>& older) {
    std::string names = wire::to_text(newest);
    for (const SnapshotId& id : older) {
        names += '\n' + wire::to_text(id);
    }
    return names;
}

std::vector<ResumeTask> plan_resume(const std::vector<ResumeOffer>& offers, const ResumeRules& rules) {
    return ResumePlanner(offers, rules).plan();
}

std::vector<ResumeTask> plan_resume_with_spares(const std::vector<ResumeOffer>& offers, ResumeRules& rules,
                                                const MoreSpares& more_spares) {
    for (;;) {
        ResumePlanner planner(offers, rules);
        std::vector<ResumeTask> tasks = planner.plan();
        const SpareNeed need = planner.spare_need();
        std::vector<ResumeOffer> found = need != SpareNeed::kNone ? more_spares(need) : std::vector<ResumeOffer>();
        if (found.empty()) {
            return tasks;
        }
        for (ResumeOffer& offer : found) {
            ResumeOffer useful = planner.useful_parts_of(std::move(offer));
            if (!useful.in_memory.empty() || !useful.on_disk.empty()) {
                rules.spares.push_back(std::move(useful));
            }
        }
    }
}

}  // namespace ddl::state
