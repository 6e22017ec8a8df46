#include "commands/training_test/judgement.hpp"

#include <algorithm>
#include <map>

#include "base/concat.hpp"
#include "base/plural.hpp"
#include "base/text.hpp"
#include "commands/timeline/event_line.hpp"
#include "commands/training_test/training_abi.hpp"
#include "plan/config/config_tree.hpp"

namespace ddl::commands::training_test {
namespace {

using Verdict = Check::Verdict;

Verdict passed_if(bool holds) {
    return holds ? Verdict::kPassed : Verdict::kFailed;
}

const plan::ConfigNode& member_of(const plan::ConfigNode& object, std::string_view key) {
    static const plan::ConfigNode missing;
    const auto found = std::ranges::find(object.items, key, &plan::ConfigNode::key);
    return found == object.items.end() ? missing : *found;
}

Check describe_model(const JobEvidence& evidence) {
    constexpr std::string_view kWord = "model ";
    for (const std::string_view line : split(evidence.output, '\n')) {
        if (line.starts_with(kWord)) {
            const char* const place = evidence.reports("has gpu") ? "on a GPU: " : "in host memory: ";
            return {"model", Verdict::kMeasured, concat({place, line.substr(kWord.size())})};
        }
    }
    return {"model", Verdict::kFailed, "no worker has made it"};
}

Check check_job(const JobEvidence& evidence) {
    constexpr std::size_t kQuotedLines = 30;
    if (evidence.failure.empty() && evidence.first_round.has_killed()) {
        return {"restart", Verdict::kPassed, "rank 0 got SIGKILL, and the job ended well"};
    }
    std::string text = evidence.failure.empty() ? "a worker has failed before the kill" : evidence.failure;
    const std::vector<std::string_view> lines = split(trim(evidence.log), '\n');
    for (std::size_t index = lines.size() - std::min(lines.size(), kQuotedLines); index < lines.size(); ++index) {
        text += concat({"\n", lines[index]});
    }
    return {"restart", Verdict::kFailed, text};
}

// Checks that enough snapshots were taken before the kill. Any warning fails the check, because the test job warns only
// about a failed snapshot, memory that could not be pinned, or a fallback to a slower way of copying.
Check check_snapshots(const FirstRound& round, const plan::ConfigNode& result) {
    std::string warnings;
    for (const plan::ConfigNode& entry : member_of(result, "history").items) {
        const auto kind = wire::kind_named<wire::EventKind>(member_of(entry, "event").written);
        if (kind == wire::EventKind::kWarning || kind == wire::EventKind::kWriteFailed) {
            warnings += "\n" + member_of(entry, "text").written;
        }
    }
    const std::size_t count = round.stalls().size();
    return {"snapshots", passed_if(count >= kWantedSnapshots && warnings.empty()),
            concat({std::to_string(count), " before the kill", warnings.empty() ? "" : ", with warnings:", warnings})};
}

Check measure_stalls(const FirstRound& round) {
    std::vector<std::string> times;
    for (const Duration stall : round.stalls()) {
        times.push_back(std::to_string(std::chrono::ceil<std::chrono::milliseconds>(stall).count()) + " ms");
    }
    return {"stall", Verdict::kMeasured, times.empty() ? "unknown" : join(times, ", ")};
}

// Reports whether the worker library found the resumed training exact, which it checks by comparing repeated steps. If
// a snapshot completes just before the kill, no step is repeated, and this check is left out. check_bytes() still
// compares the loaded state in that case.
Check check_resume(const plan::ConfigNode& result) {
    const std::vector<plan::ConfigNode>& resumes = member_of(result, "resumes").items;
    if (resumes.empty()) {
        return {"resume", Verdict::kFailed, "no snapshot was loaded"};
    }
    const std::string& verdict = member_of(resumes.front(), "check").written;
    return {"resume", verdict == "unchecked" ? Verdict::kLeftOut : passed_if(verdict == "exact"),
            member_of(resumes.front(), "text").written};
}

Check check_bytes(const JobEvidence& evidence, int workers) {
    using RankAndStep = std::pair<std::string_view, std::string_view>;
    std::map<RankAndStep, std::string_view> before_kill;
    std::map<std::string_view, int> equal_by_rank;
    for (const std::string_view line : split(evidence.output, '\n')) {
        const std::vector<std::string_view> words = split(line, ' ');
        if (words.size() != 5 || words[0] != "state") {
            continue;
        }
        const RankAndStep place{words[2], words[3]};
        if (words[1] == "0") {
            before_kill[place] = words[4];
        } else if (place.second == "0") {
            return {"bytes", Verdict::kFailed, "the training has begun again at step 0"};
        } else if (const auto earlier = before_kill.find(place); earlier != before_kill.end()) {
            if (earlier->second != words[4]) {
                return {"bytes", Verdict::kFailed,
                        concat({"rank ", place.first, " has others at step ", place.second, " than before the kill"})};
            }
            ++equal_by_rank[place.first];
        }
    }
    if (std::ssize(equal_by_rank) != workers) {
        return {"bytes", Verdict::kFailed, "not every rank has come back to a step from before the kill"};
    }
    return {"bytes", Verdict::kPassed, "all are as before the kill, on " + counted_text(workers, "rank")};
}

Check check_fork(const JobEvidence& evidence, int workers) {
    int forked = 0;
    for (const std::string_view line : split(evidence.events, '\n')) {
        const EventLine event = read_event_line(line).value_or(EventLine());
        if (event.event == wire::EventKind::kRound) {
            forked = 0;
        } else if (event.event == wire::EventKind::kWorkerExec && event.preloaded == 1) {
            ++forked;
        }
    }
    return {"fork", passed_if(forked == workers),
            concat({"the last round had ", std::to_string(forked), " of ", counted_text(workers, "worker"),
                    " from the preloader"})};
}

}  // namespace

std::optional<int> FirstRound::on_status(const wire::JobStatus& status, Instant now) {
    if (has_killed_ || status.rounds.size() != 1 || status.nodes.empty() || status.nodes.front().ranks.empty()) {
        return std::nullopt;
    }
    const std::vector<wire::RankStatus>& ranks = status.nodes.front().ranks;
    const std::optional<std::int64_t> step = std::ranges::min(ranks, {}, &wire::RankStatus::step).step;
    if (!step || !std::ranges::all_of(ranks, &wire::RankStatus::is_alive)) {
        return std::nullopt;
    }
    first_step_at_ = first_step_at_.value_or(now);
    if (status.snapshot && std::exchange(snapshot_step_, status.snapshot->step) != status.snapshot->step) {
        stalled_.resize(ranks.size());
        Duration& longest = stalls_.emplace_back();
        for (std::size_t rank = 0; rank < ranks.size(); ++rank) {
            const Duration total = ranks[rank].snapshot_stall.value_or(Duration());
            longest = std::max(longest, total - std::exchange(stalled_[rank], total));
        }
    }
    const bool has_enough = stalls_.size() >= kWantedSnapshots && *step >= snapshot_step_ + kRepeatedSteps;
    has_killed_ = ranks.front().pid > 0 && (has_enough || now - *first_step_at_ >= kLongestTraining);
    return has_killed_ ? std::optional(ranks.front().pid) : std::nullopt;
}

bool JobEvidence::reports(std::string_view line) const {
    return std::ranges::count(split(output, '\n'), line) > 0;
}

std::vector<Check> judge_job(const JobEvidence& evidence, int workers, bool must_fork) {
    const plan::ConfigNode result = plan::read_json(evidence.result, "").value_or(plan::ConfigNode());
    std::vector<Check> checks = {describe_model(evidence),
                                 check_snapshots(evidence.first_round, result),
                                 measure_stalls(evidence.first_round),
                                 check_job(evidence),
                                 check_resume(result),
                                 check_bytes(evidence, workers)};
    if (must_fork) {
        checks.push_back(check_fork(evidence, workers));
    }
    return checks;
}

std::string check_text(const Check& check) {
    // The text starts in the same column as in the output of `ddlaunch env`.
    constexpr std::size_t kColumn = 15;
    std::string margin = "  " + check.name;
    margin.resize(kColumn, ' ');
    margin += check.verdict == Verdict::kPassed    ? "passed: "
              : check.verdict == Verdict::kFailed  ? "FAILED: "
              : check.verdict == Verdict::kLeftOut ? "left out: "
                                                   : "";
    std::string text;
    for (const std::string_view line : split(check.text, '\n')) {
        text += concat({std::exchange(margin, std::string(kColumn + 2, ' ')), printable(line), "\n"});
    }
    return text;
}

}  // namespace ddl::commands::training_test
