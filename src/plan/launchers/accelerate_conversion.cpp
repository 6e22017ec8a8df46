#include "plan/launchers/accelerate_conversion.hpp"

#include <algorithm>
#include <array>
#include <utility>

#include "base/text.hpp"
#include "plan/launchers/accelerate_config.hpp"
#include "plan/launchers/accelerate_line.hpp"

namespace ddl::plan {

namespace {

// What belongs to one machine, to one program, or to the way in which accelerate starts it.
constexpr std::array kLeftOut = {Flag::kNodeRank,    Flag::kRunPath, Flag::kWorkerStore,
                                 Flag::kRdzvBackend, Flag::kQuiet,   Flag::kRdzvEndpoint};

// Not what is in this shell: a launch will see its own.
ForeignFacts without_shell(const ForeignFacts& facts) {
    ForeignFacts bare = facts;
    bare.folder = ".";
    std::erase_if(bare.environment, [](const std::string& variable) {
        return variable.starts_with("OMP_NUM_THREADS=") || variable.starts_with("PYTHONPATH=");
    });
    return bare;
}

// The machine of rank 0, where the others find it; "" for one machine.
std::string meeting_point(const Requested& requested) {
    const std::string host = requested.text(Flag::kMasterAddr);
    return host.empty() ? requested.text(Flag::kRdzvEndpoint)
                        : join({host.find(':') == std::string::npos ? host : "[" + host + "]",
                                requested.text(Flag::kMasterPort)},
                               ":");
}

std::vector<ConfigLine> lines_of(const Requested& requested) {
    std::vector<ConfigLine> lines;
    const std::string endpoint = meeting_point(requested);
    for (const FlagInfo& entry : flag_table()) {
        const bool master = entry.flag == Flag::kMasterAddr || entry.flag == Flag::kMasterPort;
        const bool etcd = entry.flag == Flag::kRdzvBackend && requested.text(entry.flag).starts_with("etcd");
        const bool left_out = !etcd && std::find(kLeftOut.begin(), kLeftOut.end(), entry.flag) != kLeftOut.end();
        if (entry.flag == Flag::kRdzvEndpoint && !endpoint.empty()) {
            lines.push_back({entry.flag, endpoint, 0});
        } else if (requested[entry.flag] && !left_out && !(master && !endpoint.empty())) {
            lines.push_back({entry.flag, requested[entry.flag]->text, 0});
        }
    }
    for (const Variable& variable : requested.environment) {
        lines.push_back({Flag::kEnv, variable.name + "=" + variable.value, 0});
    }
    return lines;
}

}  // namespace

Result<AccelerateConversion> convert_accelerate(std::string file, const ForeignFacts& facts) {
    if (file.empty()) {
        file = default_accelerate_config(facts.environment);
    }
    if (const Result<std::string> text = facts.read_file(file); !text) {
        return fail(text.error().message + "; expected what `accelerate config` writes");
    }
    // A file may leave open which machine this is, and how others are started: a launch says it.
    Result<Requested> requested =
        through_accelerate({"--config_file=" + file, "--machine_rank=0", "--deepspeed_multinode_launcher=standard",
                            "--mpirun_hostfile=", "x"},
                           without_shell(facts));
    if (!requested) {
        return unexpected(requested.error());
    }
    return AccelerateConversion{lines_of(*requested), std::move(requested->notes)};
}

}  // namespace ddl::plan
