// Time, rounds and faults of SnapshotWorld.
#include "sim/snapshot_world.hpp"

#include <algorithm>
#include <array>
#include <iostream>

namespace ddl::sim {
namespace {

constexpr double kGigabyte = 1e9;
constexpr double kLongestSkew = 0.2;    // seconds between the signals of one stop
constexpr double kShareThatFits = 0.8;  // of a notice; the rest is for skew, a cheap switch, and the pieces of a write

Duration duration_of(double seconds) {
    return std::chrono::duration_cast<Duration>(std::chrono::duration<double>(seconds));
}

double replicated_fraction(std::uint64_t layout, double beside_own_parts) {
    if ((layout & wire::SnapshotId::kHasReplicatedPart) == 0) {
        return 0;
    }
    return (layout & wire::SnapshotId::kHasOwnParts) == 0 ? 1 : beside_own_parts;
}

}  // namespace

SnapshotWorld::SnapshotWorld(std::uint64_t seed, std::uint64_t layout, Without without, bool prints,
                             SnapshotCounts& counts)
    : random_(seed),
      layout_(layout),
      without_(without),
      prints_(prints),
      counts_(counts),
      ranks_per_node_(1 + below(2)),
      node_bytes_(kGigabyte * std::array{10, 100, 600}.at(below(3))),
      replicated_bytes_(node_bytes_ * replicated_fraction(layout, std::array{0.01, 0.5, 0.99}.at(below(3)))),
      is_disk_shared_(below(2) == 0),
      disk_speed_(kGigabyte * between(1, 8)),
      link_speed_(kGigabyte * std::array{1.25, 3.125, 50.0}.at(below(3))),
      notice_seconds_(below(2) == 0 ? 30 : 120),
      interval_seconds_(between(5, 200)) {
    for (std::size_t count = 1 + below(5); count > 0; --count) {
        nodes_.push_back(&new_host());
    }
    print(std::to_string(nodes_.size()) + " nodes, " + (is_disk_shared_ ? "one disk" : "own disks") +
          ", a write takes " + std::to_string(write_seconds()) + " s, the notice " + std::to_string(notice_seconds_) +
          " s");
    start_round();
}

double SnapshotWorld::between(double least, double most) {
    return least + (most - least) * static_cast<double>(below(10000)) / 10000;
}

std::size_t SnapshotWorld::below(std::size_t end) {
    return random_() % end;
}

void SnapshotWorld::after(double seconds, std::function<void()> event) {
    events_.emplace(now_ + duration_of(seconds), std::move(event));
}

void SnapshotWorld::in_round_after(double seconds, std::function<void()> event) {
    after(seconds, [this, generation = generation_, event = std::move(event)] {
        if (generation == generation_) {
            event();
        }
    });
}

void SnapshotWorld::run_events(int count) {
    for (; count > 0 && !events_.empty(); --count) {
        const auto event = events_.extract(events_.begin());
        now_ = event.key();
        event.mapped()();
    }
}

void SnapshotWorld::run_until(double seconds, const std::function<bool()>& is_done) {
    const Instant end = now_ + duration_of(std::max(seconds, 0.0));
    while (!(is_done && is_done())) {
        if (events_.empty() || events_.begin()->first > end) {
            now_ = end;
            return;
        }
        run_events(1);
    }
}

void SnapshotWorld::print(const std::string& text) const {
    if (prints_) {
        std::cout << std::to_string(seconds(now_.time_since_epoch())) << ' ' << text << '\n';
    }
}

SnapshotWorld::Host& SnapshotWorld::new_host() {
    Host& host = hosts_.emplace_back();
    host.name = "h" + std::to_string(hosts_.size() - 1);
    host.disk_speed = disk_speed_ * between(1, 2);
    start_agent(host);
    return host;
}

void SnapshotWorld::start_agent(Host& host) {
    host.table.emplace(core::SeriesTable::Settings{.limits = {duration_of(notice_seconds_)}});
    host.is_leaving = false;
}

void SnapshotWorld::kill_agent(Host& host) {
    print(host.name + " is killed");
    host.table.reset();
    host.memory.clear();
    ++host.job_number;
}

wire::PartAnswer SnapshotWorld::ask(Host& host, core::SeriesRequest::Action action) {
    const core::SeriesTable::Reply reply = host.table->on_request({series_, std::move(action)}, now_);
    perform(host, reply.effects);
    return reply.answer;
}

void SnapshotWorld::perform(Host& host, const core::SeriesEffects& effects) {
    namespace effect = core::series_effect;
    for (const core::SeriesEffect& one : effects) {
        if (const auto* const start = std::get_if<effect::StartJob>(&one)) {
            start_job(host, start->job);
        } else if (const auto* const sent = std::get_if<effect::SendPart>(&one); sent != nullptr && sent->is_dropped) {
            drop_and_check(host, sent->part);
        } else if (const auto* const told = std::get_if<effect::TellJob>(&one)) {
            notes_.put(told->note);
        } else if (std::holds_alternative<effect::KillJob>(one) && without_ != Without::kCancelOnDrop) {
            print(host.name + " cancels its job");
            end_job(host, "killed");
        }
    }
}

const core::SnapshotKeeper& SnapshotWorld::keeper_of(const Host& host) const {
    return *host.table->keeper_of(series_);
}

void SnapshotWorld::end_round() {
    ++generation_;
    ranks_.clear();
    greatest_.clear();
    voters_ = 0;
}

std::vector<state::ResumeTask> SnapshotWorld::plan() {
    std::vector<state::ResumeOffer> offers;
    for (std::uint64_t node = 0; node < nodes_.size(); ++node) {
        offers.resize(offers.size() + ranks_per_node_, {node, {}});
        offers[node * ranks_per_node_] = offer_of(*nodes_[node], node);
        offers[node * ranks_per_node_].mark = mark_;
    }
    const wire::SnapshotId next{.generation = generation_,
                                .nonce = generation_ << 16U,
                                .world_size = offers.size(),
                                .key = series_.training,
                                .lineage = wire::LineageId{1}};
    // Only a program with a checkpoint of its own trains in a round that is too small for its shards.
    state::ResumeRules rules{.directory = "snapshots",
                             .any_world_size = has(Layout::kAnyWorldSize),
                             .next = next,
                             .uses_pieces = has(Layout::kHasPieces),
                             .has_own_checkpoint = true};
    std::set<const Host*> asked;
    const auto more = [this, &asked, deadline = now_ + state::kWaitForAbsentNodes](state::SpareNeed need) {
        return more_spares(need, deadline, asked);
    };
    std::vector<state::ResumeTask> tasks = state::plan_resume_with_spares(offers, rules, more);
    spare_offers_ = rules.spares;
    return tasks;
}

void SnapshotWorld::start_round() {
    end_round();
    for (Host* const host : nodes_) {
        ask(*host, core::request::Outlook{});  // the first request creates the series
    }
    run_until(between(0.1, 3));
    for (std::uint64_t node = 0; node < nodes_.size(); ++node) {
        const core::SnapshotKeeper::Round own{generation_, node * ranks_per_node_, ranks_per_node_};
        const core::SnapshotKeeper::Round all{generation_, 0, nodes_.size() * ranks_per_node_};
        Host& host = *nodes_[node];
        perform(host, host.table->begin_round(without_ == Without::kOwnPartsFirst ? all : own));
        ask(host, core::request::Open{wire::SeriesId{1}});
        ask(host, core::request::List{});
    }
    std::vector<state::ResumeTask> tasks = plan();
    if (tasks.front().misses_parts && is_disk_shared_ && without_ != Without::kWaitForLeavers) {
        run_until(300, [this] { return !is_any_disk_busy(); });
        tasks = plan();
    }
    check_choice(tasks.front().chosen);
    load(tasks);
    is_training_ = true;
    for (std::size_t rank = 0; rank < ranks_.size(); ++rank) {
        perform(rank, ranks_[rank].committer.adopt_resumed());
    }
    in_round_after(1, [this] { pace(); });
}

void SnapshotWorld::load(const std::vector<state::ResumeTask>& tasks) {
    const state::ResumeTask& common = tasks.front();
    print("resume from " + wire::to_text(common.chosen));
    counted_ = common.chosen;
    have_counted_.insert(counted_);
    failed_.erase(counted_);  // one node's replicated part is enough
    step_ = counted_.step;
    mark_ = {.generation = generation_, .training = 1, .run = common.next.run, .step = step_};
    for (std::size_t rank = 0; rank < tasks.size(); ++rank) {
        Host& host = *nodes_[rank / ranks_per_node_];
        const std::size_t first = rank - rank % ranks_per_node_;
        const state::Committer::Place place{rank, first, ranks_per_node_, has(Layout::kAnyWorldSize),
                                            has(Layout::kHasPieces)};
        ranks_.push_back({&host, state::Committer(place, tasks[rank])});
        if (rank == first) {
            for (const auto& [name, content] : host.memory) {
                ranks_.back().held.insert(name);
            }
            drop(ranks_.back(),
                 [&](const auto& name) { return std::ranges::count(common.incomplete, name.snapshot) > 0; });
            ask(host, core::request::KeepOnDisk{common.on_disk, common.older});
        }
        for (const auto& [source, contact] : tasks[rank].fetches) {
            hold(rank, source.part, read(source));
        }
        for (const state::PartSource& source : tasks[rank].checks) {
            read(source);
        }
    }
    if (!common.chosen) {
        return;
    }
    ++counts_.resumes[common.chosen.layout];
    counts_.resumes_at_another_size[common.chosen.layout] += common.chosen.world_size != tasks.size() ? 1U : 0U;
    for (Host* const host : nodes_) {
        ask(*host, core::request::Commit{common.chosen});
    }
    if (has(Layout::kHasPieces) && has(Layout::kHasOwnParts)) {
        read_ranges(common);
    }
}

SnapshotWorld::Content SnapshotWorld::read(const state::PartSource& source) {
    const bool is_at_spare = source.rank >= state::kFirstSpare;
    counts_.reads_from_spares += is_at_spare ? 1U : 0U;
    Host& from = is_at_spare ? hosts_.at(spare_offers_.at(source.rank - state::kFirstSpare).node)
                             : *nodes_.at(source.rank / ranks_per_node_);
    std::optional<Content> content;
    if (source.is_on_disk && disk_of(from).contains(source.part)) {
        content = disk_of(from).at(source.part).content;
    } else if (!source.is_on_disk && from.memory.contains(source.part)) {
        content = from.memory.at(source.part);
    }
    if (content != state_of_.at(counted_)) {
        throw Violation(Invariant::kNoMixedState,
                        wire::to_text(source.part) + (content ? " is of another state" : " is not on " + from.name));
    }
    return *content;
}

// A rank may need named pieces from any part, so each node reads every part from the first holder that the map names.
// The reads take no time.
void SnapshotWorld::read_ranges(const state::ResumeTask& common) {
    for (std::size_t reader = 0; reader < ranks_.size(); reader += ranks_per_node_) {
        for (wire::PartName part{common.chosen}; part.index < common.chosen.world_size; ++part.index) {
            const auto copies = common.holders.copies_of(part.index, reader, reader);
            if (copies.empty()) {
                throw Violation(Invariant::kNoMixedState, wire::to_text(part) + " has no holder");
            }
            read({part, copies.front().node.rank, copies.front().is_on_disk});
            ++counts_.range_reads;
        }
    }
}

// Returns when the workers have ended, which they may do without a last snapshot, as during an evaluation.
void SnapshotWorld::give_notice(const std::vector<Host*>& leavers) {
    const Duration left = duration_of(notice_seconds_);
    for (Host* const host : nodes_) {
        after(between(0, kLongestSkew), [this, host, left, leaves = std::ranges::count(leavers, host) > 0] {
            print(host->name + (leaves ? " has to leave" : " hears of the notice"));
            host->is_leaving = leaves && without_ != Without::kHandOver;
            if (without_ != Without::kWriteAtNotice) {
                perform(*host, leaves ? host->table->on_stopping(now_) : host->table->on_notice(left, now_));
            }
        });
    }
    is_training_ = false;
    const Instant workers_end = now_ + left * 5 / 6;
    const auto until_idle = [this, workers_end] {
        run_until(seconds(workers_end - now_), [this] { return are_workers_idle(); });
    };
    run_until(kLongestSkew);
    for (std::size_t rank = 0; rank < ranks_.size(); ++rank) {
        if (!ranks_[rank].is_busy) {
            on_idle(rank);
        }
    }
    const double rest_of_step = below(2) == 0 ? between(0, 2) : between(0, 2 * notice_seconds_);
    run_until(std::min(rest_of_step, seconds(workers_end - now_)));
    until_idle();
    if (are_workers_idle()) {
        take_snapshot(true);
        until_idle();
    }
    end_round();
    for (Host* const host : leavers) {
        perform(*host, host->table->end(false, now_));
    }
}

// A write that is under way may have to finish first, so the notice then needs room for two.
bool SnapshotWorld::does_write_fit() const {
    const double writes = is_any_disk_busy() ? 2 : 1;
    return is_undisturbed() && writes * write_seconds() <= kShareThatFits * notice_seconds_;
}

void SnapshotWorld::stop_job() {
    const std::uint64_t promised = does_write_fit() ? counted_.step : 0;
    const Instant kill_at = now_ + duration_of(notice_seconds_);
    for (Host* const spare : spares_) {
        perform(*spare, spare->table->on_stopping(now_));
        perform(*spare, spare->table->end(false, now_));
    }
    ++launches_;
    give_notice(nodes_);
    run_until(seconds(kill_at - now_));
    const std::uint64_t on_disk = best_step(false);
    for (Host* const host : present_hosts()) {
        const std::string line = host->table->closing_line();
        const bool promises = without_ == Without::kCautiousLine ? !line.empty() : line.find("are in") != line.npos;
        if (promises && std::stoull(line.substr(line.find("step ") + 5)) > on_disk) {
            throw Violation(Invariant::kLinesAreTrue, line);
        }
        kill_agent(*host);
        start_agent(*host);
    }
    if (on_disk < promised) {
        throw Violation(Invariant::kStopKeepsSnapshot, "step " + std::to_string(promised) + " is not on disk");
    }
    mark_ = {};
    notes_ = {};
}

// A leaving rank may have to finish one copy, and then hands on two parts.
void SnapshotWorld::let_neighbours_leave(std::size_t count) {
    const bool do_copies_fit = is_undisturbed() && nodes_.size() > 2 &&
                               3 * (node_bytes_ - replicated_bytes_) / link_speed_ < notice_seconds_ / 2;
    const std::uint64_t promised = do_copies_fit || (is_disk_shared_ && does_write_fit()) ? counted_.step : 0;
    const std::size_t first = below(nodes_.size());
    const std::set<std::size_t> places{first, (first + count - 1) % nodes_.size()};
    std::vector<Host*> leavers;
    for (const std::size_t place : places) {
        leavers.push_back(nodes_[place]);
        after(notice_seconds_, [this, host = nodes_[place]] { kill_agent(*host); });
    }
    give_notice(leavers);
    for (const std::size_t place : places) {
        nodes_[place] = &take_replacement();
    }
    start_round();
    if (counted_.step < promised) {
        throw Violation(Invariant::kLeaversKeepSnapshot, "the job had reached step " + std::to_string(promised));
    }
}

void SnapshotWorld::suffer(SnapshotFault fault) {
    const auto place = nodes_.begin() + static_cast<std::ptrdiff_t>(below(nodes_.size()));
    Host& host = **place;
    const Instant until = now_ + duration_of(between(10, 2000));
    print("fault " + std::to_string(static_cast<int>(fault)) + " at " + host.name);
    switch (fault) {
        case SnapshotFault::kKillWorker:
            return start_round();
        case SnapshotFault::kLoseNode:
        case SnapshotFault::kSmallerRound:
            kill_agent(host);
            nodes_.erase(place);
            if (fault == SnapshotFault::kSmallerRound && !nodes_.empty()) {
                start_round();
                run_events(static_cast<int>(below(150)));
            }
            nodes_.insert(nodes_.begin() + static_cast<std::ptrdiff_t>(below(nodes_.size() + 1)), &take_replacement());
            return start_round();
        case SnapshotFault::kStop:
            stop_job();
            return start_round();
        case SnapshotFault::kNeighboursLeave:
            return let_neighbours_leave(2);
        case SnapshotFault::kFullDisk:
            host.disk_full_until = until;
            return;
        case SnapshotFault::kHungDisk:
            host.disk_hung_until = until;
            return;
        case SnapshotFault::kBrokenLink:
            host.link_broken_until = until;
            return;
        case SnapshotFault::kSpareArrives:
            return add_spare();
        case SnapshotFault::kExcludeNode:
            return exclude(*place);
        case SnapshotFault::kDrain:
            return let_neighbours_leave(1);
        case SnapshotFault::kRelaunchInAnyOrder:
            stop_job();
            return launch_in_any_order(present_hosts());
        case SnapshotFault::kSparesOutliveWorkers:
            return let_spares_outlive_workers();
        case SnapshotFault::kSucceedAndRunAgain:
            succeed();
            return launch_in_any_order(present_hosts());
    }
}

void SnapshotWorld::suffer_at_random(std::size_t kinds) {
    const bool has_spares = kinds > kFaultsWithoutSpares;
    for (std::size_t spares = has_spares ? below(4) : 0; spares > 0; --spares) {
        add_spare();
    }
    for (int faults = 0; faults < (has_spares ? 6 : 4); ++faults) {
        run_events(static_cast<int>(below(4) == 0 ? below(20) : below(400)));
        suffer(static_cast<SnapshotFault>(below(kinds)));
    }
}

void SnapshotWorld::check_that_snapshots_go_on() {
    const std::uint64_t goal = step_ + 2;
    run_until(20000, [this, goal] { return counted_.step >= goal; });
    if (counted_.step < goal) {
        throw Violation(Invariant::kSnapshotsGoOn, "no snapshot counts any more");
    }
}

}  // namespace ddl::sim
