#include "run/children/hooks.hpp"

#include <unistd.h>

#include <string_view>
#include <utility>

#include "base/text.hpp"

namespace ddl::run {
namespace {

std::string failure_of_hook(const CommandResult& result, Duration limit) {
    constexpr std::size_t kTailBytes = 500;
    if (result.succeeded()) {
        return "";
    }
    std::string failure = "did not finish within " + decimal(seconds(limit)) + " s (--hook-timeout)";
    if (const auto& status = result.status) {
        failure = status->signalled ? "was killed by " + signal_name(status->number)
                                    : "exited with code " + std::to_string(status->number);
    } else if (result.is_interrupted) {
        failure = "was interrupted";
    }
    const std::string_view all = trim(result.out);
    const std::string_view tail = all.substr(all.size() - std::min(all.size(), kTailBytes));
    return tail.empty() ? failure : failure + ": " + printable(tail.substr(tail.rfind('\n') + 1));
}

}  // namespace

Hooks::Hooks(Children& children, const plan::LaunchPlan& plan, Guard& guard, std::function<std::string()> job_id,
             std::function<void(const std::string&)> warn)
    : children_(children), plan_(plan), guard_(guard), job_id_(std::move(job_id)), warn_(std::move(warn)) {
}

void Hooks::check_node(const Done& done) {
    if (plan_.supervision.node_check.empty()) {
        done("");
        return;
    }
    check_.reset();
    check_ = start(plan_.supervision.node_check, {}, done);
}

void Hooks::on_node_excluded(const std::string& why) {
    if (!plan_.supervision.on_node_excluded.empty() && !(exclusion_ && exclusion_->pid() > 0)) {
        exclusion_ = start(plan_.supervision.on_node_excluded, {"DDLAUNCH_HOOK_REASON=" + why},
                           warning_of("--on-node-excluded"));
    }
}

void Hooks::note_end(int exit_code, const std::string& why, bool coordinates) {
    check_.reset();
    end_variables_ = {"DDLAUNCH_HOOK_EXIT_CODE=" + std::to_string(exit_code), "DDLAUNCH_HOOK_REASON=" + why,
                      std::string("DDLAUNCH_HOOK_COORDINATOR=") + (coordinates ? "1" : "0")};
}

void Hooks::finish(int signals, const std::function<bool()>& hurry) {
    if (exclusion_) {
        exclusion_->wait(signals, hurry);
    }
    if (!plan_.supervision.on_job_end.empty()) {
        if (const auto command = start(plan_.supervision.on_job_end, end_variables_, warning_of("--on-job-end"))) {
            command->wait(signals, hurry);
        }
    }
}

bool Hooks::has_work_left() const {
    return !plan_.supervision.on_job_end.empty() || (exclusion_ && exclusion_->pid() > 0);
}

std::unique_ptr<Command> Hooks::start(const std::string& command, std::vector<std::string> variables,
                                      const Done& done) {
    variables.push_back("DDLAUNCH_HOOK_NODE=" + plan_.node_name);
    variables.push_back("DDLAUNCH_HOOK_JOB_ID=" + job_id_());
    for (char** inherited = environ; *inherited != nullptr; ++inherited) {
        if (!std::string_view(*inherited).starts_with("DDLAUNCH_HOOK_")) {
            variables.emplace_back(*inherited);
        }
    }
    const Duration limit = plan_.supervision.hook_timeout;
    // The hook runs in an inner shell so that it is not the session leader. In a session leader, setpgid() fails, and
    // setsid(1) forks and loses the exit code.
    const std::vector<std::string> shells = {"/bin/sh", "-c", R"(/bin/sh -c "$1"; exit $?)", "sh", command};
    auto started = Command::start(children_, {shells, limit, std::move(variables)},
                                  [done, limit](const CommandResult& result) { done(failure_of_hook(result, limit)); });
    if (!started) {
        done("could not be started: " + started.error().message);
        return nullptr;
    }
    guard_.note_session((*started)->pid());
    return std::move(*started);
}

Hooks::Done Hooks::warning_of(const char* flag) const {
    return [this, flag](const std::string& failure) {
        if (!failure.empty()) {
            warn_(flag + (" " + failure));
        }
    };
}

}  // namespace ddl::run
