// perform() of commands/subcommands.hpp: one worker of `ddlaunch test` or --test-first (plan/node_test.hpp).
//
// It uses the store as any worker does, by the library that workers link, and believes nothing that the other ranks can
// contradict: each rank is there once, and hears from the next one. Then the nodes are checked (commands/health). If
// that fails, a worker of the sick node alone fails, so that the job's own report and result name that node.
#include <sys/socket.h>
#include <unistd.h>

#include <ddlaunch/report.hpp>
#include <ddlaunch/store.hpp>

#include <algorithm>
#include <cerrno>
#include <cstdio>
#include <cstring>
#include <optional>
#include <string_view>

#include "base/store_tls.hpp"
#include "base/text.hpp"
#include "commands/health/judge.hpp"
#include "commands/health/nccl_rank.hpp"
#include "commands/health/nccl_survey.hpp"
#include "commands/health/survey.hpp"
#include "commands/subcommands.hpp"
#include "commands/test_place.hpp"
#include "commands/training_test/training_abi.hpp"
#include "net/socket.hpp"
#include "os/clock.hpp"
#include "os/module.hpp"
#include "run/access/worker_keys.hpp"
#include "worker/store_service.hpp"

namespace ddl::commands {
namespace {

constexpr std::chrono::seconds kStorePatience(60);
constexpr std::chrono::seconds kOthersPatience(75);  // longer: who cannot reach the store fails first, and is named

constexpr health::Advice kNoStore = {
    health::Severity::kError, "workers find each other through the store, so the job cannot start",
    "open that port in the firewalls of both nodes, or choose open ones with --store-port FIRST-LAST"};

std::string greeting(int rank, int world_size) {
    return "rank " + std::to_string(rank) + " of " + std::to_string(world_size);
}

// Each rank hears the next one, so that every connection is used both ways.
Result<void> exchange(ddlaunch::Store& store, const TestPlace& place) {
    const std::string me = std::to_string(place.rank);
    if (store.add("here/" + me, 1) != 1) {
        return fail("two workers have this rank");
    }
    store.set("from/" + me, greeting(place.rank, place.world_size));
    const int next = (place.rank + 1) % place.world_size;
    const std::string heard = store.get("from/" + std::to_string(next), kOthersPatience);
    if (heard != greeting(next, place.world_size)) {
        return fail("rank " + std::to_string(next) + " identifies itself as " + heard);
    }
    store.barrier("all", place.world_size, kOthersPatience);
    return {};
}

struct TestOutcome {
    bool passed = false;
    std::string complaint{};  // empty where another worker has it
    bool lasting = true;      // a restart would not help
};

// Prints the findings. Returns the rank of the node that fails the test, a blank, and why; nothing if none does.
std::string verdict_on(const health::Nodes& nodes, const std::string& fail_on) {
    const std::vector<health::Finding> findings = health::judge(nodes);
    std::fputs((health::nccl_summary(nodes) + health::report(findings, nodes)).c_str(), stderr);
    if (findings.empty() || fail_on == "never" ||
        (findings.front().advice.severity == health::Severity::kWarning && fail_on != "warning")) {
        return "";
    }
    const health::Finding& worst = findings.front();
    return concat({std::to_string(worst.nodes.front()), " ", worst.what, " (details in the output of ",
                   nodes.front().name, ")"})
        .substr(0, health::kLongestValue);
}

class SelfTest {
public:
    SelfTest(const TestPlace& place, const health::Settings& settings) : place_(place), settings_(settings) {
    }

    TestOutcome run() {
        try {
            if (place_.rank == 0 && !settings_["serve"].empty() && !serve()) {
                return {false,
                        "cannot serve the store on port " + std::to_string(place_.port) + ": " + std::strerror(errno),
                        false};
            }
            ddlaunch::StoreOptions options;
            options.connect_timeout =
                std::chrono::seconds(parse_integer(settings_["patience"]).value_or(kStorePatience.count()));
            store_ = ddlaunch::Store(place_.address, place_.port, options).prefixed("ddlaunch/test");
            const Result<void> met = exchange(*store_, place_);
            return met ? check_nodes() : TestOutcome{false, met.error().message};
        } catch (const ddlaunch::StoreError& error) {
            return {false, store_ ? error.what() : health::explained(error.what(), kNoStore),
                    error.code() != ddlaunch::StoreErrc::kConnection};
        } catch (const std::system_error& error) {
            return {false, error.what()};
        }
    }

private:
    // Where the program's rank 0 will serve the store, the test's does so until then.
    bool serve() {
        os::Fd listener = net::bound_socket(
            settings_["serve"] == "loopback" ? net::Reach::kLoopback : net::Reach::kEverywhere, place_.port);
        if (!listener || ::listen(listener.get(), net::kBacklog) != 0) {
            return false;
        }
        listener_ = listener.get();
        service_.emplace(std::move(listener), worker::ServiceOptions{1, kStorePatience});
        return true;
    }

    TestOutcome check_nodes() {
        if (service_) {  // all ranks are here, and no program that starts early may take this store for its own
            ::shutdown(listener_, SHUT_RDWR);
        }
        if (place_.local_rank == 0) {
            const Result<health::Nodes> nodes = health::survey(*store_, place_, settings_);
            if (!nodes) {
                return {false, nodes.error().message};
            }
            if (place_.node == 0) {
                store_->set("verdict", verdict_on(*nodes, settings_["fail-on"]));
            }
        } else {
            health::NodeFacts unused;
            health::survey_nccl(*store_, place_, settings_, unused);
        }
        const std::string verdict = store_->get("verdict", health::patience_behind_nccl(*store_));
        const std::string here = std::to_string(place_.node) + " ";
        return {verdict.empty(),
                place_.local_rank == 0 && verdict.starts_with(here) ? verdict.substr(here.size()) : ""};
    }

    const TestPlace& place_;
    const health::Settings& settings_;
    int listener_ = -1;  // the service's
    std::optional<worker::StoreService> service_;
    std::optional<ddlaunch::Store> store_;
};

// Returns only if that fails, with a shell's exit code.
int become(std::vector<std::string>& program) {
    std::vector<char*> arguments;
    for (std::string& word : program) {
        arguments.push_back(word.data());
    }
    arguments.push_back(nullptr);
    ::execvp(arguments.front(), arguments.data());
    const int error = errno;
    std::fprintf(stderr, "exec %s: %s\n", printable(program.front()).c_str(), std::strerror(error));
    return error == ENOENT ? 127 : 126;
}

int test_and_go_on(const health::Settings& settings, std::vector<std::string> program, bool has_own_key) {
    const Instant start = os::now();
    const Result<TestPlace> place = test_place(settings.variables);
    const TestOutcome outcome = place ? SelfTest(*place, settings).run() : TestOutcome{false, place.error().message};
    if (outcome.passed && !program.empty()) {
        if (has_own_key) {
            ::unsetenv(std::string(kStoreTlsKey).c_str());
        }
        return become(program);
    }
    if (outcome.passed && place->local_rank == 0) {
        return print(success_line(*place, settings["host"], os::now() - start));
    }
    if (outcome.complaint.empty()) {
        return 0;
    }
    const std::string line =
        printable(concat({"test failed on ", settings["host"], place ? ", rank " + std::to_string(place->rank) : "",
                          ": ", outcome.complaint}),
                  "\n");
    if (!program.empty() && outcome.lasting) {  // a restart would run the program untested
        ddlaunch::do_not_retry(line);
    } else {
        std::fprintf(stderr, "%s\n", line.c_str());
    }
    return 1;
}

int train_for_test(const std::string& directory) {
    const auto module = os::load_module<training_test::TrainingTable>(
        {"ddlaunch-training.so", "ddlaunch_training", training_test::kTrainingVersion, "test --training", "libm",
         "libc6", "libc6-dev"});
    return module ? (*module)->train(directory.c_str()) : complain(module.error());
}

}  // namespace

int perform(const plan::SelfTestWorker& wish, const plan::HostFacts& host) {
    const auto dashes = std::find(wish.words.begin(), wish.words.end(), "--");
    health::Settings settings{{wish.words.begin(), dashes}};
    for (const char* name : {"host=", "node="}) {
        settings.variables.push_back(name + host.host_name);
    }
    for (const std::string& variable : host.environment) {
        if (variable[0] >= 'A' && variable[0] <= 'Z') {  // the test's own names are in lower case
            settings.variables.push_back(variable);
        }
    }
    if (const std::string directory = settings["training"]; !directory.empty()) {
        return train_for_test(directory);
    }
    if (!settings["library"].empty()) {
        health::run_nccl_rank(settings);
    }
    // Without exit handlers: a thread may be stuck in a driver.
    ::_exit(test_and_go_on(settings, {dashes + (dashes == wish.words.end() ? 0 : 1), wish.words.end()},
                           run::set_own_store_key(host)));
}

}  // namespace ddl::commands
