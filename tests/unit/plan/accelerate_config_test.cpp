// accelerate's configuration file: what `accelerate config` writes, what people write, and what is wrong with it.
#include "plan/launchers/accelerate_config.hpp"

#include <gmock/gmock.h>
#include <gtest/gtest.h>

#include "run/launch.hpp"
#include "support/messages.hpp"

namespace ddl::plan {
namespace {

using ::testing::ElementsAre;
using ::testing::HasSubstr;
using ::testing::IsEmpty;
using ::testing::StartsWith;

// As accelerate writes it for FSDP on two GPUs.
constexpr const char* kFsdp = R"(compute_environment: LOCAL_MACHINE
debug: false
distributed_type: FSDP
downcast_bf16: 'no'
enable_cpu_affinity: false
fsdp_config:
  fsdp_activation_checkpointing: false
  fsdp_auto_wrap_policy: TRANSFORMER_BASED_WRAP
  fsdp_offload_params: false
  fsdp_version: 2
  reshard_after_forward: true
machine_rank: 0
main_training_function: main
mixed_precision: bf16
num_machines: 1
num_processes: 2
rdzv_backend: static
same_network: true
tpu_env: []
tpu_use_cluster: false
tpu_use_sudo: false
use_cpu: false
)";

AccelerateConfig config_of(const std::string& text, const std::string& file = "c.yaml") {
    const Result<AccelerateConfig> config = read_accelerate_config(text, file, run::yaml_module);
    if (!config) {
        ADD_FAILURE() << config.error().message;
        return {};
    }
    return *config;
}

std::string error_of(const std::string& text) {
    const Result<AccelerateConfig> config =
        read_accelerate_config("distributed_type: MULTI_GPU\n" + text, "c.yaml", run::yaml_module);
    return config ? "no error" : config.error().message;
}

TEST(AccelerateConfig, ReadsWhatTheToolWrites) {
    const AccelerateConfig config = config_of(kFsdp);
    EXPECT_EQ(config.text("distributed_type"), "FSDP");
    EXPECT_EQ(config.text("num_processes"), "2");
    EXPECT_EQ(config.text("fsdp_version"), "2");
    EXPECT_EQ(config.text("fsdp_reshard_after_forward"), "True");  // its prefix may be left out
    EXPECT_EQ(config.origin("mixed_precision"), "c.yaml:14");
    EXPECT_FALSE(config.has("gpu_ids"));
    EXPECT_THAT(config.notes, IsEmpty());
}

TEST(AccelerateConfig, ReadsJsonByItsName) {
    const AccelerateConfig config =
        config_of("{\"distributed_type\": \"NO\",\n \"fp8_config\": {\"backend\": \"TE\"}}", "c.json");
    EXPECT_EQ(config.text("fp8_backend"), "TE");
    EXPECT_EQ(config.origin("fp8_backend"), "c.json:2");
}

TEST(AccelerateConfig, TakesPeoplesSpelling) {
    const AccelerateConfig config = config_of(
        "distributed_type: NO\n"
        "mixed_precision: no\n"
        "num_processes: '3'\n"
        "gpu_ids: [0, 2]\n"
        "fp16:\n"
        "dynamo_backend: INDUCTOR\n"
        "fsdp_config:\n"
        "  fsdp_transformer_layer_cls_to_wrap: [A, B]\n"
        "fp8_config:\n"
        "  amax_history_length: 16\n"
        "  override_linear_precision: [true, false, false]\n"
        "deepspeed_config:\n"
        "  zero_stage: 3\n"
        "  gradient_clipping: auto\n"
        "parallelism_config: {}\n");
    EXPECT_EQ(config.text("distributed_type"), "NO");  // no switch
    EXPECT_EQ(config.text("mixed_precision"), "no");
    EXPECT_EQ(config.text("num_processes"), "3");
    EXPECT_EQ(config.text("gpu_ids"), "0,2");
    EXPECT_EQ(config.text("dynamo_backend"), "INDUCTOR");
    EXPECT_EQ(config.text("fsdp_transformer_layer_cls_to_wrap"), "A,B");
    EXPECT_EQ(config.text("fp8_amax_history_len"), "16");
    EXPECT_EQ(config.text("fp8_override_linear_precision"), "True,False,False");
    EXPECT_EQ(config.text("gradient_clipping"), "auto");
    EXPECT_THAT(config.deepspeed_keys, ElementsAre("zero_stage", "gradient_clipping"));
    EXPECT_FALSE(config.has("fp16"));
}

TEST(AccelerateConfig, ReadsWhatOldReleasesWrote) {
    EXPECT_EQ(config_of("distributed_type: NO\nfp16: true\n").text("mixed_precision"), "fp16");
    EXPECT_EQ(config_of("distributed_type: NO\nfp16: true\nmixed_precision: bf16\n").text("mixed_precision"), "bf16");
    EXPECT_FALSE(config_of("distributed_type: NO\nfp16: false\n").has("mixed_precision"));
    const AccelerateConfig config = config_of(
        "distributed_type: MULTI_CPU\n"
        "ipex_config:\n"
        "  ipex: true\n"
        "  use_xpu: true\n"
        "mpirun_config:\n"
        "  mpirun_ccl: '1'\n"
        "  mpirun_hostfile: /hosts\n"
        "tpu_vm: none\n");
    EXPECT_EQ(config.text("ipex"), "True");
    EXPECT_EQ(config.text("mpirun_ccl"), "1");
    EXPECT_THAT(config.notes, IsEmpty());
}

TEST(AccelerateConfig, NamesLineAndWhatWasExpected) {
    EXPECT_EQ(error_of("num_processes: two\n"),
              "c.yaml:2: num_processes: expected a whole number, auto, gpu or cpu, not \"two\"");
    EXPECT_EQ(error_of("use_cpu: maybe\n"), "c.yaml:2: use_cpu: expected true or false, not \"maybe\"");
    EXPECT_EQ(error_of("mixed_precision: int8\n"),
              "c.yaml:2: mixed_precision: expected one of no, fp16, bf16, fp8, not \"int8\"");
    EXPECT_EQ(error_of("main_process_port: [1]\n"),
              "c.yaml:2: main_process_port: expected a whole number, not \"a list\"");
    EXPECT_EQ(error_of("gpu_ids: {a: 1}\n"), "c.yaml:2: gpu_ids: expected a text, not \"a section\"");
    EXPECT_THAT(error_of("mixed_precision: bf16\u00A0\n"), HasSubstr("; character 5 is U+00A0"));
    EXPECT_THAT(error_of("\u00A0num_machines: 1\n"),
                HasSubstr("no such key; character 1 is U+00A0; did you mean num_machines?"));
}

TEST(AccelerateConfig, LeavesFaultsInSectionsToTheLaunch) {
    const AccelerateConfig config = config_of(
        "distributed_type: MULTI_GPU\n"
        "fsdp_config:\n"
        "  fsdp_min_num_params: many\n"
        "fp8_config:\n"
        "  override_linear_precision: [true]\n"
        "megatron_lm_config:\n"
        "  megatron_lm_gradient_clipping: auto\n"
        "deepspeed_config: ds.json\n");
    std::vector<std::string> messages;
    for (const AccelerateConfig::Fault& fault : config.faults) {
        messages.push_back(fault.message);
    }
    EXPECT_THAT(
        messages,
        ElementsAre("c.yaml:3: fsdp_min_num_params: expected a whole number, not \"many\"",
                    "c.yaml:5: override_linear_precision: expected three values, each true or false, not \"a list\"",
                    "c.yaml:7: megatron_lm_gradient_clipping: expected a number, not \"auto\"",
                    "c.yaml:8: deepspeed_config: expected a section of keys, not \"ds.json\""));
}

// Each is what accelerate 1.16 takes it for, or what it must mean where that fails.
TEST(AccelerateConfig, SpellingsOfOneValue) {
    struct Row {
        const char* key;
        std::vector<const char*> written;
        const char* value;
    };
    for (const Row& row :
         std::vector<Row>{{"distributed_type", {"FSDP", "fsdp", "Fsdp", "'FSDP'"}, "FSDP"},
                          {"distributed_type", {"NO", "'NO'", "no", "No"}, "NO"},
                          {"compute_environment", {"LOCAL_MACHINE", "local_machine"}, "LOCAL_MACHINE"},
                          {"mixed_precision", {"no", "'no'", "NO", "\"No\""}, "no"},
                          {"mixed_precision", {"bf16", "BF16", "' bf16 '"}, "bf16"},
                          {"rdzv_backend", {"c10d", "C10D"}, "c10d"},
                          {"num_processes", {"2", "'2'", "+2", "2.0", "0x2", "\"2\u00A0\"", "2e0", "02.0"}, "2"},
                          {"num_processes", {"auto", "Auto", "'AUTO'"}, "auto"},
                          {"num_processes", {"8", "08", "'08'", "8.", "0b1000"}, "8"},
                          {"main_process_port", {"29500", "29_500", "'29500'", "029500", "2.95e4"}, "29500"},
                          {"fp8_override_linear_precision",
                           {"[true, false, false]", "(true, false, false)", "'True,no,0'", "(True,False,False)"},
                           "True,False,False"},
                          {"use_cpu", {"true", "yes", "on", "True"}, "True"},
                          {"debug", {"false", "NO", "off"}, "False"},
                          {"gpu_ids", {"0,1", "'0,1'", "[0, 1]", "\n- 0\n- 1"}, "0,1"}}) {
        for (const char* written : row.written) {
            const bool fp8 = std::string(row.key).starts_with("fp8_");
            const std::string section = fp8 ? "fp8_config:\n  " : "";
            const std::string type = row.key == std::string("distributed_type") ? "" : "distributed_type: FSDP\n";
            EXPECT_EQ(config_of(type + section + row.key + ": " + written + "\n").text(row.key), row.value) << written;
        }
    }
    EXPECT_EQ(error_of("num_processes: 010\n"),
              "c.yaml:2: num_processes: \"010\" is 8 in YAML, because of its leading 0; write 8 or 10");
    EXPECT_EQ(error_of("num_processes: 2.5\n"),
              "c.yaml:2: num_processes: expected a whole number, auto, gpu or cpu, not \"2.5\"");
}

TEST(AccelerateConfig, DeepspeedsWorkersKnowOneWordForTrue) {
    for (const char* written : {"true", "yes", "'yes'", "'1'", "1", "'TRUE'", "\"on\""}) {
        const std::string text = "distributed_type: DEEPSPEED\ndeepspeed_config:\n  zero3_save_16bit_model: ";
        const std::string value = config_of(text + written + "\n").text("zero3_save_16bit_model");
        EXPECT_EQ(with_letters(value, AccelerateCase::kLower), "true") << written;
    }
}

TEST(AccelerateConfig, NamesUnknownKeys) {
    EXPECT_EQ(error_of("num_procesess: 2\n"), "c.yaml:2: num_procesess: no such key; did you mean num_processes?");
    EXPECT_THAT(error_of("fsdp_confg: {}\n"), HasSubstr("did you mean fsdp_config?"));
    EXPECT_EQ(error_of("max_restarts: 2\n"), "c.yaml:2: max_restarts: no such key");  // a flag only
    EXPECT_THAT(error_of("fsdp_version: 2\n"), HasSubstr("no such key"));             // in its section only
    EXPECT_THAT(config_of("distributed_type: FSDP\nfsdp_config:\n  fsdp_backward_prefetch_policy: X\n").notes,
                ElementsAre("c.yaml:3: fsdp_backward_prefetch_policy: no such key in fsdp_config, so it has no effect; "
                            "did you mean fsdp_backward_prefetch?"));
}

TEST(AccelerateConfig, RefusesWhatIsNoLaunchHere) {
    EXPECT_THAT(error_of("compute_environment: AMAZON_SAGEMAKER\nec2_instance_type: x\n"),
                StartsWith("c.yaml:2: compute_environment: SageMaker jobs are started by its SDK"));
    EXPECT_THAT(read_accelerate_config("distributed_type: tpu\n", "c.yaml", run::yaml_module).error().message,
                StartsWith("c.yaml:1: distributed_type: " + messages::kNoTpus));
    EXPECT_THAT(read_accelerate_config("num_processes: 2\n", "c.yaml", run::yaml_module).error().message,
                HasSubstr("no distributed_type"));
    EXPECT_THAT(read_accelerate_config("", "c.yaml", run::yaml_module).error().message,
                HasSubstr("expected lines KEY: VALUE"));
}

TEST(AccelerateConfig, SaysWhyYamlCannotBeRead) {
    const YamlSource missing = [] {
        return fail("reading YAML needs a module");
    };
    EXPECT_EQ(read_accelerate_config("a: 1", "c.yaml", missing).error().message, "c.yaml: reading YAML needs a module");
    EXPECT_THAT(read_accelerate_config("a: 1", "c.yaml", {}).error().message, HasSubstr("use JSON"));
    EXPECT_TRUE(read_accelerate_config("{\"distributed_type\": \"NO\"}", "c.json", missing));
}

TEST(AccelerateConfig, LooksWhereTheToolLooks) {
    const std::string end = "/accelerate/default_config.yaml";
    EXPECT_EQ(default_accelerate_config({"HOME=/me"}), "/me/.cache/huggingface" + end);
    EXPECT_EQ(default_accelerate_config({"HOME=/me", "XDG_CACHE_HOME=/c"}), "/c/huggingface" + end);
    EXPECT_EQ(default_accelerate_config({"HOME=/me", "XDG_CACHE_HOME=/c", "HF_HOME=~/hf"}), "/me/hf" + end);
}

}  // namespace
}  // namespace ddl::plan
