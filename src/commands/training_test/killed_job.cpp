#include "commands/training_test/killed_job.hpp"

#include <sys/timerfd.h>
#include <unistd.h>

#include <algorithm>
#include <array>
#include <csignal>
#include <cstring>
#include <filesystem>

#include "base/concat.hpp"
#include "base/small_file.hpp"
#include "commands/job_client.hpp"
#include "os/clock.hpp"

namespace ddl::commands::training_test {
namespace {

// The test job's time limit. The first import of PyTorch from a file server may take most of this time.
constexpr std::chrono::minutes kJobLimit(3);
constexpr timespec kStatusInterval{0, 100'000'000};

// While an object of this class exists, the signals that would end this process stay pending.
class DelayedEnd {
public:
    DelayedEnd() {
        sigset_t blocked;
        ::sigemptyset(&blocked);
        for (const int signal : kSignals) {
            struct sigaction action {};
            // Do not block an ignored signal, such as SIGHUP under nohup. It would stay pending and end the test.
            if (::sigaction(signal, nullptr, &action) == 0 && action.sa_handler != SIG_IGN) {
                ::sigaddset(&blocked, signal);
            }
        }
        ::pthread_sigmask(SIG_BLOCK, &blocked, &before_);
    }
    DelayedEnd(const DelayedEnd&) = delete;
    DelayedEnd& operator=(const DelayedEnd&) = delete;
    ~DelayedEnd() {
        ::pthread_sigmask(SIG_SETMASK, &before_, nullptr);
    }

    [[nodiscard]] static bool is_due() {
        sigset_t pending;
        ::sigpending(&pending);
        return std::ranges::any_of(kSignals, [&pending](int signal) { return ::sigismember(&pending, signal) == 1; });
    }

private:
    static constexpr std::array kSignals = {SIGINT, SIGTERM, SIGHUP};
    sigset_t before_{};
};

void kill_worker_if_due(const std::string& job_id, FirstRound& round) {
    const control::Request request{control::GetStatus{}, "ddlaunch test", job_id};
    for (const FoundAgent& agent : local_agents(false)) {
        if (agent.job_id != job_id) {
            continue;
        }
        const JobAnswer answer = ask_job(agent.address, request);
        if (const auto pid = answer ? round.on_status(std::get<wire::JobStatus>(*answer), os::now()) : std::nullopt) {
            ::kill(*pid, SIGKILL);
        }
    }
}

// Calls `poll` ten times a second, until the command has ended.
Result<run::CommandResult> run_polled(run::CommandRequest request, const std::function<void()>& poll) {
    const os::Fd timer(::timerfd_create(CLOCK_MONOTONIC, TFD_CLOEXEC));
    const itimerspec period{kStatusInterval, kStatusInterval};
    if (::timerfd_settime(timer.get(), 0, &period, nullptr) != 0) {
        return fail(concat({"timerfd: ", std::strerror(errno)}));
    }
    net::Loop loop;
    run::Children children(loop);
    run::CommandResult result;
    const auto command = run::Command::start(children, std::move(request),
                                             [&result](run::CommandResult got) { result = std::move(got); });
    if (!command) {
        return unexpected(command.error());
    }
    (*command)->wait(timer.get(), [&timer, &poll] {
        if (std::uint64_t ticks = 0; ::read(timer.get(), &ticks, sizeof ticks) > 0) {
            poll();
        }
        return DelayedEnd::is_due();
    });
    return result;
}

JobEvidence run_in(const std::string& folder, run::CommandRequest launch, const std::vector<std::string>& program) {
    const std::string job_id = "test-" + os::random_hex(4);
    const std::string events = folder + "/events.jsonl";
    const std::string result = folder + "/result.json";
    launch.arguments.insert(launch.arguments.end(), {"--standalone", "--rdzv-id=" + job_id, "--max-restarts=1",
                                                     "--events=" + events, "--result-file=" + result});
    launch.arguments.insert(launch.arguments.end(), program.begin(), program.end());
    launch.limit = kJobLimit;
    launch.separates_stderr = true;
    JobEvidence evidence;
    const Result<run::CommandResult> ended = run_polled(std::move(launch), [&job_id, &evidence] {
        if (!evidence.first_round.has_killed()) {
            kill_worker_if_due(job_id, evidence.first_round);
        }
    });
    if (!ended) {
        return {.failure = ended.error().message};
    }
    if (!ended->succeeded()) {
        evidence.failure = ended->status ? "the job has failed" : "the job has not ended in three minutes";
    }
    evidence.output = ended->out;
    evidence.log = ended->err;
    evidence.events = read_small_bytes(events).value_or("");
    evidence.result = read_small_bytes(result).value_or("");
    return evidence;
}

}  // namespace

JobEvidence run_killed_job(run::CommandRequest launch, const ProgramMaker& make_program, const plan::HostFacts& host) {
    const DelayedEnd delayed_end;
    const std::string_view named = plan::lookup(host.environment, "TMPDIR").value;
    const std::string_view base = named.starts_with('/') ? named : "/tmp";
    std::string folder = concat({base, "/ddlaunch-test.XXXXXX"});
    if (::mkdtemp(folder.data()) == nullptr) {
        return {.failure = concat({"cannot make a folder in ", base, ": ", std::strerror(errno), "; set TMPDIR"})};
    }
    const Result<std::vector<std::string>> program = make_program(folder);
    JobEvidence evidence =
        program ? run_in(folder, std::move(launch), *program) : JobEvidence{.failure = program.error().message};
    std::error_code ignored;
    std::filesystem::remove_all(folder, ignored);
    return evidence;
}

}  // namespace ddl::commands::training_test
