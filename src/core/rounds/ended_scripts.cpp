#include "core/rounds/ended_scripts.hpp"

#include <algorithm>
#include <utility>

#include "core/notice.hpp"
#include "core/rounds/restart_policy.hpp"

namespace ddl::core {

bool EndedScripts::on_death(Job& job, const wire::Death& death) {
    if (death.after_script && !std::exchange(has_death_, true)) {
        job.notify_all(as_notice({.what = describe(death), .outcome = "any other ranks may finish"}, true));
    }
    return death.after_script;
}

void EndedScripts::on_report(PeerId id, int rank_in_shutdown) {
    ranks_in_shutdown_.erase(id);
    if (rank_in_shutdown >= 0) {
        ranks_in_shutdown_.emplace(id, rank_in_shutdown);
    }
}

bool EndedScripts::is_dead_rank_awaited(const JobExamined& examined) const {
    return has_death_ && examined.was_inspected && examined.verdict.state == JobWork::kDeadlocked &&
           examined.verdict.idle_for >= kHungAfter;
}

bool EndedScripts::have_all_ended(const Job& job) const {
    const auto is_in_shutdown = [this](const auto& entry) {
        return !entry.second.is_working() || ranks_in_shutdown_.contains(entry.first);
    };
    return !ranks_in_shutdown_.empty() && std::all_of(job.roster.begin(), job.roster.end(), is_in_shutdown);
}

wire::Death EndedScripts::hang_in_shutdown(const Job& job, wire::Death hang) const {
    hang.after_script = true;
    for (const auto& [id, rank] : ranks_in_shutdown_) {
        if (job.roster.contains(id) && job.roster.at(id).is_working() && (hang.rank < 0 || rank < hang.rank)) {
            hang.rank = rank;
            hang.node = job.name_of(job.roster.at(id));
        }
    }
    return hang;
}

wire::JobOver verdict_after_scripts(std::vector<wire::Death> deaths) {
    const bool has_hung = std::ranges::count(deaths, wire::DeathKind::kHung, &wire::Death::kind) > 0;
    wire::JobOver over = launcher_verdict(kExitDontRetry, "");
    set_reason(over, {.what = "every rank's script has ended, so nothing restarts, but rank " +
                              std::to_string(deaths.front().rank) + " failed to shut down",
                      .remedy = has_hung ? "look for a thread or an exit handler that never ends"
                                         : "check that the results are complete"});
    over.deaths = std::move(deaths);
    return over;
}

}  // namespace ddl::core
