// Implements `ddlaunch test --training`. README.md in this folder describes the design.
//
// Each check is printed when it ends, so after a hang or Ctrl-C the last line shows how far the test has come.
#include <algorithm>
#include <filesystem>
#include <fstream>

#include "base/concat.hpp"
#include "base/text.hpp"
#include "commands/subcommands.hpp"
#include "commands/training_test/killed_job.hpp"
#include "os/clock.hpp"
#include "os/own_program.hpp"
#include "plan/make_plan.hpp"
#include "plan/program/python_choice.hpp"
#include "run/snapshots/trainer_hook.hpp"

namespace ddl::commands {

extern const std::string_view kTorchWorkerSource;

namespace {

using training_test::Check;

// This Python code prints the interpreter's real path if PyTorch is installed, and an empty line otherwise. The real
// path is needed because ddlaunch's preloader cannot run through a wrapper script such as pyenv's.
constexpr const char* kFindTorch =
    "import importlib.util, sys; print(sys.executable if importlib.util.find_spec('torch') else '')";

// Writes the PyTorch training script into `folder`, and returns its path. A symlink named ddlaunch beside the script
// makes it import this launcher's Python package, even if PyTorch is installed in another environment.
Result<std::string> write_torch_worker(const std::string& folder) {
    const Result<std::string> hook = run::find_hook_folder();
    if (!hook) {
        return unexpected(hook.error());
    }
    std::error_code error;
    std::filesystem::create_directory_symlink(std::filesystem::path(*hook).parent_path(), folder + "/ddlaunch", error);
    const std::string script = folder + "/train.py";
    if (error || !(std::ofstream(script) << kTorchWorkerSource << std::flush)) {
        return fail("cannot write into " + folder + "; set TMPDIR");
    }
    return script;
}

class TrainingTest {
public:
    TrainingTest(const plan::TestTraining& request, int workers, const plan::HostFacts& host)
        : request_(request), workers_(workers), host_(host) {
    }

    int run() {
        const Instant start = os::now();
        test_nodes();
        test_native_training();
        test_torch_trainings();
        const std::string time = std::to_string(std::chrono::ceil<std::chrono::seconds>(os::now() - start).count());
        const int error = print(concat({"verdict        ", failed_.empty() ? "passed" : "FAILED", " after ", time, " s",
                                        failed_.empty() ? "" : ": ", join(failed_, ", "),
                                        left_out_.empty() ? "" : "; left out: ", join(left_out_, ", "), "\n"}));
        return failed_.empty() ? error : 1;
    }

private:
    void begin(std::string subject) {
        subject_ = std::move(subject);
        static_cast<void>(print(subject_ + "\n"));
    }

    void add(const Check& check) {
        static_cast<void>(print(check_text(check)));
        if (check.verdict == Check::Verdict::kFailed && std::ranges::count(failed_, subject_) == 0) {
            failed_.push_back(subject_);
        } else if (check.verdict == Check::Verdict::kLeftOut) {
            left_out_.push_back(concat({subject_, " (", check.name, ")"}));
        }
    }

    // Runs the plain `ddlaunch test`. Its time limit here is a whole day, because that command has its own timeouts and
    // may wait a long time for other nodes.
    void test_nodes() {
        begin("nodes");
        run::CommandRequest request{{launcher_, "test"}, std::chrono::days(1)};
        request.arguments.insert(request.arguments.end(), request_.args.begin(), request_.args.end());
        const Result<run::CommandResult> result = run::run_command(std::move(request));
        const auto verdict = result && result->succeeded() ? Check::Verdict::kPassed : Check::Verdict::kFailed;
        add({"test", verdict, result ? std::string(trim(result->out)) : result.error().message});
    }

    void test_native_training() {
        begin("training in C++");
        test_training(false, [this](const std::string& folder) {
            return std::vector<std::string>{"--no-python", launcher_, "work-for-test", "training=" + folder + "/state"};
        });
    }

    void test_torch_trainings() {
        begin("training in PyTorch");
        const std::optional<plan::Python> chosen = plan::find_python(plan::Asked(request_.launch), host_);
        const std::optional<std::string> found = chosen ? find_torch(chosen->path) : std::string();
        if (!found) {
            add({"all checks", Check::Verdict::kFailed, chosen->path + " failed when it was asked for PyTorch"});
            return;
        }
        const std::string& python = *found;
        if (python.empty()) {
            add({"all checks", Check::Verdict::kLeftOut,
                 (chosen ? chosen->path + " has no PyTorch" : "there is no Python") + "; name one with --python"});
            return;
        }
        if (test_torch_training(python, {}).reports("has expandable-segments")) {
            begin("training in PyTorch with expandable segments");
            test_torch_training(python, {"--env=PYTORCH_CUDA_ALLOC_CONF=expandable_segments:True"});
        }
    }

    // Returns the interpreter's own path, an empty one if it lacks PyTorch, or nothing if it crashes or does not
    // answer.
    static std::optional<std::string> find_torch(const std::string& python) {
        const auto result = run::run_command(
            {.arguments = {python, "-c", kFindTorch}, .limit = std::chrono::minutes(1), .separates_stderr = true});
        return result && result->succeeded() ? std::optional<std::string>(trim(result->out)) : std::nullopt;
    }

    training_test::JobEvidence test_torch_training(const std::string& python, std::vector<std::string> args) {
        return test_training(true, [&python, &args](const std::string& folder) -> Result<std::vector<std::string>> {
            const Result<std::string> script = write_torch_worker(folder);
            if (!script) {
                return unexpected(script.error());
            }
            args.insert(args.end(),
                        {"--python=" + python, "--preload=torch,torch._dynamo", *script, folder + "/state"});
            return args;
        });
    }

    training_test::JobEvidence test_training(bool must_fork, const training_test::ProgramMaker& make_program) {
        training_test::JobEvidence evidence = training_test::run_killed_job(launch(), make_program, host_);
        for (const Check& check : judge_job(evidence, workers_, must_fork)) {
            add(check);
        }
        if (evidence.failure.empty() && !evidence.reports("has gpu")) {
            add({"GPU", Check::Verdict::kLeftOut, "the workers see none, so nothing was pinned or copied from one"});
        }
        return evidence;
    }

    // Returns the start of the command that launches a test training. Of the user's flags, whether typed or set through
    // PET_ and DDL_ variables, only --devices and --env are passed on.
    [[nodiscard]] run::CommandRequest launch() const {
        run::CommandRequest request{{launcher_, "--nproc-per-node=" + std::to_string(workers_), "--omp=1"}};
        if (const std::string devices = request_.launch.text(plan::Flag::kDevices); !devices.empty()) {
            request.arguments.push_back("--devices=" + devices);
        }
        for (const plan::Variable& variable : request_.launch.inherited) {
            request.arguments.push_back(concat({"--env=", variable.name, "=", variable.value}));
        }
        std::erase_if(request.environment, [](const auto& one) { return starts_with_any(one, {"PET_", "DDL_"}); });
        return request;
    }

    const plan::TestTraining& request_;
    int workers_;
    const plan::HostFacts& host_;
    // If the path is unknown, starting the launcher fails, and the checks report that.
    std::string launcher_ = os::own_program();
    std::string subject_;  // the heading under which checks are printed now
    std::vector<std::string> failed_;
    std::vector<std::string> left_out_;
};

// Returns the number of GPUs, so that the test can run one worker on each. Returns nullopt if there is no GPU, or if
// the user or a scheduler has set the number of workers or nodes.
std::optional<int> count_gpus_to_test(plan::Requested launch, const plan::LaunchPlan& plan,
                                      const plan::HostFacts& host) {
    if (launch[plan::Flag::kNprocPerNode] || plan.workers > 1 || plan.rendezvous.max_nodes > 1) {
        return std::nullopt;
    }
    launch.set(plan::Flag::kNprocPerNode, {"gpu", "ddlaunch test", true});
    const Result<plan::LaunchPlan> on_all = plan::make_plan(launch, host);
    return on_all ? std::optional(on_all->workers) : std::nullopt;
}

}  // namespace

int perform(const plan::TestTraining& request, const plan::HostFacts& host) {
    const Result<plan::LaunchPlan> plan = plan::make_plan(request.launch, host);
    if (!plan) {
        return complain(plan.error());
    }
    plan::TestTraining completed = request;
    int workers = plan->workers;
    if (const std::optional<int> gpus = count_gpus_to_test(request.launch, *plan, host)) {
        workers = *gpus;
        completed.args.insert(completed.args.begin(), "--nproc-per-node=gpu");
    }
    static_cast<void>(perform(plan::DescribeMachine{request.version, request.launch.text(plan::Flag::kPython)}, host));
    return TrainingTest(completed, workers, host).run();
}

}  // namespace ddl::commands
