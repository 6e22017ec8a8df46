#include "run/hooks.hpp"

#include <unistd.h>

#include <string_view>
#include <utility>

namespace ddl::run {

Hooks::Hooks(net::Loop& loop, const plan::LaunchPlan& plan, os::Guard& guard, std::function<std::string()> job_id,
             std::function<void(const std::string&)> warn)
    : loop_(loop), plan_(plan), guard_(guard), job_id_(std::move(job_id)), warn_(std::move(warn)) {
}

void Hooks::check_node(const HookCommand::Done& done) {
    if (plan_.supervision.node_check.empty()) {
        done("");
        return;
    }
    check_.reset();
    check_ = start(plan_.supervision.node_check, {}, done);
}

void Hooks::on_node_excluded(const std::string& why) {
    if (!plan_.supervision.on_node_excluded.empty() && !(exclusion_ && exclusion_->pid())) {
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
        start(plan_.supervision.on_job_end, end_variables_, warning_of("--on-job-end"))->wait(signals, hurry);
    }
}

std::vector<pid_t> Hooks::pids() const {
    std::vector<pid_t> running;
    for (const HookCommand* command : {check_.get(), exclusion_.get()}) {
        if (command != nullptr && command->pid()) {
            running.push_back(*command->pid());
        }
    }
    return running;
}

std::unique_ptr<HookCommand> Hooks::start(const std::string& command, std::vector<std::string> variables,
                                          HookCommand::Done done) {
    variables.push_back("DDLAUNCH_HOOK_NODE=" + plan_.node_name);
    variables.push_back("DDLAUNCH_HOOK_JOB_ID=" + job_id_());
    for (char** inherited = environ; *inherited != nullptr; ++inherited) {
        if (!std::string_view(*inherited).starts_with("DDLAUNCH_HOOK_")) {
            variables.emplace_back(*inherited);
        }
    }
    auto started = std::make_unique<HookCommand>(loop_, command, std::move(variables), plan_.supervision.hook_timeout,
                                                 std::move(done));
    if (const std::optional<pid_t> pid = started->pid()) {
        guard_.note_session(*pid);
    }
    return started;
}

HookCommand::Done Hooks::warning_of(const char* flag) const {
    return [this, flag](const std::string& failure) {
        if (!failure.empty()) {
            warn_(flag + (" " + failure));
        }
    };
}

}  // namespace ddl::run
