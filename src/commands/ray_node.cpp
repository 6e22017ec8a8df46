// perform() of commands/subcommands.hpp: the one worker that `ddlaunch ray` has on a node.
//
//            first node                                     the others
//   starts   ray start --head; when that is up, says        wait for its address, then ray start --address; when
//            its address in the job's store                 that is up, say so in the store
//   runs     the command, once all others are up            wait for the end of the command
//   ends     its Ray, with the command's exit code          theirs, with 0
//
// Whatever this process leaves behind, Ray included, is ended by its agent, and by the agent's guard if that is killed.
#include <ddlaunch/store.hpp>

#include <poll.h>
#include <sys/wait.h>
#include <unistd.h>

#include <array>
#include <csignal>
#include <cstdio>
#include <cstdlib>
#include <filesystem>

#include "base/text.hpp"
#include "commands/ray_start.hpp"
#include "commands/subcommands.hpp"
#include "commands/test_place.hpp"
#include "net/store_client.hpp"
#include "os/fd_pair.hpp"
#include "os/host.hpp"
#include "os/own_program.hpp"
#include "os/ports.hpp"
#include "os/route.hpp"
#include "os/signals.hpp"
#include "os/system_facts.hpp"
#include "plan/make_plan.hpp"
#include "run/access/worker_keys.hpp"
#include "run/children/children.hpp"
#include "worker/tls_keys.hpp"

namespace ddl::commands {
namespace {

using namespace std::chrono_literals;

constexpr char kAddress[] = "/ray/address";
constexpr char kOver[] = "/ray/over";
constexpr std::string_view kIsUp = "Ray runtime started.";  // what `ray start --block` says then
constexpr int kTokenBytes = 32;                             // as Ray draws its own
constexpr std::size_t kOutputKept = 8192;
constexpr Duration kFarewell = 10s;  // for Ray's processes, which clear up behind them

std::string up_key(int node) {
    return "/ray/up/" + std::to_string(node);
}

int code_of(const os::ExitStatus& status) {
    return status.signalled ? 128 + status.number : status.number;
}

// As a launch of its own would find it: a file by its looks, anything else in PATH.
Result<plan::Program> find_command(const std::vector<std::string>& command, plan::HostFacts host, bool module) {
    std::erase_if(host.environment, [](const std::string& one) {
        return one.starts_with("SLURM_") || one.starts_with("PET_") || one.starts_with("DDL_");
    });
    plan::Requested requested;
    requested.program = command;
    requested.set(plan::Flag::kStandalone, {"1", "ddlaunch ray", true});
    if (module) {
        requested.set(plan::Flag::kModule, {"1", "ddlaunch ray", true});
    } else if (!host.probe(command.front()).exists) {
        requested.set(plan::Flag::kNoPython, {"1", "ddlaunch ray", true});
    }
    const Result<plan::LaunchPlan> plan = plan::make_plan(requested, host);
    return plan ? Result<plan::Program>(plan->program) : unexpected(plan.error());
}

// The Python that a script would get; empty: none.
std::string find_python(const plan::HostFacts& host) {
    const Result<plan::Program> python = find_command({"ray"}, host, true);
    return python ? python->argv.front() : "";
}

// Beside that, else in PATH.
std::string find_ray(const plan::HostFacts& host, const std::string& python) {
    const std::string beside = python.substr(0, python.rfind('/') + 1) + "ray";
    return python.find('/') != std::string::npos && host.probe(beside).executable ? beside : "ray";
}

// Every node of a cluster needs the same; the user's own, if there is one, is Ray's matter.
bool has_token(const plan::HostFacts& host) {
    const std::string home(plan::lookup(host.environment, "HOME").value);
    return plan::lookup(host.environment, "RAY_AUTH_TOKEN").found ||
           plan::lookup(host.environment, "RAY_AUTH_TOKEN_PATH").found || host.probe(home + "/.ray/auth_token").exists;
}

// Ray puts sockets deep below it, whose paths may have 107 characters.
std::string temporary_base(const plan::HostFacts& host) {
    constexpr std::size_t kLongest = 20;
    const std::string_view given = plan::lookup(host.environment, "TMPDIR").value;
    return given.starts_with('/') && given.size() <= kLongest ? std::string(given) : "/tmp";
}

int count_gpus(const plan::HostFacts& host) {
    plan::Requested requested;
    requested.program = {"/proc/self/exe"};
    requested.set(plan::Flag::kStandalone, {"1", "ddlaunch ray", true});
    requested.set(plan::Flag::kNprocPerNode, {"gpu", "ddlaunch ray", true});
    const Result<plan::LaunchPlan> plan = plan::make_plan(requested, host);
    return plan ? plan->workers : 0;
}

class Node {
public:
    Node(const plan::RayNode& wish, plan::HostFacts host, TestPlace place, os::SignalSource signals,
         std::string store_key)
        : wish_(wish),
          host_(std::move(host)),
          place_(std::move(place)),
          signals_(std::move(signals)),
          store_(loop_, place_.address, place_.port, std::move(store_key), worker::is_store_tls_required()) {
    }

    int run() {
        const auto signals = loop_.watch_readable(signals_.fd(), [this] { on_signal(); });
        check(begin());
        loop_.run();
        end_ray();
        return *code_;
    }

private:
    [[nodiscard]] bool is_head() const {
        return place_.rank == 0;
    }

    void finish(int code) {
        code_ = code_.value_or(code);
        loop_.stop();
    }

    void check(const Result<void>& done) {
        if (!done) {
            std::fprintf(stderr, "ddlaunch ray: %s\n", done.error().message.c_str());
            finish(1);
        }
    }

    Result<void> begin() {
        if (!is_head()) {
            await(kAddress, [this](const std::string& head) { join_head(head); });
            return {};
        }
        Result<plan::Program> command = find_command(wish_.command, host_, false);
        if (!command) {
            code_ = plan::kUsageError;
            return fail(command.error().message);
        }
        command_ = std::move(command->argv);
        Result<os::PortReservation> port = os::PortReservation::take();
        if (!port) {
            return unexpected(port.error());
        }
        port_.emplace(std::move(*port));
        token_ = has_token(host_) ? "" : os::random_hex(kTokenBytes);
        return start_ray("");
    }

    using OnValue = std::function<void(const std::string&)>;

    void ask_store(const std::vector<wire::Request>& requests, const OnValue& then) {
        store_.call(requests, [this, then](const Result<std::string>& value) {
            value ? then(*value) : check(fail("the job's store: " + value.error().message));
        });
    }

    void await(const char* key, const OnValue& then, std::vector<wire::Request> before = {}) {
        before.emplace_back(wire::op::Wait{{key}});
        ask_store(before, [this, key, then](const std::string& /*none*/) { ask_store({wire::op::Get{key}}, then); });
    }

    // `head`: its address, a blank, and the token.
    void join_head(const std::string& head) {
        if (place_.local_rank > 0) {
            await_end({});
            return;
        }
        token_ = head.substr(head.find(' ') + 1);
        check(start_ray(head.substr(0, head.find(' '))));
    }

    void await_end(std::vector<wire::Request> before) {
        up_ = true;
        const auto on_end = [this](const std::string& code) {
            over_ = code;
            if (over_ == "0" || signalled_ != 0) {
                finish(0);
            }  // else the agents know of the failure, and will stop this node
        };
        await(kOver, on_end, std::move(before));
    }

    [[nodiscard]] std::vector<std::string> environment() const {
        std::vector<std::string> variables = without_place(host_.environment);
        if (!token_.empty()) {
            variables.push_back("RAY_AUTH_TOKEN=" + token_);
        }
        return variables;
    }

    Result<void> start_ray(const std::string& head) {
        RayPlace ray{.head = head, .port = port_ ? port_->port() : std::uint16_t{0}};
        ray.address = os::address_towards(place_.address);
        ray.cpus = host_.cpus;
        ray.gpus = has_option(wish_.options, "--num-gpus") ? 0 : count_gpus(host_);
        if (!plan::lookup(host_.environment, "RAY_TMPDIR").found && !has_option(wish_.options, "--temp-dir")) {
            std::string name = temporary_base(host_) + "/ddlaunch-ray-XXXXXX";
            if (::mkdtemp(name.data()) != nullptr) {
                ray.temporary = temporary_ = name;
            }
        }
        const std::string python = find_python(host_);
        ray.has_client = !os::python_packages(os::package_folders(python), {"grpcio"}).empty();
        address_ = host_and_port(ray.address, ray.port);
        Result<os::Pipe> pipe = os::make_pipe();
        if (!pipe) {
            return unexpected(pipe.error());
        }
        output_ = std::move(pipe->reader);
        output_watch_ = loop_.watch_readable(output_.get(), [this] { on_output(); });
        os::SpawnRequest request;
        request.arguments = ray_start(find_ray(host_, python), ray, wish_.options);
        request.environment = environment();
        request.environment.emplace_back("PYTHONUNBUFFERED=1");
        request.standard_out = request.standard_err = pipe->writer.get();
        request.group_only = true;  // Ray's processes wipe their environment: only by the session are they found
        auto child = children_.spawn(request, [this](os::ExitStatus /*status*/) { on_ray_end(); });
        if (!child) {
            return fail(child.error().text() + "; is Ray installed here? try pip install ray");
        }
        ray_ = std::move(*child);
        return {};
    }

    void on_output() {
        std::array<char, 4096> bytes{};
        const ssize_t got = ::read(output_.get(), bytes.data(), bytes.size());
        if (got == 0) {
            output_watch_.reset();
            output_.reset();
        }
        if (got <= 0) {
            return;
        }
        said_.append(bytes.data(), static_cast<std::size_t>(got));
        if (!up_ && said_.find(kIsUp) != std::string::npos) {
            up_ = true;
            on_up();
        }
        if (said_.size() > 2 * kOutputKept) {
            said_.erase(0, said_.size() - kOutputKept);
        }
    }

    void on_up() {
        if (!is_head()) {
            await_end({wire::op::Set{up_key(place_.node), "1"}});
        } else if (place_.world_size == 1) {
            check(start_script());
        } else {
            wire::op::Wait all{{kAddress}};
            for (int node = 1; node < place_.nodes; ++node) {
                all.keys.push_back(up_key(node));
            }
            ask_store({wire::op::Set{kAddress, address_ + " " + token_}, all},
                      [this](const std::string& /*none*/) { check(start_script()); });
        }
    }

    Result<void> start_script() {
        os::SpawnRequest request;
        request.arguments = command_;
        request.environment = environment();
        request.environment.push_back("RAY_ADDRESS=" + address_);
        request.standard_in = STDIN_FILENO;
        request.group_only = true;
        auto child = children_.spawn(request, [this](os::ExitStatus status) { on_script_end(code_of(status)); });
        if (!child) {
            return fail(child.error().text());
        }
        script_ = std::move(*child);
        return {};
    }

    void on_script_end(int code) {
        script_.reset();
        code_ = code;
        if (place_.world_size == 1) {
            finish(code);
        } else {  // if this fails, the agents see to the others
            store_.call({wire::op::Set{kOver, std::to_string(code)}, wire::op::Get{kOver}},
                        [this, code](const auto& /*value*/) { finish(code); });
        }
    }

    void on_ray_end() {
        pollfd more{output_.get(), POLLIN, 0};  // what Ray started may keep the pipe
        while (output_ && ::poll(&more, 1, 0) > 0) {
            on_output();
        }
        ray_.reset();
        if (!code_) {
            std::fprintf(stderr, "%s\nddlaunch ray: Ray has ended on %s\n", printable(said_, "\n").c_str(),
                         printable(host_.host_name).c_str());
            finish(1);
        }
    }

    // The command may want to write a checkpoint first, with all of its cluster.
    void on_signal() {
        const std::optional<os::CaughtSignal> signal = signals_.next();
        if (!signal) {
            return;
        }
        signalled_ = signal->number;
        if (script_) {
            ::kill(-script_->pid(), signal->number);
        } else if (is_head() || !up_ || !over_.empty()) {
            finish(128 + signal->number);
        }
    }

    void end_ray() {
        if (ray_) {
            ray_->kill(SIGTERM);
            ray_->wait(kFarewell);
        }
        std::error_code error;
        if (!temporary_.empty() && (*code_ == 0 || signalled_ != 0)) {
            std::filesystem::remove_all(temporary_, error);
        } else if (!temporary_.empty()) {
            std::fprintf(stderr, "ddlaunch ray: Ray's logs on %s: %s\n", printable(host_.host_name).c_str(),
                         printable(temporary_).c_str());
        }
    }

    const plan::RayNode& wish_;
    plan::HostFacts host_;
    TestPlace place_;
    os::SignalSource signals_;
    std::optional<os::PortReservation> port_;
    std::vector<std::string> command_;
    std::string address_;    // of the cluster; with the head alone
    std::string token_;      // that its nodes share; empty: the user's
    std::string temporary_;  // Ray's folder, where it is ours
    net::Loop loop_;
    run::Children children_{loop_};
    net::StoreClient store_;
    std::unique_ptr<run::Child> ray_;
    std::unique_ptr<run::Child> script_;
    os::Fd output_;  // of `ray start`
    std::unique_ptr<net::Watch> output_watch_;
    std::string said_;  // the end of it
    bool up_ = false;
    std::string over_;  // exit code of the command, as others are told
    int signalled_ = 0;
    std::optional<int> code_;
};

}  // namespace

int perform(const plan::RayNode& wish, const plan::HostFacts& host) {
    const Result<TestPlace> place = test_place(host.environment);
    if (!place) {
        return complain(place.error());
    }
    Result<os::SignalSource> signals = os::SignalSource::open({SIGTERM, SIGINT, SIGHUP, SIGQUIT, SIGUSR1, SIGUSR2});
    if (!signals) {
        return complain(signals.error());
    }
    run::set_own_store_key(host);  // Ray's processes get `host`'s environment
    plan::HostFacts own = host;
    own.invoked_as = os::own_program();  // this program's own place says which Python is meant
    try {
        return Node(wish, std::move(own), *place, std::move(*signals), worker::store_key()).run();
    } catch (const ddlaunch::StoreError& bad_key) {
        return complain({bad_key.what()});
    }
}

}  // namespace ddl::commands
