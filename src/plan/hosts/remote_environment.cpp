#include "plan/hosts/remote_environment.hpp"

#include <algorithm>
#include <array>
#include <unordered_map>
#include <utility>

#include "base/text.hpp"
#include "plan/config/env_file.hpp"
#include "plan/config/shell_value.hpp"
#include "plan/quoted.hpp"

namespace ddl::plan {

namespace {

constexpr std::string_view kVirtualEnv = "VIRTUAL_ENV";
constexpr std::string_view kPythonPath = "PYTHONPATH";

// Variables of the user's that change what workers do; DeepSpeed's list, and those of Gloo, PyTorch, OpenMP
// and Horovod.
constexpr std::array<std::string_view, 10> kPrefixes = {"NCCL",  "PYTHON", "MLFLOW", "MV2",      "UCX",
                                                        "GLOO_", "TORCH_", "OMP_",   "HOROVOD_", kVirtualEnv};

// On Azure's AISC every host has its own of these, as DeepSpeed knows, too.
constexpr std::string_view kOwnNetworks = "AISC_JOB_NAME";
constexpr std::array<std::string_view, 2> kNetworks = {"NCCL_IB_HCA=", "UCX_NET_DEVICES="};

// Each name once, where it was put last.
class Variables {
public:
    void put(std::string_view name, std::string_view value, bool host_expands = false) {
        const auto [known, is_new] = places_.try_emplace(std::string(name), all_.size());
        if (!is_new) {
            all_[std::exchange(known->second, all_.size())].clear();
        }
        all_.push_back((host_expands ? "$" : "") + std::string(name) + "=" + std::string(value));
    }
    void put(const std::vector<Variable>& variables) {
        for (const Variable& variable : variables) {
            put(variable.name, variable.value);
        }
    }
    std::vector<std::string> take() {
        std::erase(all_, "");
        return std::move(all_);
    }

private:
    std::vector<std::string> all_;  // empty: said again later
    std::unordered_map<std::string, std::size_t> places_;
};

// A script that the hosts read first says which virtual environment is theirs.
void put_by_prefix(const Requested& requested, const HostFacts& host, Variables& variables) {
    const bool own_python = requested[Flag::kVenvScript].has_value();
    const bool own_networks = lookup(host.environment, kOwnNetworks).found;
    for (const std::string_view variable : host.environment) {
        const bool meant = std::any_of(kPrefixes.begin(), kPrefixes.end(), [&](std::string_view prefix) {
            return variable.starts_with(prefix) && !(own_python && prefix == kVirtualEnv);
        });
        const bool own = own_networks && std::any_of(kNetworks.begin(), kNetworks.end(), [&](std::string_view start) {
                             return variable.starts_with(start);
                         });
        const std::size_t equals = variable.find('=');
        if (meant && !own && equals != std::string_view::npos) {
            variables.put(variable.substr(0, equals), variable.substr(equals + 1));
        }
    }
}

Result<void> put_exported(const std::string& names, const HostFacts& host, Variables& variables) {
    for (const std::string_view name : split(names, ',')) {
        const Lookup found = lookup(host.environment, name);
        if (!found.found) {
            return fail("--export: " + quoted(name) +
                        " is not set in this shell; expected variable names, such as A,B");
        }
        variables.put(name, found.value);
    }
    return {};
}

Result<void> put_file(const std::string& path, const HostFacts& host, const RemoteFacts& facts, Variables& variables) {
    const Result<std::string> text = facts.read_file(path);
    if (!text) {
        return fail("--env-file: " + text.error().message + "; expected a file with lines NAME=VALUE");
    }
    const Result<std::vector<Variable>> read = parse_env_file(*text, path, host.environment);
    if (!read) {
        return unexpected(read.error());
    }
    variables.put(*read);
    return {};
}

}  // namespace

Result<std::vector<std::string>> variables_for_hosts(const Requested& requested, const HostFacts& host,
                                                     const RemoteFacts& facts) {
    Variables variables;
    put_by_prefix(requested, host, variables);
    if (requested.worker_variables == WorkerVariables::kDeepspeed) {  // as DeepSpeed: modules beside the script
        const std::string_view before = lookup(host.environment, kPythonPath).value;
        variables.put(kPythonPath, facts.directory + (before.empty() ? "" : ":") + std::string(before));
    }
    const std::optional<Setting>& exported = requested[Flag::kExport];
    if (exported && !exported->text.empty()) {
        if (const Result<void> done = put_exported(exported->text, host, variables); !done) {
            return unexpected(done.error());
        }
    }
    if (const std::optional<Setting>& file = requested[Flag::kEnvFile]) {
        if (const Result<void> done = put_file(file->text, host, facts, variables); !done) {
            return unexpected(done.error());
        }
    }
    for (const Variable& line : requested.deepspeed_env) {
        variables.put(line.name, line.value, needs_expansion(line.value));
    }
    variables.put(requested.inherited);
    variables.put(requested.environment);
    return variables.take();
}

std::string python_for_hosts(const Requested& requested, const HostFacts& host,
                             const std::vector<std::string>& variables, const Program& program) {
    // DeepSpeed's workers run under its own Python, whatever .deepspeed_env says.
    const auto is_from_file = [&requested](std::string_view name) {
        return std::ranges::count(requested.deepspeed_env, name, &Variable::name) > 0 &&
               std::ranges::count(requested.inherited, name, &Variable::name) == 0;
    };
    const auto is_said = [&](std::string_view name) {
        const Lookup there = lookup(variables, name);
        return there.found && !is_from_file(name) && there.value != lookup(host.environment, name).value;
    };
    const bool said = (requested[Flag::kVenvScript] && !is_from_file("PATH")) || is_said("PATH") ||
                      lookup(variables, "$PYTHON_EXEC").found || !lookup(variables, "PYTHON_EXEC").value.empty();
    if (program.python_source.empty() || said) {
        return "";
    }
    // It activates nothing without a PATH.
    return is_said(kVirtualEnv) ? std::string(lookup(variables, kVirtualEnv).value) + "/bin/python"
                                : program.argv.front();
}

std::string path_with_python(const std::vector<std::string>& sent, std::string_view path) {
    const std::string_view python = lookup(sent, "PYTHON_EXEC").value;
    const std::string folder(python.substr(0, python.rfind('/')));
    const std::vector<std::string_view> folders = split(path, ':');
    if (!python.starts_with('/') || folder.empty() || path.empty() || lookup(sent, "PATH").found ||
        std::find(folders.begin(), folders.end(), folder) != folders.end()) {
        return "";
    }
    return folder + ":" + std::string(path);
}

}  // namespace ddl::plan
