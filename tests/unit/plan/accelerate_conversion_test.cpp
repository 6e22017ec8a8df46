// accelerate's files as ours, line by line.
#include "plan/launchers/accelerate_conversion.hpp"

#include <gmock/gmock.h>
#include <gtest/gtest.h>

#include "base/text.hpp"
#include "run/launch.hpp"

namespace ddl::plan {
namespace {

using ::testing::Contains;
using ::testing::HasSubstr;
using ::testing::IsSupersetOf;
using ::testing::Not;
using ::testing::StartsWith;

std::vector<std::string> converted(const std::string& text, const std::string& file = "f") {
    const ForeignFacts facts{{"HOME=/me", "OMP_NUM_THREADS=7", "PYTHONPATH=/mine"},
                             [&text](const std::string& path) {
                                 const bool known =
                                     path == "f" || path == "/me/.cache/huggingface/accelerate/default_config.yaml";
                                 return known ? Result<std::string>(text) : fail("cannot read " + path + ": none");
                             },
                             "/here",
                             run::yaml_module};
    const Result<AccelerateConversion> conversion = convert_accelerate(file, facts);
    if (!conversion) {
        return {conversion.error().message};
    }
    EXPECT_TRUE(config_text(conversion->lines));
    std::vector<std::string> texts;
    for (const ConfigLine& line : conversion->lines) {
        texts.push_back(std::string(info(line.flag).name) + ": " + line.value);
    }
    return texts;
}

TEST(AccelerateConversion, OneMachine) {
    const std::vector<std::string> lines =
        converted("distributed_type: MULTI_GPU\nnum_processes: 4\ngpu_ids: 0,1,2,3\nmixed_precision: bf16\n", "");
    EXPECT_THAT(lines, IsSupersetOf({"nproc-per-node: 4", "env: ACCELERATE_MIXED_PRECISION=bf16",
                                     "env: CUDA_VISIBLE_DEVICES=0,1,2,3"}));
    for (const char* name : {"run-path", "rdzv-endpoint", "node-rank", "worker-store", "quiet"}) {
        EXPECT_THAT(lines, Not(Contains(StartsWith(name))));
    }
}

TEST(AccelerateConversion, SeveralMachinesShareOneFile) {
    constexpr const char* kText =
        "distributed_type: FSDP\nnum_processes: 16\nnum_machines: 2\nmachine_rank: 1\nmain_process_ip: 10.0.0.1\n"
        "main_process_port: 6000\nfsdp_config:\n  fsdp_version: 2\n";
    const std::vector<std::string> lines = converted(kText);
    EXPECT_THAT(lines, IsSupersetOf({"nnodes: 2", "nproc-per-node: 8", "rdzv-endpoint: 10.0.0.1:6000",
                                     "env: ACCELERATE_USE_FSDP=true", "env: FSDP_VERSION=2"}));
    for (const char* name : {"node-rank", "master-addr", "master-port", "rdzv-backend"}) {
        EXPECT_THAT(lines, Not(Contains(StartsWith(name))));
    }
}

TEST(AccelerateConversion, DeepspeedNeedsNoLauncherOfItsOwn) {
    const std::vector<std::string> lines = converted(
        "distributed_type: DEEPSPEED\nnum_processes: 4\nnum_machines: 2\nmain_process_ip: h0\ndeepspeed_config:\n"
        "  deepspeed_multinode_launcher: pdsh\n  zero_stage: 3\n");
    EXPECT_THAT(lines, IsSupersetOf(
                           {"rdzv-endpoint: h0:29500", "env: ACCELERATE_DEEPSPEED_ZERO_STAGE=3", "env: PYTHONPATH=."}));
}

TEST(AccelerateConversion, MachinesOfMpirunMeetAsOthersDo) {
    const std::vector<std::string> lines = converted(
        "distributed_type: MULTI_CPU\nuse_cpu: true\nnum_processes: 4\nnum_machines: 2\nmain_process_ip: h0\n"
        "mpirun_config:\n  mpirun_hostfile: nowhere\n");
    EXPECT_THAT(lines, IsSupersetOf({"nnodes: 2", "nproc-per-node: 2", "env: ACCELERATE_USE_CPU=True"}));
    EXPECT_THAT(lines, Not(Contains(StartsWith("launcher"))));
    const std::string machines = "distributed_type: MULTI_GPU\nnum_processes: 4\nnum_machines: 2\n";
    EXPECT_THAT(converted(machines + "main_process_ip: e1\nmain_process_port: 2379\nrdzv_backend: etcd\n"),
                IsSupersetOf({"rdzv-backend: etcd", "rdzv-endpoint: e1:2379"}));
}

TEST(AccelerateConversion, BadFilesAreNamedWithTheirLine) {
    EXPECT_THAT(converted("distributed_type: NO\nnum_procs: 4\n"), Contains(HasSubstr("f:2")));
    EXPECT_THAT(converted("", "g"), Contains("cannot read g: none; expected what `accelerate config` writes"));
}

}  // namespace
}  // namespace ddl::plan
