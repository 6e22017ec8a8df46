// What was asked for, before anything is understood: one text per flag, with where it came from.
//
// Filled by cli from argv, PET_*, DDL_* and --config FILE; read by make_plan(), which alone knows the grammar of the
// values, so that a bad one is reported in the same way wherever it came from. A value is absent when nobody gave one:
// defaults are make_plan()'s. Holds no host facts.
#pragma once

#include <array>
#include <optional>
#include <string>
#include <utility>
#include <vector>

#include "base/result.hpp"
#include "plan/flags/flag_table.hpp"
#include "plan/hosts/hostfile.hpp"
#include "plan/launch_plan.hpp"

namespace ddl::plan {

struct Setting {
    std::string text;    // "1" for a switch that is on, "0" for one that a variable switched off
    std::string origin;  // "--nnodes", "PET_NNODES" or "job.conf:3: nnodes": what to blame
    bool typed = true;   // on the command line, not by a variable or in a file
    bool in_file = false;

    friend bool operator==(const Setting&, const Setting&) = default;
};

class Requested {
public:
    void set(Flag flag, Setting setting) {
        settings_[static_cast<std::size_t>(flag)] = std::move(setting);
    }
    void unset(Flag flag) {
        settings_[static_cast<std::size_t>(flag)].reset();
    }
    [[nodiscard]] const std::optional<Setting>& operator[](Flag flag) const {
        return settings_[static_cast<std::size_t>(flag)];
    }
    [[nodiscard]] std::string text(Flag flag) const {  // empty where nobody gave one
        return (*this)[flag] ? (*this)[flag]->text : std::string();
    }
    [[nodiscard]] bool is_on(Flag flag) const {
        return (*this)[flag].has_value() && (*this)[flag]->text == "1";
    }
    [[nodiscard]] bool is_typed(Flag flag) const {
        return (*this)[flag].has_value() && (*this)[flag]->typed;
    }
    [[nodiscard]] bool is_in_file(Flag flag) const {
        return (*this)[flag].has_value() && (*this)[flag]->in_file;
    }
    [[nodiscard]] bool is_variable(Flag flag) const {
        return (*this)[flag].has_value() && !is_typed(flag) && !is_in_file(flag);
    }

    std::vector<std::string> program;  // script, module or program, then its arguments; untouched
    std::size_t separator = 0;         // where it has a `--` that torchrun drops; 0: nowhere
    Macros macros = Macros::kOwn;
    bool has_added_rank_argument = false;  // see Program
    bool says_torchrun = false;  // or torch.distributed.launch: what the line leaves out has torchrun's defaults

    // If the line is refused, this error is reported in place of any other; see missing_value.hpp.
    std::optional<Error> lost_value;

    // What another launcher's line (plan/launchers/foreign_line.hpp) adds to the flags.
    WorkerVariables worker_variables = WorkerVariables::kTorchrun;
    std::vector<HostSlots> hosts;             // chosen already, to be reached from here; empty: see --hostfile
    std::vector<Variable> environment;        // for every worker
    std::vector<Variable> inherited;          // as if it had been in our own environment
    std::vector<Variable> deepspeed_env;      // for `hosts`, each of which expands the values
    std::string command_line;                 // as it was typed, where our flags do not say it
    bool one_without_gpus = false;            // --nproc-per-node=gpu means 1 where there is none
    std::string gpu_for_each;                 // who wants a GPU for each worker, "--multi_gpu"; empty: nobody
    std::string alone_flag = "--standalone";  // what to type for this node alone
    std::vector<std::string> notes;

private:
    std::vector<std::optional<Setting>> settings_{flag_table().size()};
};

}  // namespace ddl::plan
