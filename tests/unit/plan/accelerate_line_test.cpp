// `accelerate launch`: how many workers start where, and what they find.
#include "plan/launchers/accelerate_line.hpp"

#include <gmock/gmock.h>
#include <gtest/gtest.h>

#include <algorithm>

#include "base/text.hpp"
#include "plan/worker_environment.hpp"
#include "run/launch.hpp"
#include "support/messages.hpp"
#include "unit/plan/plan_fixture.hpp"

namespace ddl::plan::testing {
namespace {

using ::testing::Contains;
using ::testing::ElementsAre;
using ::testing::HasSubstr;
using ::testing::IsEmpty;
using ::testing::IsSupersetOf;
using ::testing::Not;
using ::testing::StartsWith;

using Words = std::vector<std::string>;

constexpr const char* kDefault = "/me/.cache/huggingface/accelerate/default_config.yaml";

ForeignFacts facts(const Words& environment, const std::string& default_config) {
    return {environment,
            [default_config](const std::string& path) {
                std::map<std::string, std::string> files = {
                    {"fsdp",
                     "distributed_type: FSDP\nnum_processes: 4\nmixed_precision: bf16\nfsdp_config:\n"
                     "  fsdp_version: 2\n  fsdp_offload_params: true\n"},
                    {"ds",
                     "distributed_type: DEEPSPEED\nnum_processes: 2\nmixed_precision: fp16\ndeepspeed_config:\n"
                     "  zero_stage: 3\n  offload_param_nvme_path: /nvme\n"},
                    {"cpus", "distributed_type: MULTI_CPU\nnum_processes: 3\nuse_cpu: true\n"},
                    {"npu", "distributed_type: MULTI_NPU\nnum_processes: 2\ngpu_ids: 4,5\n"},
                    {"c10d",
                     "distributed_type: MULTI_GPU\nnum_processes: 4\nnum_machines: 2\nmachine_rank: 1\n"
                     "main_process_ip: 10.0.0.1\nrdzv_backend: c10d\nenable_cpu_affinity: true\n"},
                    {"xla", "distributed_type: XLA\nnum_processes: 8\n"},
                    {"one", "distributed_type: MULTI_GPU\nnum_processes: 2\ngpu_ids: 0\n"},
                    {"mpi", "# ours\nh0 slots=4\nh1:8\nh0 slots=2\nh2\n"}};
                if (!default_config.empty()) {
                    files[kDefault] = default_config;
                }
                return read_one_of(files, path);
            },
            "/here", run::yaml_module};
}

Result<LaunchPlan> planned(const Words& words, const Words& environment = {}, const std::string& file = "",
                           int gpus = 2) {
    Words all = environment;
    all.emplace_back("HOME=/me");
    const Result<Requested> requested = through_accelerate(words, facts(all, file));
    if (!requested) {
        return unexpected(requested.error());
    }
    HostFacts host = machine({}, all);
    host.gpus = [gpus] {
        return GpuInventory{true, std::vector<Gpu>(static_cast<std::size_t>(gpus))};
    };
    return make_plan(*requested, host);
}

std::string error_in(const Words& words) {
    const Result<LaunchPlan> plan = planned(words);
    return plan ? "no error" : plan.error().message;
}

// What local rank 0 finds beside the inherited environment, as NAME=VALUE.
Words found_by_worker(const LaunchPlan& plan) {
    RankPlace place;
    place.world_size = plan.workers * plan.rendezvous.max_nodes;
    Words texts;
    for (const Variable& variable : worker_environment(plan, place, {})) {
        texts.push_back(variable.name + "=" + variable.value);
    }
    return texts;
}

Words told(const Words& words, const Words& environment = {}) {
    const Result<LaunchPlan> plan = planned(words, environment);
    if (!plan) {
        ADD_FAILURE() << plan.error().message;
        return {};
    }
    return found_by_worker(*plan);
}

TEST(AccelerateLine, WithoutAnythingSaidThereIsAWorkerForEachGpu) {
    const Result<LaunchPlan> two = planned({"train.py"});
    ASSERT_TRUE(two) << two.error().message;
    EXPECT_EQ(two->workers, 2);
    EXPECT_THAT(found_by_worker(*two), IsSupersetOf({"RANK=0", "ACCELERATE_MIXED_PRECISION=no"}));
    const Result<LaunchPlan> lone = planned({"train.py"}, {}, "", 0);
    ASSERT_TRUE(lone) << lone.error().message;
    EXPECT_EQ(lone->workers, 1);
    // A rank would mean to accelerate that there are others.
    EXPECT_THAT(found_by_worker(*lone), Not(Contains(StartsWith("RANK="))));
    EXPECT_THAT(found_by_worker(*lone), Not(Contains(StartsWith("MASTER_"))));
    EXPECT_THAT(found_by_worker(*lone), Not(Contains(StartsWith("TORCHELASTIC_RUN"))));
}

TEST(AccelerateLine, CpuWorkersNeedNoMpi) {
    const Result<LaunchPlan> plan = planned({"--cpu", "--num_processes=2", "train.py"});
    ASSERT_TRUE(plan) << plan.error().message;
    EXPECT_EQ(plan->workers, 2);
    EXPECT_EQ(plan->worker_store, WorkerStore::kWorker);
    EXPECT_THAT(found_by_worker(*plan),
                IsSupersetOf({"WORLD_SIZE=2", "ACCELERATE_USE_CPU=True", "OMP_NUM_THREADS=2", "KMP_BLOCKTIME=1"}));
    EXPECT_THAT(told({"--config_file=cpus", "train.py"}), Contains("WORLD_SIZE=3"));
}

TEST(AccelerateLine, TheLineGoesBeforeTheFile) {
    const Words by_file = told({"--config_file=fsdp", "train.py"});
    EXPECT_THAT(by_file, IsSupersetOf({"FSDP_VERSION=2", "FSDP_OFFLOAD_PARAMS=true", "ACCELERATE_MIXED_PRECISION=bf16",
                                       "WORLD_SIZE=4", "ACCELERATE_USE_FSDP=true", "FSDP_MIN_NUM_PARAMS=100000000"}));
    const Words by_line = told({"--config_file=fsdp", "--fsdp_version=1", "--num-processes=3", "train.py"});
    EXPECT_THAT(by_line, IsSupersetOf({"FSDP_VERSION=1", "FSDP_OFFLOAD_PARAMS=true", "WORLD_SIZE=3"}));
    EXPECT_THAT(told({"--config_file=fsdp", "--multi_gpu", "train.py"}), Not(Contains(StartsWith("FSDP_"))));
}

TEST(AccelerateLine, TheDefaultFileIsForGpus) {
    const std::string file = "distributed_type: MULTI_GPU\nnum_processes: 3\n";
    EXPECT_EQ(planned({"train.py"}, {}, file)->workers, 3);
    EXPECT_EQ(planned({"--cpu", "train.py"}, {}, file)->workers, 1);
}

TEST(AccelerateLine, ADefaultFileThatCannotBeReadIsNotSkipped) {
    ForeignFacts unreadable = facts({"HOME=/me"}, "");
    unreadable.read_file = [](const std::string& path) -> Result<std::string> {
        return fail(path + " is no text");
    };
    const Result<Requested> requested = through_accelerate({"train.py"}, unreadable);
    EXPECT_THAT(requested ? "" : requested.error().message, HasSubstr(std::string(kDefault) + " is no text"));
}

TEST(AccelerateLine, Deepspeed) {
    EXPECT_THAT(told({"--config_file=ds", "train.py"}, {"PYTHONPATH=/lib"}),
                IsSupersetOf({"ACCELERATE_USE_DEEPSPEED=true", "ACCELERATE_DEEPSPEED_ZERO_STAGE=3",
                              "ACCELERATE_CONFIG_DS_FIELDS=zero_stage,offload_param_nvme_path,mixed_precision",
                              "ACCELERATE_DEEPSPEED_OFFLOAD_PARAM_NVME_PATH=/nvme", "PYTHONPATH=/lib:/here"}));
    EXPECT_THAT(told({"--use_deepspeed", "--num_processes=2", "--gradient_clipping=1", "train.py"}),
                IsSupersetOf({"ACCELERATE_GRADIENT_CLIPPING=1.0", "ACCELERATE_CONFIG_DS_FIELDS=", "PYTHONPATH=/here"}));
}

TEST(AccelerateLine, MegatronParallelismAndFp8) {
    EXPECT_THAT(told({"--use_megatron_lm", "--num_processes=2", "--megatron_lm_tp_degree=2",
                      "--megatron_lm_no_load_optim=false", "train.py"}),
                IsSupersetOf({"MEGATRON_LM_TP_DEGREE=2", "MEGATRON_LM_NO_LOAD_OPTIM=False",
                              "MEGATRON_LM_GRADIENT_CLIPPING=1.0"}));
    const Words split = told({"--use_fsdp", "--fsdp_version=2", "--use_parallelism_config", "--num_processes=2",
                              "--parallelism_config_cp_size=2", "train.py"});
    EXPECT_THAT(split, IsSupersetOf({"PARALLELISM_CONFIG_CP_SIZE=2", "PARALLELISM_CONFIG_CP_COMM_STRATEGY=allgather"}));
    EXPECT_THAT(split, Not(Contains(StartsWith("PARALLELISM_CONFIG_SP_SEQ"))));
    EXPECT_THAT(told({"--mixed_precision=fp8", "--fp8_backend=te", "--fp8_override_linear_precision=true,no,0",
                      "--num_processes=1", "train.py"}),
                IsSupersetOf({"ACCELERATE_FP8_BACKEND=TE", "ACCELERATE_FP8_OVERRIDE_FPROP=1",
                              "ACCELERATE_FP8_OVERRIDE_WGRAD=0", "ACCELERATE_FP8_MARGIN=0"}));
}

TEST(AccelerateLine, DevicesAreNamedInTheirOwnVariable) {
    EXPECT_THAT(told({"--gpu_ids=1,3", "--num_processes=2", "train.py"}), Contains("CUDA_VISIBLE_DEVICES=1,3"));
    EXPECT_THAT(told({"--gpu_ids=all", "train.py"}), Not(Contains(StartsWith("CUDA_VISIBLE"))));
    EXPECT_THAT(told({"--config_file=npu", "train.py"}), Contains("ASCEND_RT_VISIBLE_DEVICES=4,5"));
}

TEST(AccelerateLine, ThreadsAreInheritedOrSaid) {
    EXPECT_THAT(told({"--num_processes=1", "train.py"}), Contains("OMP_NUM_THREADS=1"));
    EXPECT_THAT(told({"--num_cpu_threads_per_process=5", "train.py"}, {"OMP_NUM_THREADS=3"}),
                Contains("OMP_NUM_THREADS=5"));
    EXPECT_THAT(told({"train.py"}, {"OMP_NUM_THREADS=3"}), Not(Contains(StartsWith("OMP_NUM_THREADS="))));
}

TEST(AccelerateLine, SeveralMachinesMeetAtTheMainProcess) {
    const Words line = {"--multi_gpu",      "--num_processes=4",          "--num_machines=2",
                        "--machine_rank=1", "--main_process_ip=10.0.0.1", "train.py"};
    const Result<LaunchPlan> plan = planned(line);
    ASSERT_TRUE(plan) << plan.error().message;
    EXPECT_EQ(plan->workers, 2);
    EXPECT_EQ(plan->rendezvous.kind, Rendezvous::kStatic);
    EXPECT_EQ(plan->rendezvous.endpoint, (Endpoint{"10.0.0.1", 29'500}));
    EXPECT_EQ(plan->rendezvous.node_rank, 1);
    // The typed port may be the only one that is published.
    const Result<LaunchPlan> cpus = planned({"--cpu", "--num_processes=4", "--num_machines=2", "--machine_rank=1",
                                             "--main_process_ip=10.0.0.1", "--main_process_port=6000", "train.py"});
    ASSERT_TRUE(cpus) << cpus.error().message;
    EXPECT_EQ(cpus->rendezvous.endpoint, (Endpoint{"10.0.0.1", 6000}));
    EXPECT_EQ(cpus->store_ports.first, 6000);
    EXPECT_EQ(cpus->worker_store, WorkerStore::kAgent);
}

TEST(AccelerateLine, HowManyTheFileMeans) {
    struct Row {
        const char* file;
        Words more;
        int workers;
    };
    const std::string section = "mixed_precision: 'no'\n";
    for (const Row& row : std::vector<Row>{
             {"distributed_type: 'NO'\n", {}, 1},
             {"distributed_type: NO\nnum_processes: 4\n", {}, 1},
             {"distributed_type: 'NO'\n", {"--num_processes=4"}, 4},
             {"distributed_type: 'NO'\n", {"--multi_gpu"}, 3},
             {"distributed_type: 'NO'\nuse_cpu: true\nnum_processes: 4\n", {}, 4},
             {"distributed_type: MULTI_GPU\n", {}, 3},
             {"distributed_type: multi_gpu\nnum_processes: -1\n", {}, 3},
             {"distributed_type: MULTI_GPU\nnum_processes: auto\n", {}, 3},
             {"distributed_type: FSDP\nnum_processes: gpu\n", {}, 3},
             {"distributed_type: FSDP\nnum_processes: auto\nnum_machines: 1\n", {"--num_processes=2"}, 2}}) {
        Words words = row.more;
        words.emplace_back("train.py");
        const Result<LaunchPlan> plan = planned(words, {}, row.file + section, 3);
        ASSERT_TRUE(plan) << plan.error().message;
        EXPECT_EQ(plan->workers, row.workers) << row.file;
    }
    EXPECT_THAT(planned({"train.py"}, {}, "distributed_type: NO\nnum_processes: 4\n")->notes,
                Contains(HasSubstr("default_config.yaml:1: NO means one process, so num_processes: 4 has no effect")));
}

TEST(AccelerateLine, LetterCaseOfTheTypeMakesNoDifference) {
    const std::string fsdp = "distributed_type: fsdp\nnum_processes: 2\nfsdp_config:\n  fsdp_version: 2\n";
    EXPECT_THAT(found_by_worker(*planned({"train.py"}, {}, fsdp)),
                IsSupersetOf({"ACCELERATE_USE_FSDP=true", "FSDP_VERSION=2"}));
    const std::string deepspeed = "distributed_type: DeepSpeed\nnum_processes: 2\n";
    EXPECT_THAT(found_by_worker(*planned({"train.py"}, {}, deepspeed)), Contains("ACCELERATE_USE_DEEPSPEED=true"));
}

TEST(AccelerateLine, OnlyTheSectionInUseHasToBeRight) {
    const std::string file =
        "distributed_type: MULTI_GPU\nnum_processes: 2\ndeepspeed_config: ds.json\nfsdp_config:\n"
        "  fsdp_min_num_params: many\n";
    const Result<LaunchPlan> plan = planned({"train.py"}, {}, file);
    ASSERT_TRUE(plan) << plan.error().message;
    EXPECT_THAT(plan->notes,
                Contains(::testing::ContainsRegex("default_config.yaml:3: deepspeed_config: expected a section .*"
                                                  "not \"ds.json\"; not used by this launch, so it has no effect")));
    EXPECT_THAT(planned({"--use_deepspeed", "train.py"}, {}, file).error().message,
                HasSubstr("yaml:3: deepspeed_config"));
    EXPECT_THAT(planned({"--use_fsdp", "train.py"}, {}, file).error().message,
                HasSubstr("yaml:5: fsdp_min_num_params"));
}

TEST(AccelerateLine, WorkersAreToldOfDynamicShapesOnlyWhenAsked) {
    EXPECT_THAT(told({"--dynamo_backend=inductor", "train.py"}),
                Not(Contains(StartsWith("ACCELERATE_DYNAMO_USE_DYNAMIC"))));
    EXPECT_THAT(told({"--dynamo_use_dynamic", "train.py"}), Contains("ACCELERATE_DYNAMO_USE_DYNAMIC=True"));
    const std::string file = "distributed_type: MULTI_GPU\ndynamo_config:\n  dynamo_use_dynamic: false\n";
    EXPECT_THAT(found_by_worker(*planned({"train.py"}, {}, file)), Contains("ACCELERATE_DYNAMO_USE_DYNAMIC=False"));
}

TEST(AccelerateLine, TheRendezvousMayStandInItsConfiguration) {
    const Words machines = {"--multi_gpu", "--num_processes=4", "--num_machines=2", "--machine_rank=1"};
    const auto endpoint = [&machines](const Words& more) {
        Words words = machines;
        words.insert(words.end(), more.begin(), more.end());
        words.emplace_back("train.py");
        const Result<LaunchPlan> plan = planned(words);
        return plan ? host_and_port(plan->rendezvous.endpoint.host, plan->rendezvous.endpoint.port) +
                          (plan->rendezvous.kind == Rendezvous::kStatic ? " static" : " dynamic")
                    : plan.error().message;
    };
    EXPECT_EQ(endpoint({"--rdzv_conf=rdzv_endpoint=h0:6000"}), "h0:6000 static");
    EXPECT_EQ(endpoint({"--rdzv_conf", "rdzv_backend=c10d,rdzv_endpoint=h0:6000,join_timeout=9"}), "h0:6000 dynamic");
    EXPECT_EQ(endpoint({"--rdzv_conf=rdzv_endpoint=h0", "--main_process_ip=h1"}), "h1:29500 static");
    EXPECT_EQ(endpoint({"--rdzv_conf=rdzv_backend=c10d", "--rdzv_backend=static", "--main_process_ip=h1"}),
              "h1:29500 static");
    EXPECT_THAT(endpoint({"--rdzv_conf=rdzv_backend=zeus"}), StartsWith("--rdzv_conf: rdzv_backend: expected one of"));
    EXPECT_THAT(told({"--multi_gpu", "--num_processes=2", "--rdzv_conf=rdzv_backend=c10d", "train.py"}),
                Contains("WORLD_SIZE=2"));
}

TEST(AccelerateLine, OldReleasesAndTheirWorkersAreServed) {
    const std::string file =
        "distributed_type: MULTI_CPU\nuse_cpu: true\nnum_processes: 2\nipex_config:\n  ipex: true\n"
        "mpirun_config:\n  mpirun_ccl: 4\n";
    const Result<LaunchPlan> plan = planned({"--use_xpu", "train.py"}, {}, file);
    ASSERT_TRUE(plan) << plan.error().message;
    EXPECT_THAT(found_by_worker(*plan), IsSupersetOf({"ACCELERATE_USE_IPEX=true", "CCL_WORKER_COUNT=4"}));
    EXPECT_THAT(plan->notes, Contains("ignored (no effect): --use_xpu"));
}

TEST(AccelerateLine, ProcessorsOfSeveralMachinesAreReachedFromHere) {
    const Words line = {"--cpu", "--num_processes=4", "--num_machines=2", "--mpirun_hostfile=mpi", "train.py"};
    const Result<Requested> requested = through_accelerate(line, facts({"HOME=/me"}, ""));
    ASSERT_TRUE(requested) << requested.error().message;
    EXPECT_THAT(requested->hosts, ElementsAre(HostSlots{"h0", {0, 1}}, HostSlots{"h1", {0, 1}}));
    EXPECT_EQ((*requested)[Flag::kLauncher]->text, "mpirun");
    EXPECT_EQ((*requested)[Flag::kMasterAddr]->text, "h0");
    const Words three = {"--cpu", "--num_processes=4", "--num_machines=4", "--mpirun_hostfile=mpi", "train.py"};
    EXPECT_THAT(error_in(three), StartsWith("--mpirun_hostfile: mpi names 3 of the 4 machines"));
}

TEST(AccelerateLine, HonoursWhatTheToolOverlooksInItsFile) {
    const Result<LaunchPlan> plan = planned({"--config_file=c10d", "train.py"});
    ASSERT_TRUE(plan) << plan.error().message;
    EXPECT_EQ(plan->rendezvous.kind, Rendezvous::kDynamic);
    EXPECT_THAT(found_by_worker(*plan), Contains("ACCELERATE_CPU_AFFINITY=1"));
    EXPECT_THAT(plan->notes, Contains(StartsWith("c10d:6: rdzv_backend: c10d is used by ddlaunch")));
}

TEST(AccelerateLine, PassesOnWhatIsTorchruns) {
    const Result<LaunchPlan> plan =
        planned({"--max_restarts=2", "--role=r", "-t", "3", "--monitor_interval=5", "-m", "pkg.train", "--lr", "1"});
    ASSERT_TRUE(plan) << plan.error().message;
    EXPECT_EQ(plan->job.max_restarts, 2);
    EXPECT_EQ(plan->role, "r");
    EXPECT_THAT(plan->logs.tees, Contains(Streams{true, true}));
    EXPECT_THAT(plan->notes, Contains("ignored (no effect): --monitor_interval"));
    EXPECT_THAT(plan->program.argv, ElementsAre("/usr/bin/python3", "-u", "-m", "pkg.train", "--lr", "1"));
}

TEST(AccelerateLine, RefusesWithAReason) {
    const std::vector<std::pair<Words, std::string>> lines = {
        {{"--num_processes=two", "x"}, "--num_processes: expected a whole number, not \"two\""},
        {{"--mixed_precision=int8", "x"}, "--mixed_precision: expected one of no, fp16, bf16, fp8"},
        {{"--cpu", "--use_fsdp", "x"}, "--cpu: contradicts --use_fsdp"},
        {{"--multi_gpu", "--num_processes=1", "x"}, "--num_processes: --multi_gpu needs 2 or more"},
        {{"--use_parallelism_config", "x"}, "--use_parallelism_config: needs --use_fsdp"},
        {{"--num_processes=1", "--num_machines=2", "x"}, "--num_processes: 1 workers are too few for 2 machines"},
        {{"--num_processes=2", "--num_machines=2", "--machine_rank=0", "x"}, "--main_process_ip: 2 machines need"},
        {{"--num_processes=2", "--num_machines=2", "--main_process_ip=h", "x"},
         "--machine_rank: must say which of the 2"},
        {{"--use_deepspeed", "--num_processes=2", "--num_machines=2", "x"},
         "--deepspeed_hostfile: cannot read /job/hostfile: No such file or directory; expected the 2 machines"},
        {{"--config_file=nowhere", "x"}, "--config_file: cannot read nowhere: No such file"},
        {{"--config_file=xla", "x"}, "xla:1: distributed_type: " + messages::kNoTpus},
        {{"--config_file=one", "x"}, "one:3: gpu_ids: one device for 2 workers"},
        {{"--tpu", "x"}, "--tpu: " + messages::kNoTpus},
        {{"--module", "--no_python", "x"}, "--module: contradicts --no_python"},
        {{"--num_processes=2"}, "no script to run"}};
    for (const auto& [words, start] : lines) {
        EXPECT_THAT(error_in(words), StartsWith(start)) << words.front();
    }
}

TEST(AccelerateLine, AFlagThatThisLaunchDoesNotUseChangesNothing) {
    EXPECT_EQ(error_in({"--offload_param_device=x", "--aws_access_key_id=x", "--no_tpu_cluster", "train.py"}),
              "no error");
    EXPECT_THAT(error_in({"--use_deepspeed", "--offload_param_device=x", "train.py"}),
                StartsWith("--offload_param_device: "));
    EXPECT_THAT(
        found_by_worker(*planned({"--config_file=fsdp", "--parallelism_config_tp_size=2", "train.py"}, {}, "", 4)),
        Not(Contains(HasSubstr("PARALLELISM"))));
}

TEST(AccelerateLine, SaysThatTorchrunsVariableForRestartsIsIgnored) {
    const auto note = Contains(StartsWith("PET_MAX_RESTARTS "));
    EXPECT_THAT(planned({"train.py"}, {"PET_MAX_RESTARTS=2"})->notes, note);
    EXPECT_THAT(planned({"--max_restarts=2", "train.py"}, {"PET_MAX_RESTARTS=2"})->notes, Not(note));
}

TEST(AccelerateLine, RefusesAUserInTheAddressByItsOwnFlag) {
    const auto plan = planned({"--num_machines=2", "--machine_rank=0", "--main_process_ip=me@h0", "train.py"});
    EXPECT_THAT(plan ? "" : plan.error().message, HasSubstr("--main_process_ip: \"me@h0\" has a user"));
}

TEST(AccelerateLine, SaysThatAnOperatorsNodeCountIsIgnored) {
    EXPECT_THAT(planned({"--multi_gpu", "train.py"}, {"PET_NNODES=2"})->notes, Contains(StartsWith("PET_NNODES=2 ")));
}

}  // namespace
}  // namespace ddl::plan::testing
