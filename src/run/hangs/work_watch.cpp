#include "run/hangs/work_watch.hpp"

#include <algorithm>
#include <csignal>
#include <iterator>
#include <utility>

#include "os/clock.hpp"
#include "run/workers/workers.hpp"
#include "wire/progress.hpp"

namespace ddl::run {
namespace {

// The time between two readings. While the workers are idle, a reading must cover all ranks instead of stopping at the
// first sign of work. That costs more, so the interval is longer.
constexpr Duration kIntervalWhileWorking = std::chrono::seconds(5);
constexpr Duration kIntervalWhileIdle = std::chrono::seconds(8);
// The time between two queries to NCCL's RAS (diagnostics) service. A whole reading interval fits between two queries,
// so the traffic of the queries themselves never looks like continuous work.
constexpr Duration kRasInterval = std::chrono::seconds(20);
constexpr Duration kInspectionIsFresh = std::chrono::seconds(5);

}  // namespace

WorkWatch::WorkWatch(net::Loop& loop, WorkSources sources, StackReader& reader, Workers& workers)
    : loop_(loop),
      sources_(sources),
      reader_(reader),
      workers_(workers),
      next_reading_(loop),
      next_check_(loop),
      next_question_(loop),
      next_sample_(loop),
      sample_end_(loop) {
}

void WorkWatch::begin_round(const wire::Assignment& round) {
    end_round();
    round_ = round;
    job_.store_port = round.master_port;
    job_.is_on_one_node = round.group_world_size == 1;
    own_work_at_ = os::now();
    watched_.emplace(Observation{WorkMeter(sources_, job_, own_work_at_), own_work_at_, own_work_at_});
    next_reading_.start(kIntervalWhileWorking, [this] { read(); });
    if (round.group_rank == 0) {
        is_witness_ = true;
        next_question_.start(kRasInterval, [this] { ask_nccl(); });
    }
}

void WorkWatch::end_round() {
    for (net::Timer* timer : {&next_reading_, &next_check_, &next_question_, &next_sample_, &sample_end_}) {
        timer->cancel();
    }
    watched_.reset();
    sampled_.reset();
    ras_.reset();
    collectives_ = {};
    is_witness_ = false;
    release_waiting();
}

// Takes the periodic reading and schedules the next. Time does not count as idle if the workers were paused, were
// suspended along with this agent, or were waiting for the preloader.
void WorkWatch::read() {
    const Instant now = os::now();
    const std::vector<TraceTarget> workers = workers_.targets();
    const bool was_suspended = now - std::exchange(watched_->read_at, now) > 2 * kIntervalWhileIdle;
    bool has_worked = watched_->meter.read(workers, WorkMeter::Extent::kUntilWork);
    if (is_paused_ || was_suspended || workers_.awaits_preloader()) {
        watched_->meter.work().excuse(now);
        has_worked = true;
    }
    const bool was_working = now - own_work_at_ < 2 * kIntervalWhileIdle;
    own_work_at_ = has_worked ? now : own_work_at_;
    next_reading_.start(has_worked || was_working ? kIntervalWhileWorking : kIntervalWhileIdle, [this] { read(); });
    check_as_witness();
}

void WorkWatch::become_witness(std::uint64_t generation) {
    if (watched_ && generation == round_.generation.number()) {
        is_witness_ = true;
        check_as_witness();
    }
}

// If this node is the witness, reports that its workers have stopped working, or schedules the next check. The workers
// are inspected before the report, because their stacks may show that they are still working.
void WorkWatch::check_as_witness() {
    if (!is_witness_ || !watched_->inspections.empty()) {
        return;
    }
    const Instant now = os::now();
    const core::NodeWork& work = watched_->meter.work();
    const Duration idle_for = work.idle_for(now);
    const bool is_fresh = watched_->inspected_at && now - *watched_->inspected_at < kInspectionIsFresh;
    if (idle_for >= core::kHungAfter && (is_fresh || workers_.targets().empty())) {
        is_witness_ = false;
        work_stopped_(round_.generation.number());
    } else if (!is_fresh && (idle_for >= core::kHungAfter || work.needs_inspection(now))) {
        inspect([] {});
    } else {
        const Duration until_allowed = work.native_stacks_allowed_from() - now;
        const Duration wait = until_allowed > Duration::zero() ? until_allowed : core::kHungAfter - idle_for;
        next_check_.start(wait, [this] { check_as_witness(); });
    }
}

void WorkWatch::inspect(std::function<void()> done) {
    waiting_.push_back(std::move(done));
    const Instant now = os::now();
    if (watched_ && watched_->inspections.empty()) {
        core::NodeWork& work = watched_->meter.work();
        const bool reads_native_stacks = now >= work.native_stacks_allowed_from();
        const Instant inspected_at = watched_->inspected_at.value_or(now - kInspectionIsFresh);
        const bool lacks_native_stacks = reads_native_stacks && inspected_at < work.native_stacks_allowed_from();
        if (now - inspected_at >= kInspectionIsFresh || lacks_native_stacks) {
            if (reads_native_stacks) {
                work.note_native_stacks(now);
            }
            start_inspection(*watched_, reads_native_stacks);
        }
    }
    if (!watched_ || watched_->inspections.empty()) {
        release_waiting();
    }
}

void WorkWatch::start_inspection(Observation& observation, bool reads_native_stacks) {
    workers_.look_at_scripts();
    std::vector<pid_t> pids;
    std::ranges::transform(workers_.targets(), std::back_inserter(pids), &TraceTarget::pid);
    for (const TraceTarget& worker : workers_.targets()) {
        const int rank = worker.local_rank;
        WorkerInspection::Order order{worker.pid,
                                      observation.meter.work().busy_threads(rank),
                                      observation.meter.gpu_state(rank),
                                      reads_native_stacks,
                                      pids,
                                      round_.master_port};
        if (const wire::ProgressPage* const page = sources_.channel.page(rank)) {
            order.library_signals = {page->stack_signal, page->defers(SIGUSR1) ? SIGUSR1 : 0,
                                     page->defers(SIGUSR2) ? SIGUSR2 : 0};
        }
        observation.inspections[rank] = std::make_unique<WorkerInspection>(
            loop_, reader_, order,
            [this, &observation, rank](core::RankWait wait) { on_inspected(observation, rank, std::move(wait)); });
    }
}

void WorkWatch::on_inspected(Observation& observation, int local_rank, core::RankWait wait) {
    observation.meter.work().on_inspection(local_rank, std::move(wait));
    observation.inspections.erase(local_rank);
    observation.inspected_at = os::now();
    if (observation.inspections.empty() && &observation == &*watched_) {
        release_waiting();
        check_as_witness();
    }
}

void WorkWatch::release_waiting() {
    for (const std::function<void()>& done : std::exchange(waiting_, {})) {
        done();
    }
}

// Asks NCCL's RAS service whether collectives are still completing. The service contacts all ranks of the job, so only
// one node queries it, and only while nothing else shows work.
void WorkWatch::ask_nccl() {
    next_question_.start(kRasInterval, [this] { ask_nccl(); });
    const std::vector<TraceTarget> workers = workers_.targets();
    if (workers.empty() || os::now() - own_work_at_ < kIntervalWhileIdle) {
        collectives_ = {};
        return;
    }
    const int local_rank = workers.front().local_rank;
    const std::set<int> pids = watched_->meter.pids(local_rank);
    const auto user = std::ranges::find_if(pids, has_nccl_communicator);
    if (user == pids.end()) {
        return;
    }
    const auto answered = [this, pids, local_rank](const std::vector<std::string>& lines) {
        if (collectives_.on_answer(lines, pids, round_.world_size)) {
            watched_->meter.work().note_collectives(local_rank, os::now());
        }
    };
    ras_ = std::make_unique<NcclRas>(loop_, ras_address_of(*user), NcclRas::Format::kJson, answered);
}

// The first quarter of the window may still contain the last work before a hang, so an extra reading separates that
// quarter from the rest. A client's first request plans that reading and a fresh inspection, unless another client's
// are still to come.
void WorkWatch::sample(Duration window, bool is_last) {
    constexpr Duration kUntilNextRequest = std::chrono::seconds(5);
    if (!watched_) {
        return;
    }
    const Instant now = os::now();
    const bool is_first_request = !sampled_;
    if (is_first_request) {
        sampled_.emplace(Observation{WorkMeter(sources_, job_, now), now, now});
    }
    if (is_first_request || now - sampled_->read_at >= window / 4) {
        read_sample();
    }
    if (is_first_request || (!is_last && now >= sample_inspection_at_)) {
        sample_inspection_at_ = now + window / 4;
        inspect_sample_when_idle(window / 4);
    }
    sample_end_.start(window + kUntilNextRequest, [this] {
        next_sample_.cancel();
        sampled_.reset();
    });
}

// Reads the counters after each `interval`, until a reading shows no work. The workers are inspected then, because a
// rank that busy-waits counts as busy without that.
void WorkWatch::inspect_sample_when_idle(Duration interval) {
    next_sample_.start(interval, [this, interval] {
        if (read_sample()) {
            inspect_sample_when_idle(interval);
        } else if (sampled_->inspections.empty()) {
            start_inspection(*sampled_, true);
        }
    });
}

bool WorkWatch::read_sample() {
    sampled_->read_at = os::now();
    return sampled_->meter.read(workers_.targets(), WorkMeter::Extent::kAll);
}

std::optional<wire::Activity> WorkWatch::activity(int local_rank, bool is_sampled) const {
    if (!watched_) {
        return std::nullopt;
    }
    const Instant now = os::now();
    const Observation& observation = is_sampled && sampled_ ? *sampled_ : *watched_;
    std::optional<wire::Activity> activity = observation.meter.work().activity(local_rank, now);
    if (!activity) {
        return std::nullopt;
    }
    // If no work was seen during the whole sample, the rank may have been idle for longer. The round's regular readings
    // tell for how long.
    const std::optional<wire::Activity> earlier = watched_->meter.work().activity(local_rank, now);
    if (earlier && activity->idle_for >= now - observation.began) {
        activity->since_work = std::max(activity->since_work, earlier->since_work);
        activity->idle_for = std::max(activity->idle_for, earlier->idle_for);
    }
    const core::GpuState gpu = observation.meter.gpu_state(local_rank);
    activity->is_gpu_read = gpu == core::GpuState::kIdle || gpu == core::GpuState::kBusy;
    activity->collectives = collectives_.state();
    activity->has_steps = activity->has_steps || collectives_.has_steps();
    if (const wire::ProgressPage* const page = sources_.channel.page(local_rank)) {
        activity->has_steps = activity->has_steps || page->collectives >= core::kFirstCollectives;
        constexpr std::uint64_t kMaxLimit = std::uint64_t{365} * 86'400'000;
        activity->section_limit =
            std::chrono::milliseconds(std::min(wire::read_step_count(*page).section_limit, kMaxLimit));
    }
    return activity;
}

}  // namespace ddl::run
