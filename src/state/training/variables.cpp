#include "state/training/variables.hpp"

#include <algorithm>

#include "base/concat.hpp"
#include "base/secrets.hpp"
#include "base/text.hpp"
#include "state/format/checksum.hpp"
#include "state/training/arguments.hpp"

namespace ddl::state {
namespace {

// The variables of launchers, schedulers and terminals, which never count as settings of a training. A "*" stands for
// any ending. SM_* is not listed as a whole, because SageMaker passes hyperparameters as SM_HP_*.
// docs/reference/snapshots.md has the same list.
constexpr std::string_view kExemptVariables =
    "DDLAUNCH_* DDL_* PET_* TORCHELASTIC_* TORCH_NCCL_* TORCH_TCPSTORE_* NCCL_* GLOO_* OMP_* HOROVOD_* "
    "RANK WORLD_SIZE LOCAL_RANK LOCAL_SIZE LOCAL_WORLD_SIZE GROUP_RANK GROUP_WORLD_SIZE ROLE_NAME ROLE_RANK "
    "ROLE_WORLD_SIZE CROSS_RANK CROSS_SIZE NODE_RANK NODE_COUNT NPROC_PER_NODE MASTER_ADDR MASTER_PORT "
    "CUDA_VISIBLE_DEVICES NVIDIA_VISIBLE_DEVICES HIP_VISIBLE_DEVICES ROCR_VISIBLE_DEVICES LD_PRELOAD PYTHONPATH "
    "PYTHONHASHSEED OMPI_* PMI_* PMIX_* MPI_* I_MPI_* MV2_* PALS_* JSM_* FLUX_JOB_* FLUX_TASK_* FLUX_URI "
    "SLURM* PBS_* LSB_* LSF_* SGE_* PE_HOSTFILE JOB_ID NSLOTS NHOSTS NCPUS "
    "AWS_BATCH_* AZUREML_* KUBERNETES_* JOB_COMPLETION_INDEX VC_TASK_INDEX SKYPILOT_* CLUSTER_SPEC SM_CURRENT_HOST "
    "SM_HOSTS TRAINING_JOB_* HOST HOSTNAME TMPDIR "
    "TERM TERM_PROGRAM* COLORTERM COLUMNS LINES NO_COLOR FORCE_COLOR CLICOLOR* TMUX* STY DISPLAY SSH_* SHLVL OLDPWD _";
constexpr std::uint64_t kUncompared = UINT32_MAX;
// This bit is set in the digest of a value from which the host's name was removed.
constexpr std::uint64_t kHadHost = 1U << 25U;

}  // namespace

bool may_be_setting(std::string_view name) {
    const auto fits = [name](std::string_view listed) {
        return listed.ends_with('*') ? name.starts_with(listed.substr(0, listed.size() - 1)) : name == listed;
    };
    return !is_credential(name, "") && std::ranges::none_of(split(kExemptVariables, ' '), fits);
}

// The value may be a password, so the digest must not reveal it. Hashing many times makes each guess slow, and the
// digest has only 24 bits, so that many wrong guesses match it too.
std::uint64_t digest_of_value(std::string_view name, const std::string& value, const std::vector<std::string>& hosts) {
    std::string rest = value;
    for (const std::string& host : hosts) {
        rest = without_word(std::move(rest), host);
    }
    if (is_credential(name, value) || (rest != value && rest.find_first_not_of("?:,0123456789") == std::string::npos)) {
        return kUncompared;
    }
    // Inside a longer value only this host's name is left out, and only if it has a digit. An ordinary word would be
    // left out on one host and not on the next, which gives other digests.
    const std::string& own = hosts.front();
    const bool has_digit = own.find_first_of("0123456789") != std::string::npos;
    const std::string lasting =
        has_digit ? without_word(without_word(value, own), own.substr(0, own.find('.'))) : value;
    constexpr int kRounds = 100'000;
    constexpr std::uint64_t kDigests = 1U << 24U;
    std::uint64_t word = checksum_of(concat({name, "=", lasting}));
    for (int round = 0; round < kRounds; ++round) {
        word = checksum_of(std::to_string(word));
    }
    return 1 + (word % kDigests) + (lasting != value ? kHadHost : 0);
}

std::vector<std::string> changed_variables(const TrainingRecord& earlier, const VariableLookup& present) {
    std::vector<std::string> names;
    for (const Variable& variable : earlier.origin.variables) {
        const bool is_compared = may_be_setting(variable.name) && variable.value_digest != kUncompared;
        const std::uint64_t now = is_compared ? present(variable.name) : kUncompared;
        // Releases up to 0.6.0 left the host's name in the value.
        const bool is_comparable = now != kUncompared && ((now & kHadHost) == 0 || earlier.profile.keeps_seed);
        if (is_comparable && now != variable.value_digest) {
            names.push_back(variable.name);
        }
    }
    return names;
}

std::string change_text(std::vector<std::string> names) {
    constexpr std::size_t kMaxShownNames = 8;
    if (names.empty()) {
        return "";
    }
    if (names.size() > kMaxShownNames) {
        names.resize(kMaxShownNames);
        names.back() = "...";
    }
    return names.size() == 1 ? concat({"the environment variable ", names.front(), " has changed"})
                             : concat({"the environment variables ", join(names, ", "), " have changed"});
}

}  // namespace ddl::state
