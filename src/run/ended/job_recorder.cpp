#include "run/ended/job_recorder.hpp"

#include <sys/socket.h>

#include <array>
#include <climits>
#include <csignal>

#include "base/slurm_step.hpp"
#include "os/clock.hpp"
#include "os/host.hpp"
#include "os/unix_socket.hpp"
#include "os/wall_clock.hpp"
#include "plan/host_facts.hpp"
#include "run/ended/record_folder.hpp"

namespace ddl::run {
namespace {

JobRecord describe_launch(const plan::LaunchPlan& plan, const std::string& job_id,
                          const std::vector<std::string>& environment) {
    const auto variable = [&environment](const char* name) {
        return std::string(plan::lookup(environment, name).value);
    };
    std::array<char, PATH_MAX> directory{};
    JobRecord launch{{"job_id", job_id},
                     {"node", plan.node_name},
                     {"max_nodes", std::to_string(plan.rendezvous.max_nodes)},
                     {"program", plan.program.target},
                     {"directory", ::getcwd(directory.data(), directory.size()) != nullptr ? directory.data() : ""},
                     {"time", os::iso_time(os::wall_now())}};
    if (const std::string job = variable("SLURM_JOB_ID"); !job.empty()) {
        const std::string step = variable("SLURM_STEP_ID");
        const std::string task = variable("SLURM_ARRAY_TASK_ID");
        launch["slurm_step"] = job + "." + (is_slurm_step(step) ? step : "batch");
        launch["slurm_task"] = task.empty() ? "" : variable("SLURM_ARRAY_JOB_ID") + "_" + task;
    }
    return launch;
}

// The main loop of the helper ddl-record: it stores each packet, which is a complete record. The helper may outlive the
// agent, so an alarm kills it if a write hangs.
void serve_records(const os::Fd& socket, const std::string& folder) {
    constexpr unsigned kWriteSeconds = 10;
    sigset_t blocked;
    ::sigfillset(&blocked);
    ::sigdelset(&blocked, SIGALRM);
    ::signal(SIGALRM, SIG_DFL);
    ::pthread_sigmask(SIG_SETMASK, &blocked, nullptr);
    std::array<char, 32768> packet;
    std::string path;
    for (ssize_t size = 0; (size = ::recv(socket.get(), packet.data(), packet.size(), 0)) > 0;) {
        ::alarm(kWriteSeconds);
        path = store_job_record(folder, path, {packet.data(), static_cast<std::size_t>(size)});
        ::alarm(0);
        ::shutdown(socket.get(), SHUT_WR);  // The EOF tells the agent that the first write has returned.
    }
}

}  // namespace

void JobRecorder::begin(Children& children, const plan::LaunchPlan& plan, const std::string& job_id) {
    if (began_) {
        return;
    }
    began_ = os::now();
    const std::vector<std::string> environment = os::environment();
    const std::string folder = record_folder(environment);
    if (folder.empty() || plan.test.when == plan::NodeTest::kOnly) {
        return;
    }
    launch_ = describe_launch(plan, job_id, environment);
    if (auto helper = children.fork("ddl-record", [&folder](const os::Fd& socket) { serve_records(socket, folder); })) {
        helper_ = std::move(*helper);
        write("", false);
    }
}

void JobRecorder::note_stall(const std::optional<core::Stall>& stall) {
    if (stall != stall_ && !launch_.contains("why")) {
        stall_ = stall;
        write("", false);
    }
}

void JobRecorder::note_findings(const std::vector<wire::Finding>& findings) {
    if (findings.empty() || launch_.contains("why")) {
        return;
    }
    const JobRecord before = launch_;
    for (const wire::Finding& finding : findings) {
        const std::string line = finding.message().line() + (finding.holds ? "" : " (this no longer held at the end)");
        launch_["finding_" + std::string(name_of(finding.kind))] = line;
    }
    if (launch_ != before) {
        write("", false);
    }
}

void JobRecorder::note_reason(const wire::JobOver& over) {
    launch_["why"] = unquoted_reason(over);
    if (!over.deaths.empty()) {
        launch_.merge(failure_record(over.deaths.front()));
    }
}

void JobRecorder::write(const std::string& result, bool is_final) const {
    if (helper_.socket) {
        JobRecord record = stall_ ? stall_record(*stall_) : JobRecord();
        record.insert(launch_.begin(), launch_.end());
        static_cast<void>(os::send_whole(helper_.socket.get(), job_record_text(record, result)));
        if (is_final) {
            // The EOF lets the helper exit while the agent is still cleaning up.
            ::shutdown(helper_.socket.get(), SHUT_WR);
        }
    }
}

// The agent briefly waits for the helper, because Slurm and container runtimes kill processes that outlive the agent.
void JobRecorder::finish() {
    constexpr Duration kTimeout = std::chrono::milliseconds(100);
    if (began_ && helper_.process) {
        char byte = 0;
        const bool has_written = ::recv(helper_.socket.get(), &byte, 1, MSG_DONTWAIT) == 0;
        helper_.process->wait_or_abandon(has_written ? kTimeout : *began_ + kTimeout - os::now());
    }
}

}  // namespace ddl::run
