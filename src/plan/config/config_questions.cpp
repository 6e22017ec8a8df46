#include "plan/config/config_questions.hpp"

#include <algorithm>
#include <utility>

#include "base/text.hpp"
#include "plan/flags/grammar.hpp"
#include "plan/quoted.hpp"
#include "plan/shell_words.hpp"

namespace ddl::plan {

namespace {

using Check = std::function<Result<void>(const std::string&)>;

// What a parser of the grammar thinks of an answer.
template <class Parse>
Check by(Parse parse) {
    return [parse](const std::string& answer) -> Result<void> {
        const auto parsed = parse(answer);
        return parsed ? Result<void>() : unexpected(parsed.error());
    };
}

Check one_of(std::vector<std::string> choices) {
    return [choices = std::move(choices)](const std::string& answer) -> Result<void> {
        const bool known = std::find(choices.begin(), choices.end(), answer) != choices.end();
        return known ? Result<void>() : fail(quoted(answer) + " is not one of " + join(choices, ", "));
    };
}

Result<void> check_workers(const std::string& answer) {
    if (answer == "auto" || answer == "gpu" || answer == "cpu") {
        return {};
    }
    const Result<int> count = parse_count(answer, 1, kMaxWorkersPerNode);
    return count ? Result<void>() : fail(count.error().message + "; or auto, gpu, cpu");
}

Result<void> check_meeting_point(const std::string& answer) {
    const Result<std::vector<Endpoint>> endpoints = parse_endpoints(answer, 29'400);
    if (!endpoints) {
        return unexpected(endpoints.error());
    }
    return is_loopback_host(endpoints->front().host)
               ? fail(quoted(answer) +
                      " would make each machine connect to itself; give a name or address that all can reach")
               : Result<void>();
}

Result<void> anything(const std::string& /*answer*/) {
    return {};
}

class Interview {
public:
    Interview(const Person& person, std::string host_name) : person_(person), host_name_(std::move(host_name)) {
    }

    Result<std::vector<ConfigLine>> hold() {
        ask_machines();
        ask_workers();
        ask_variables();
        if (ended_) {
            return fail("the input ended before the last question; nothing was written");
        }
        return std::move(lines_);
    }

private:
    std::string ask(const std::string& question, const std::string& fallback, const Check& check) {
        while (!ended_) {
            const std::optional<std::string> line = person_.ask(question + " [" + fallback + "]: ");
            ended_ = !line;
            const std::string typed(trim(line.value_or("")));
            const std::string answer = typed.empty() ? fallback : typed;
            const Result<void> good = answer.empty() ? Result<void>() : check(answer);
            if (good) {
                return answer;
            }
            person_.tell("  " + good.error().message);
        }
        return fallback;
    }

    // An answer that is nothing leaves the flag out.
    std::string set(Flag flag, const std::string& question, const std::string& fallback, const Check& check) {
        std::string answer = ask(question, fallback, check);
        if (!answer.empty()) {
            lines_.push_back({flag, answer, 0});
        }
        return answer;
    }

    void ask_machines() {
        const std::string where =
            ask("Where will it run?\n"
                "  one    on one machine\n"
                "  hand   on several; you start the same command on each\n"
                "  ssh    on several; one command starts all of them by ssh\n"
                "  slurm  on the nodes of a Slurm job, by srun\n"
                "Your choice",
                "one", one_of({"one", "hand", "ssh", "slurm"}));
        if (where == "ssh") {
            set(Flag::kHostfile, "Which file lists the machines, in lines like: node1 slots=8", "hosts", anything);
            with_hostfile_ = true;
        } else if (where == "hand") {
            ask_meeting();
        } else if (where == "slurm") {
            person_.tell("  Put srun --ntasks-per-node=1 before the command; ddlaunch gets the nodes from Slurm.");
        }
    }

    void ask_meeting() {
        const std::string nodes = set(Flag::kNnodes, "How many machines? A number, or 2:4 for at least 2 and at most 4",
                                      "2", by(parse_node_range));
        set(Flag::kRdzvEndpoint, "Name or address of the machine that the others connect to", host_name_,
            check_meeting_point);
        const Result<NodeRange> range = parse_node_range(nodes);
        if (range && range->min < range->max) {
            set(Flag::kScaleUp, "When should the job add a machine that arrives late? now, at-checkpoint or never",
                "now", one_of({"now", "at-checkpoint", "never"}));
        }
    }

    void ask_workers() {
        if (!with_hostfile_) {  // which says it
            set(Flag::kNprocPerNode,
                "How many workers on each machine? A number, or auto (one per GPU, or per CPU if there is no GPU)",
                "auto", check_workers);
        }
        set(Flag::kMaxRestarts, "How often may the job start again after a failure? 3, or 3/1h for 3 times an hour",
            "0", by(parse_restart_budget));
        set(Flag::kBind,
            "Bind each worker to CPUs near its GPU? none, numa (the whole NUMA node) or cores (its own cores)", "none",
            one_of({"none", "numa", "cores"}));
        if (!set(Flag::kLogDir, "Directory for the workers' log files (Enter for none)", "", anything).empty()) {
            lines_.push_back({Flag::kTee, "3", 0});
        }
    }

    void ask_variables() {
        const Check check = by([](const std::string& text) { return parse_assignment(text, ""); });
        while (
            !ended_ &&
            !set(Flag::kEnv, "A variable for the workers, like NCCL_DEBUG=WARN (Enter to finish)", "", check).empty()) {
        }
    }

    const Person& person_;
    std::string host_name_;
    std::vector<ConfigLine> lines_;
    bool with_hostfile_ = false;
    bool ended_ = false;
};

bool has(const std::vector<ConfigLine>& lines, Flag flag) {
    return std::any_of(lines.begin(), lines.end(), [flag](const ConfigLine& line) { return line.flag == flag; });
}

}  // namespace

Result<std::vector<ConfigLine>> ask_for_config(const Person& person, const std::string& host_name) {
    return Interview(person, host_name).hold();
}

std::vector<ConfigLine> default_config() {
    const Person silent{[](const std::string& /*question*/) { return std::string(); },
                        [](const std::string& /*line*/) {
                        }};
    return ask_for_config(silent, "").value_or(std::vector<ConfigLine>());
}

std::string how_to_use(const std::vector<ConfigLine>& lines, const std::string& path) {
    const std::string command = "ddlaunch --config " + shell_word(path);
    const bool on_each = has(lines, Flag::kRdzvEndpoint) || has(lines, Flag::kMasterAddr);
    return "Start a job" + std::string(on_each ? ", on each machine" : "") + ":  " + command +
           " train.py\nSee what it would do:  " + command + " --dry-run train.py\n";
}

}  // namespace ddl::plan
