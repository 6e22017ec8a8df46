#include "core/stacks/diagnosis.hpp"

#include <algorithm>
#include <bit>
#include <cmath>
#include <functional>
#include <iterator>
#include <map>
#include <set>
#include <utility>

#include "base/cpu_list.hpp"
#include "base/text.hpp"
#include "core/hangs/hang_judge.hpp"
#include "core/stacks/sample_roles.hpp"
#include "core/stacks/stuck_ranks.hpp"

namespace ddl::core {
namespace {

using Finding = std::optional<wire::Diagnosis>;

constexpr int kMinSamples = 10;
// A rank counts as slow from this multiple of the usual time. The value lies between 1, for equal ranks, and 1.25, at
// which the others wait for a fifth of the time.
constexpr double kSlowFactor = 1.15;
constexpr double kMinLostShare = 0.1;
// A GPU that is this busy has work queued, so its rank holds up nobody, whatever its CPU does.
constexpr int kBusyGpuPercent = 87;
constexpr double kStandardErrors = 3;  // a difference of fewer standard errors may be due to chance

// ---- texts ------------------------------------------------------------------------------------------------------

int percent_of(double share) {
    return static_cast<int>(std::lround(100 * std::clamp(share, 0.0, 1.0)));
}

std::string percent_text(double share) {
    return std::to_string(percent_of(share)) + "%";
}

std::string milliseconds_text(Duration time) {
    return std::to_string(std::lround(1000 * seconds(time))) + " ms";
}

wire::Diagnosis naming(wire::Pace pace, const RankList& ranks) {
    std::set<int> numbers;
    for (const wire::RankStatus* rank : ranks) {
        numbers.insert(rank->rank);
    }
    return {.pace = pace, .ranks = {numbers.begin(), numbers.end()}};
}

std::string named_ranks(const wire::Diagnosis& found) {
    return (found.ranks.size() == 1 ? "rank " : "ranks ") + cpu_list_text(found.ranks);
}

// ---- samples ----------------------------------------------------------------------------------------------------

double sample_share(const wire::RankStatus& rank, int samples) {
    return static_cast<double>(samples) / rank.profile->samples;
}

// An evaluation or a save counts like the wait for it, so that it does not tell ranks apart.
double work_share(const wire::RankStatus* rank) {
    return 1 - sample_share(*rank, rank->profile->waiting + rank->profile->off_step);
}

bool is_pipeline_stage(const wire::RankStatus* rank) {
    return (rank->profile && 30 * rank->profile->in_pipeline > rank->profile->samples) ||
           std::ranges::any_of(rank->sections, [](const wire::SectionTime& section) {
               return role_of_section(section.name) == SampleRole::kPipeline;
           });
}

bool has_time_off_step(const wire::RankStatus* rank) {
    return sample_share(*rank, std::max(rank->profile->off_step, rank->profile->paused)) >= kMinLostShare;
}

RankList sampled_ranks(const wire::JobStatus& status, Duration window) {
    RankList ranks;
    for (const wire::NodeStatus& node : status.nodes) {
        for (const wire::RankStatus& rank : node.ranks) {
            if (rank.profile && rank.profile->samples >= kMinSamples && rank.profile->sampled_for >= window * 3 / 4 &&
                rank.profile->has_stacks()) {
                ranks.push_back(&rank);
            }
        }
    }
    return ranks;
}

bool is_beyond_chance(double more, double less, int samples) {
    return more - less >= kStandardErrors * std::sqrt((more * (1 - more) + less * (1 - less)) / samples);
}

// Compares where the ranks spend their time. excess_of() finds the place in the code, other than a wait, at which one
// rank's share of samples most exceeds the average share of the other ranks.
class UsualPlaces {
public:
    struct Excess {
        const wire::SampledPlace* place = nullptr;
        double share = 0;
        double usual = 0;
    };

    explicit UsualPlaces(const RankList& ranks) : others_(std::max(static_cast<double>(ranks.size()) - 1, 1.0)) {
        for (const wire::RankStatus* rank : ranks) {
            for (const wire::SampledPlace& place : rank->profile->places) {
                sums_[place.id] += place.waits ? 0 : sample_share(*rank, place.samples);
            }
        }
    }
    [[nodiscard]] Excess excess_of(const wire::RankStatus& rank) const {
        Excess most;
        for (const wire::SampledPlace& place : rank.profile->places) {
            const double share = sample_share(rank, place.samples);
            const double usual = (sums_.at(place.id) - share) / others_;
            if (!place.waits && role_of(place.stack.frames) != SampleRole::kOffStep &&
                (most.place == nullptr || share - usual > most.share - most.usual)) {
                most = {&place, share, usual};
            }
        }
        return most;
    }

private:
    double others_;
    std::map<std::string_view, double> sums_;
};

// Returns the place in the code at which every rank spends at least 75% of its samples, or null if there is none.
const wire::SampledPlace* common_place(const RankList& ranks) {
    const wire::SampledPlace* common = nullptr;
    for (const wire::RankStatus* rank : ranks) {
        const std::vector<wire::SampledPlace>& places = rank->profile->places;
        if (places.empty() || sample_share(*rank, places.front().samples) < 0.75 ||
            (common != nullptr && common->id != places.front().id)) {
            return nullptr;
        }
        common = &places.front();
    }
    return common;
}

// Detects that all ranks sleep at the same place. Ranks that poll, as for a lock file, keep waking up, so this is not
// certainly a hang. But it must not be reported as evenly balanced work either.
Finding find_common_sleep(const RankList& ranks) {
    const auto sleeps = [](const wire::RankStatus* rank) {
        return sample_share(*rank, rank->profile->running) < 0.1 && !mostly_waits(*rank);
    };
    if (common_place(ranks) == nullptr || !std::ranges::all_of(ranks, sleeps)) {
        return std::nullopt;
    }
    return wire::Diagnosis{.text = "every rank sleeps in one place, and may be waiting for a lock, a file or a server"};
}

// Detects that all ranks mostly wait for their GPUs. Stacks cannot identify a slow GPU then: its rank waits for the
// GPU's own work, the other ranks wait for the collectives, and both waits are in the same call.
Finding find_gpu_waits(const RankList& ranks) {
    const auto waits_on_gpu = [](const wire::RankStatus* rank) {
        return samples_wait_for_gpu(*rank);
    };
    if (ranks.size() < 2 || !std::ranges::all_of(ranks, waits_on_gpu)) {
        return std::nullopt;
    }
    return wire::Diagnosis{.text =
                               "every rank mostly waits for its GPU, so stacks cannot tell whether one GPU is slower"};
}

// Reports a hang if the job has been idle for at least `span`. Without samples, the caller passes kHungAfter, the time
// after which the warning about a hang appears.
Finding find_hang(const HangVerdict& verdict, Duration span) {
    if (verdict.state == JobWork::kInDebugger) {
        return wire::Diagnosis{.text = verdict.summary};
    }
    if (!verdict.is_idle() || verdict.idle_for < span) {
        return std::nullopt;
    }
    const std::string lasted = std::to_string(verdict.idle_for / std::chrono::seconds(1));
    return wire::Diagnosis{
        .pace = wire::Pace::kHung,
        .ranks = verdict.ranks,
        .text = "no progress for at least " + lasted + " s: " + verdict.summary + "; " + verdict.outlook};
}

// Finds out whether the job waits for its data loader. The rank that waits most sets the pace. Another rank may find
// its batch ready, and then waits for that rank instead.
Finding find_slow_loader(RankList ranks, Certainty certainty) {
    const double threshold = certainty == Certainty::kSure ? 0.28 : 0.2;  // A third must be found despite chance.
    const auto loading = [](const wire::RankStatus* rank) {
        return rank->profile->gpu_percent >= kBusyGpuPercent ? 0 : sample_share(*rank, rank->profile->loading);
    };
    if (ranks.empty()) {
        return std::nullopt;
    }
    const wire::RankStatus* const worst = std::ranges::max(ranks, {}, loading);
    const double most = loading(worst);
    // By chance, the greatest of many equal shares is measured about this much too high.
    const auto doublings = static_cast<double>(std::bit_width(ranks.size()) - 1);
    const double chance = std::sqrt(0.7 * doublings * most * (1 - most) / worst->profile->samples);
    if (most - chance < threshold) {
        return std::nullopt;
    }
    const bool are_all =
        std::erase_if(ranks, [&loading, most](const wire::RankStatus* rank) { return loading(rank) < most / 4; }) == 0;
    wire::Diagnosis found = naming(wire::Pace::kLoading, ranks);
    found.lost_percent = percent_of(most);
    found.text = "the job waits for its data loader for " + std::to_string(found.lost_percent) + " % of the time" +
                 (are_all ? "" : ", on " + named_ranks(found));
    return found;
}

// Returns the share of the time in which `usual` waits for the steps of `rank`. Its waits in long pauses are
// subtracted, except those that the evaluations and saves of `rank` already explain.
double time_lost_to(const wire::RankStatus* rank, const wire::RankStatus* usual) {
    const double in_pauses = sample_share(*usual, usual->profile->paused) - sample_share(*rank, rank->profile->paused);
    const double off_step =
        sample_share(*rank, rank->profile->off_step) - sample_share(*usual, usual->profile->off_step);
    const double lost = work_share(rank) - work_share(usual) - std::max(in_pauses - std::max(off_step, 0.0), 0.0);
    return std::min(lost, sample_share(*usual, usual->profile->waiting));
}

// Finds the ranks that work for a clearly larger share of the time than the median rank. Ranks in lockstep all take
// equally long for a step, so the rank that waits least sets the pace.
Finding find_slow_ranks(RankList ranks, Certainty certainty) {
    std::ranges::sort(ranks, {}, work_share);
    const wire::RankStatus* const median = ranks[(ranks.size() - 1) / 2];
    const double usual = work_share(median);
    const double halfway = (usual + work_share(ranks.back())) / 2;
    std::erase_if(ranks, [median, usual, halfway, certainty](const wire::RankStatus* rank) {
        const double work = work_share(rank);
        return work < std::max(usual * kSlowFactor, halfway) || time_lost_to(rank, median) < kMinLostShare ||
               rank->profile->gpu_percent >= kBusyGpuPercent ||
               (certainty == Certainty::kSure && !is_beyond_chance(work, usual, rank->profile->samples));
    });
    if (ranks.empty()) {
        return std::nullopt;
    }
    wire::Diagnosis found = naming(wire::Pace::kSlow, ranks);
    found.lost_percent = percent_of(time_lost_to(ranks.back(), median));
    found.text = "the other ranks wait for " + named_ranks(found) + ": they work " + percent_text(usual) +
                 " of the time, rank " + std::to_string(ranks.back()->rank) + " works " +
                 percent_text(work_share(ranks.back()));
    return found;
}

// Finds a rank that is late with work for its GPU. The other ranks may wait in calls such as loss.item(), which their
// Python stacks do not reveal. But their GPUs spin in a collective, while the late rank's GPU idles.
Finding find_late_rank(RankList ranks, Certainty certainty) {
    const auto busy = [](const wire::RankStatus* rank) {
        return rank->profile->gpu_percent.value_or(-1);
    };
    std::ranges::sort(ranks, {}, busy);
    const wire::RankStatus* const late = ranks.front();
    const int usual = busy(ranks[ranks.size() / 2]);
    const UsualPlaces::Excess excess = UsualPlaces(ranks).excess_of(*late);
    const double lost = std::min((usual - busy(late)) / 100.0, excess.share - excess.usual);
    const bool has_paused = std::ranges::any_of(ranks, [](const wire::RankStatus* rank) {
        return sample_share(*rank, rank->profile->paused) >= kMinLostShare;
    });
    if (busy(late) < 0 || usual < kBusyGpuPercent || lost < kMinLostShare || has_paused ||
        (certainty == Certainty::kSure && !is_beyond_chance(excess.share, excess.usual, late->profile->samples))) {
        return std::nullopt;
    }
    wire::Diagnosis found = naming(wire::Pace::kSlow, {late});
    found.lost_percent = percent_of(lost);
    found.text = "the other ranks wait for " + named_ranks(found) + ", whose GPU gets no work for " +
                 percent_text(lost) + " of the time";
    return found;
}

// Finds a rank that spends far more time at one place than the others do. This covers programs whose waits cannot be
// recognized from their frames. A fast rank that waits there would look the same, so the rank is not called slow.
Finding find_odd_rank(const RankList& ranks) {
    constexpr double kMinExcess = 0.25;
    const UsualPlaces places(ranks);
    std::multimap<double, const wire::RankStatus*, std::greater<>> by_excess;
    for (const wire::RankStatus* rank : ranks) {
        const UsualPlaces::Excess excess = places.excess_of(*rank);
        by_excess.emplace(excess.share - excess.usual, rank);
    }
    const auto [most, rank] = *by_excess.begin();
    const UsualPlaces::Excess excess = places.excess_of(*rank);
    if (most < kMinExcess || !is_beyond_chance(excess.share, excess.usual, rank->profile->samples)) {
        return std::nullopt;
    }
    if (std::ranges::any_of(ranks, has_time_off_step) || std::ranges::any_of(ranks, is_pipeline_stage)) {
        return wire::Diagnosis{.text = "the ranks differ because of an evaluation, a save, a pause or a pipeline"};
    }
    if (ranks.size() < 3 || most < 1.5 * std::next(by_excess.begin())->first) {
        // Ranks may have different roles, so no rank is blamed. But the load is not reported as even either.
        return wire::Diagnosis{.text = "the ranks spend their time in different calls; compare them with --stacks"};
    }
    wire::Diagnosis found = naming(wire::Pace::kUneven, {rank});
    found.text = named_ranks(found) + " spends " + percent_text(excess.share) +
                 " of its time in a call where the other ranks spend " + percent_text(excess.usual);
    return found;
}

// ---- sections ---------------------------------------------------------------------------------------------------

struct RankInSection {
    const wire::RankStatus* rank;
    const wire::SectionTime* time;
};

bool is_slow_in_section(const RankInSection& one, const wire::SectionTime& usual) {
    constexpr double kClockStep = 0.004;  // the resolution in seconds of the coarse clock that workers use
    constexpr double kMinLoss = 0.05;
    const wire::SectionTime& time = *one.time;
    const double excess = seconds(time.mean) - seconds(usual.mean);
    const auto count = static_cast<double>(time.count);
    const double error = std::hypot(seconds(time.deviation), seconds(usual.deviation)) /
                         std::sqrt(std::min<double>(count, wire::SectionTime::kAveraged));
    double longest = 0;
    for (const wire::SectionTime& other : one.rank->sections) {
        longest = std::max(longest, seconds(other.mean) * static_cast<double>(other.count));
    }
    // A rank that takes longer but leaves the section together with the others has entered early and waited for them.
    const bool waited = time.count == usual.count && time.ended_ago && usual.ended_ago &&
                        std::abs(seconds(*time.ended_ago) - seconds(*usual.ended_ago)) < excess / 2;
    return !waited && excess >= std::max({seconds(usual.mean) * (kSlowFactor - 1), kClockStep, kStandardErrors * error,
                                          kMinLoss * longest / count});
}

// Returns how often the section runs in a second. wire::read_steps_per_second() says what the rank's rate counts.
double runs_per_second(const RankInSection& one) {
    const std::vector<wire::SectionTime>& sections = one.rank->sections;
    const auto step = std::ranges::find(sections, "step", &wire::SectionTime::name);
    const std::int64_t steps =
        step != sections.end()
            ? step->count
            : one.rank->heartbeats.value_or(std::ranges::max(sections, {}, &wire::SectionTime::count).count);
    return one.rank->steps_per_second.value_or(0) * static_cast<double>(one.time->count) /
           std::max(static_cast<double>(steps), 1.0);
}

// Other ranks do not wait for a rank that they have left behind, or whose GPU has enough work.
bool holds_up(const RankInSection& one, const wire::SectionTime& usual) {
    const bool is_in_lockstep = one.time->count + 2 >= usual.count - usual.count / 10;
    return is_in_lockstep && !(one.rank->profile && one.rank->profile->gpu_percent >= kBusyGpuPercent);
}

// If `window` is above zero, a section that has not run within it is ignored.
Finding find_slow_section(const RankList& ranks, Duration window) {
    std::map<std::string_view, std::vector<RankInSection>> sections;
    for (const wire::RankStatus* rank : ranks) {
        for (const wire::SectionTime& time : rank->sections) {
            const bool is_past = window > Duration::zero() && time.ended_ago > window;
            if (time.count >= kMinSamples && !is_past && role_of_section(time.name) != SampleRole::kOffStep) {
                sections[time.name].push_back({rank, &time});
            }
        }
    }
    Finding worst;
    double worst_excess = 0;
    std::set<int> suspects;
    for (auto& [name, all] : sections) {
        std::ranges::sort(all, {}, [](const RankInSection& one) { return one.time->mean; });
        const wire::SectionTime& usual = *all[(all.size() - 1) / 2].time;
        RankList slow;
        Duration slowest = usual.mean;
        for (const RankInSection& one : all) {
            if (is_slow_in_section(one, usual)) {
                slow.push_back(one.rank);
                suspects.insert(one.rank->rank);
                slowest = one.time->mean;
            }
        }
        if (const double excess = seconds(slowest) - seconds(usual.mean); excess > worst_excess) {
            worst_excess = excess;
            worst = naming(wire::Pace::kSlow, slow);
            worst->section = name;
            worst->lost_percent = holds_up(all.back(), usual) ? percent_of(excess * runs_per_second(all.back())) : 0;
            worst->text = "section '" + worst->section + "' takes " + milliseconds_text(slowest) + " on " +
                          named_ranks(*worst) + " and " + milliseconds_text(usual.mean) + " on the other ranks";
        }
    }
    return 2 * suspects.size() > ranks.size() ? std::nullopt : worst;
}

// Returns the stack to show with the diagnosis: the most unusual place of the first rank that it names or, if it names
// none, the place that all ranks have in common.
wire::Stack place_to_show(const wire::Diagnosis& found, const RankList& ranks) {
    const wire::SampledPlace* place = nullptr;
    if (found.ranks.empty()) {
        place = common_place(ranks);
    } else if (const auto first = std::ranges::find(ranks, found.ranks.front(), &wire::RankStatus::rank);
               first != ranks.end()) {
        const std::vector<wire::SampledPlace>& places = (*first)->profile->places;
        const auto loader =
            std::ranges::find(places, SampleRole::kLoader, [](const auto& one) { return role_of(one.stack.frames); });
        place = found.pace == wire::Pace::kLoading && loader != places.end()
                    ? &*loader
                    : UsualPlaces(ranks).excess_of(**first).place;
    }
    return place == nullptr ? wire::Stack() : place->stack;
}

// Finds the data loader or the slow ranks to which the job loses time. The stages of a pipeline wait by design.
Finding find_loss(const wire::JobStatus& status, const RankList& sampled, Duration window, Certainty certainty) {
    const RankList living = living_ranks(status);
    Finding found = find_slow_loader(sampled, certainty);
    if (found || std::ranges::any_of(living, is_pipeline_stage)) {
        return found;
    }
    if (sampled.size() > 1) {
        found = find_slow_ranks(sampled, certainty);
        found = found ? found : find_late_rank(sampled, certainty);
    }
    Finding by_sections = find_slow_section(living, window);
    if (by_sections && found && found->ranks == by_sections->ranks) {
        by_sections->lost_percent = found->lost_percent;
        return by_sections;
    }
    return found ? found : by_sections;
}

}  // namespace

wire::Diagnosis diagnose_pace(const wire::JobStatus& status, Duration window, Certainty certainty) {
    const RankList sampled = sampled_ranks(status, window);
    wire::Diagnosis found = find_loss(status, sampled, window, certainty).value_or(wire::Diagnosis());
    found.stack = place_to_show(found, sampled);
    return found.lost_percent >= percent_of(kMinLostShare) ? found : wire::Diagnosis();
}

bool is_pace_hidden(const wire::JobStatus& status, Duration window) {
    const RankList sampled = sampled_ranks(status, window);
    const auto is_off_step = [](const wire::RankStatus* rank) {
        return 3 * std::max(rank->profile->off_step, rank->profile->paused) > rank->profile->samples;
    };
    return std::ssize(sampled) < status.world_size || std::ranges::any_of(sampled, is_off_step);
}

wire::Diagnosis diagnose(const wire::JobStatus& status, Duration window) {
    if (status.state != wire::JobState::kRunning) {
        return {};
    }
    const RankList with_stacks = sampled_ranks(status, window);
    const bool comparable = with_stacks.size() > 1;
    const Duration span = window > Duration::zero() ? window * 2 / 3 : kHungAfter;
    const HangVerdict verdict = judge_hang(status, span);
    Finding found = find_hang(verdict, span);
    found = found ? found : find_loss(status, with_stacks, {}, Certainty::kSure);
    found = found || !comparable ? found : find_odd_rank(with_stacks);
    found = found || verdict.state == JobWork::kWorking ? found : find_common_sleep(with_stacks);
    found = found ? found : find_gpu_waits(with_stacks);
    if (!found && comparable && !status.standstill) {
        found = {.pace = wire::Pace::kEven,
                 .text = "none of the " + std::to_string(with_stacks.size()) + " sampled ranks stands out"};
    }
    if (found) {
        found->stack = place_to_show(*found, with_stacks);
    }
    return found.value_or(wire::Diagnosis());
}

}  // namespace ddl::core
