#include "plan/schedulers/step_options.hpp"

#include <algorithm>
#include <array>
#include <span>
#include <string_view>
#include <utility>

#include "base/message.hpp"
#include "base/text.hpp"
#include "plan/flags/flag_table.hpp"
#include "plan/mpi_variables.hpp"
#include "plan/subcommand_table.hpp"
#include "plan/typed_text.hpp"

namespace ddl::plan {
namespace {

// srun's options for a step, from its manual. An entry is NAME or LETTER:NAME. The letters m, q, r, t and v are missing
// because they are ddlaunch's, and x because it is mpirun's.
constexpr std::string_view kSrunWithValue =
    "A:account C:constraint D:chdir G:gpus J:job-name N:nodes W:wait c:cpus-per-task e:error i:input n:ntasks o:output "
    "p:partition w:nodelist cpu-bind cpu-freq cpus-per-gpu distribution export gpu-bind gpu-freq gpus-per-node "
    "gpus-per-socket gpus-per-task gres gres-flags het-group hint mem mem-bind mem-per-cpu mem-per-gpu mpi network "
    "ntasks-per-core ntasks-per-gpu ntasks-per-node ntasks-per-socket open-mode qos task-epilog task-prolog "
    "tasks-per-node threads-per-core time tres-bind tres-per-task";
// These may have a value only in the same word.
constexpr std::string_view kSrunSwitches =
    "K:kill-on-bad-exit O:overcommit k:no-kill l:label u:unbuffered exact exclusive overlap propagate resv-ports whole";
// No option of mpirun that is unknown here begins with one of these letters, so any text may follow them, as in -wNODE.
constexpr std::string_view kLettersWithText = "ACDGJw";

// An option of Open MPI's or MPICH's mpirun, which may be written with one dash or two.
struct MpirunOption {
    std::string_view name;
    std::size_t values;
    std::string_view for_srun;  // If this is empty, translate() knows the option, or it only makes mpirun print more.
};
constexpr auto kMpirunOptions = std::to_array<MpirunOption>({{"np", 1, "--ntasks"},
                                                             {"npernode", 1, "--ntasks-per-node"},
                                                             {"ppn", 1, "--ntasks-per-node"},
                                                             {"wd", 1, "--chdir"},
                                                             {"wdir", 1, "--chdir"},
                                                             {"oversubscribe", 0, "--overcommit"},
                                                             {"tag-output", 0, "--label"},
                                                             {"bind-to", 1, ""},
                                                             {"map-by", 1, ""},
                                                             {"x", 1, ""},
                                                             {"genv", 2, ""},
                                                             {"mca", 2, ""},
                                                             {"allow-run-as-root", 0, ""},
                                                             {"display-allocation", 0, ""},
                                                             {"display-map", 0, ""},
                                                             {"print-rank-map", 0, ""},
                                                             {"report-bindings", 0, ""}});

// Returns the long name of the option in `list` that has this name or letter, or an empty string.
std::string long_name(std::string_view list, std::string_view name) {
    for (const std::string_view entry : split(list, ' ')) {
        const std::vector<std::string_view> names = split(entry, ':');
        if (std::ranges::count(names, name) > 0) {
            return "--" + std::string(names.back());
        }
    }
    return "";
}

std::string cpu_binding_of(std::string_view target) {
    const std::string_view unit = target.substr(0, target.find(':'));
    if (unit == "none") {
        return "none";
    }
    if (unit == "socket" || unit == "package") {
        return "sockets";
    }
    return unit == "numa" ? "ldoms" : unit == "hwthread" ? "threads" : "cores";
}

bool names_subcommand(const std::string& word) {
    return word == "run" || word == "launch" || word == "help" ||
           std::ranges::count(kSubcommands, word, &SubcommandInfo::name) > 0;
}

// ddlaunch's own --export lists only the names of variables.
bool is_export_of_srun(std::string_view value) {
    return std::ranges::any_of(split(value, ','), [](std::string_view entry) {
        return entry == "ALL" || entry == "NONE" || entry.find('=') != std::string_view::npos;
    });
}

class OptionReader {
public:
    explicit OptionReader(std::span<const std::string> args) : rest_(args) {
    }

    // Reads up to the program's name. Returns false if the command is left to ddlaunch's own parser.
    Result<bool> read() {
        while (!names_hosts_ && !rest_.empty() && rest_.front().starts_with('-') && rest_.front() != "--") {
            const std::string word = next();
            if (!take(word)) {
                return has_taken_ ? Result<bool>(refuse(word)) : Result<bool>(false);
            }
        }
        if (has_taken_ && !names_hosts_ && std::ranges::count(rest_, ":") > 0) {
            return fail_with_remedy("ddlaunch runs one program, so it cannot take a second one behind \":\"",
                                    "use srun --multi-prog, with ddlaunch in front of each program");
        }
        return has_taken_ && !names_hosts_;
    }

    [[nodiscard]] StepOptions options() const {
        StepOptions options{for_srun_, is_mpirun_};
        for (std::string& option : options.for_srun) {
            if (is_mpirun_ && option.starts_with("--nodes=")) {  // To Open MPI, -N means the ranks on each node.
                option.replace(0, option.find('='), "--ntasks-per-node");
            }
        }
        return options;
    }

    // mpirun serves MPI to every program, also to one behind a script. A typed --mpi comes later, and so wins.
    [[nodiscard]] std::vector<std::string> own_args() const {
        std::vector<std::string> args(is_mpirun_ ? 1 : 0, "--mpi=on");
        args.insert(args.end(), own_.begin(), own_.end());
        // To srun, the name of a subcommand is a program. Every system has two such programs in PATH, where ddlaunch
        // looks for these names only with --no-python.
        if (!rest_.empty() && names_subcommand(rest_.front())) {
            args.emplace_back(rest_.front() == "env" || rest_.front() == "test" ? "--no-python" : "--");
        }
        args.insert(args.end(), rest_.begin(), rest_.end());
        return args;
    }

private:
    // ddlaunch's flags come first among words with two dashes, because --np abbreviates --nproc-per-node. They come
    // second among the others, because -mca is not -m.
    bool take(const std::string& word) {
        const bool is_long = word.starts_with("--");
        const std::size_t equals = word.find('=');
        const std::string name = dashed(word.substr(0, equals).substr(is_long ? 2 : 1));
        attached_ = equals == std::string::npos ? std::nullopt : std::optional(word.substr(equals + 1));
        if (name.empty()) {
            return false;
        }
        const bool is_taken =
            is_long ? keep_own(word, name) || take_mpirun(name) : take_mpirun(name) || keep_own(word, name);
        return is_taken || take_srun(word, name);
    }

    [[nodiscard]] unexpected<Error> refuse(const std::string& word) const {
        const std::string option = printable(word.substr(0, word.find('=')));
        if (rest_.empty()) {
            return fail(option + ": no program follows this option");
        }
        return fail_with_remedy(option + ": no such flag",
                                "if it is an option of srun, keep srun and put ddlaunch behind it");
    }

    std::string next() {
        return std::exchange(rest_, rest_.subspan(1)).front();
    }

    std::string next_value() {
        return attached_ ? *std::exchange(attached_, std::nullopt) : next();
    }

    [[nodiscard]] bool has_values(std::size_t count) const {
        return count <= rest_.size() + (attached_ ? 1 : 0);
    }

    // Both launchers have --mpi and --export, so there the value decides. Both have --exclude too, which is srun's only
    // if the command has another option of srun's.
    bool keep_own(const std::string& word, const std::string& name) {
        std::vector<Flag> flags = word.starts_with("--") ? flags_for_name(name) : std::vector<Flag>();
        if (const std::optional<Flag> letter = flag_for_letter(word[1])) {
            flags = {*letter};
        }
        if (flags.size() != 1) {
            return false;
        }
        names_hosts_ = names_hosts_ || flags.front() == Flag::kHostfile || flags.front() == Flag::kLauncher;
        const bool takes_next = info(flags.front()).takes_value() && !rest_.empty() &&
                                (word.starts_with("--") ? !attached_ : word.size() == 2);
        const std::string value = takes_next ? rest_.front() : attached_.value_or("");
        if ((flags.front() == Flag::kMpi && !parse_mpi(value)) ||
            (flags.front() == Flag::kExport && is_export_of_srun(value))) {
            return false;
        }
        if (name == "exclude" && (takes_next || attached_)) {
            for_srun_.push_back("--exclude=" + next_value());
            return true;
        }
        own_.push_back(word);
        if (takes_next) {
            own_.push_back(next());
        }
        return true;
    }

    bool take_srun(const std::string& word, std::string name) {
        if (!word.starts_with("--")) {
            name = word.substr(1, 1);
            attached_ = word.size() > 2 ? std::optional(word.substr(2)) : std::nullopt;
            if (attached_ && !is_digit(attached_->front()) && kLettersWithText.find(name) == std::string_view::npos) {
                return false;
            }
        }
        if (const std::string option = long_name(kSrunWithValue, name); !option.empty() && has_values(1)) {
            for_srun_.push_back(option + "=" + next_value());
        } else if (const std::string other = long_name(kSrunSwitches, name); !other.empty()) {
            for_srun_.push_back(attached_ ? other + "=" + *attached_ : other);
        } else {
            return false;
        }
        return has_taken_ = true;
    }

    bool take_mpirun(const std::string& name) {
        const auto* const option = std::ranges::find(kMpirunOptions, name, &MpirunOption::name);
        if (option == kMpirunOptions.end() || !has_values(option->values)) {
            return false;
        }
        const std::string first = option->values > 0 ? next_value() : "";
        if (option->for_srun.empty()) {
            translate(name, first, option->values > 1 ? next() : "");
        } else {
            for_srun_.push_back(std::string(option->for_srun) + (option->values > 0 ? "=" + first : ""));
        }
        is_mpirun_ = is_mpirun_ || name != "oversubscribe";  // srun has that option too
        return has_taken_ = true;
    }

    // srun passes on all variables, so -x needs no translation unless it gives a value.
    void translate(const std::string& name, const std::string& first, const std::string& second) {
        if (name == "bind-to") {
            for_srun_.push_back("--cpu-bind=" + cpu_binding_of(first));
        } else if (name == "map-by") {
            translate_mapping(split(first, ':'));
        } else if (name == "x" && first.find('=') != std::string::npos) {
            own_.push_back("--env=" + first);
        } else if (name == "genv" || name == "mca") {
            own_.push_back("--env=" + std::string(name == "mca" ? "OMPI_MCA_" : "") + first + "=" + second);
        }
    }

    // Translates a mapping such as "ppr:4:node:PE=8". Within a node, the order of the ranks is left to Slurm.
    void translate_mapping(const std::vector<std::string_view>& parts) {
        if (parts.size() > 2 && parts[0] == "ppr" && (parts[2] == "node" || parts[2] == "socket")) {
            for_srun_.push_back("--ntasks-per-" + std::string(parts[2]) + "=" + std::string(parts[1]));
        } else if (parts[0] == "node") {
            for_srun_.emplace_back("--distribution=cyclic");
        }
        for (const std::string_view part : parts) {
            if (starts_with_any(part, {"PE=", "pe="})) {
                for_srun_.push_back("--cpus-per-task" + std::string(part.substr(2)));
            }
        }
    }

    std::span<const std::string> rest_;
    std::optional<std::string> attached_;  // The value in the word that is being read, until it is used.
    std::vector<std::string> own_;
    std::vector<std::string> for_srun_;
    bool has_taken_ = false;
    bool is_mpirun_ = false;
    bool names_hosts_ = false;
};

}  // namespace

std::optional<std::string> StepOptions::value(const std::string& name) const {
    const auto last = std::find_if(for_srun.rbegin(), for_srun.rend(),
                                   [&name](const std::string& option) { return option.starts_with(name + "="); });
    return last == for_srun.rend() ? std::nullopt : std::optional(last->substr(name.size() + 1));
}

Result<std::optional<StepOptions>> take_step_options(std::vector<std::string>& args) {
    OptionReader reader({args.begin() + 1, args.end()});
    const Result<bool> has_options = reader.read();
    if (!has_options) {
        return unexpected(has_options.error());
    }
    if (!*has_options) {
        return std::optional<StepOptions>();
    }
    std::vector<std::string> own = reader.own_args();
    own.insert(own.begin(), args.front());
    args = std::move(own);
    return std::optional(reader.options());
}

}  // namespace ddl::plan
