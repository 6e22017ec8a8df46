#include "plan/schedulers/slurm_variables.hpp"

#include <algorithm>
#include <array>
#include <cctype>

#include "base/text.hpp"
#include "plan/launchers/launcher_line.hpp"
#include "plan/program/program_check.hpp"
#include "plan/program/python_call.hpp"
#include "plan/typed_text.hpp"

namespace ddl::plan {
namespace {

// Whether the script reads a variable that its launcher has set. It does not if it first assigns to the variable, as in
// os.environ["RANK"] = os.environ["SLURM_PROCID"].
bool reads_variable(std::string_view script, const std::string& name) {
    for (const std::string_view line : split(script, '\n')) {
        const std::size_t at = std::min(line.find('"' + name + '"'), line.find('\'' + name + '\''));
        if (at != std::string_view::npos && !trim(line).starts_with('#')) {
            const std::string_view rest = line.substr(at + name.size() + 2);
            const std::string_view behind_index = rest.starts_with(']') ? trim(rest.substr(1)) : "";
            return !behind_index.starts_with('=') || behind_index.starts_with("==");
        }
    }
    return false;
}

bool is_script_name(std::string_view argument) {
    return argument.ends_with(".py");
}

// SLURM_NTASKS alone does not count, because scripts for one task on each node read it as the number of nodes.
bool reads_only_slurms_rank(std::string_view script) {
    return (reads_variable(script, "SLURM_PROCID") || reads_variable(script, "SLURM_LOCALID")) &&
           !reads_variable(script, "RANK") && !reads_variable(script, "LOCAL_RANK");
}

bool is_shell_name(std::string_view argument) {
    constexpr std::array<std::string_view, 7> kShells = {"sh", "bash", "dash", "ksh", "zsh", "csh", "tcsh"};
    return std::ranges::count(kShells, argument.substr(argument.rfind('/') + 1)) > 0;
}

// Whether a line of shell code names Python, a Python script or a launcher such as torchrun. $PYTHON counts too.
bool line_names_python(std::string_view line) {
    std::string words = lower_case(line);
    const auto is_separator = [](unsigned char c) {
        return std::isalnum(c) == 0 && c != '.' && c != '_' && c != '-';
    };
    std::ranges::replace_if(words, is_separator, ' ');
    return std::ranges::any_of(split(words, ' '), [](std::string_view word) {
        // DeepSpeed's short name is too common as a name of other things.
        return is_python_name(word) || is_script_name(word) || (word != "ds" && launcher_of_file(word));
    });
}

bool code_names_python(std::string_view code) {
    return std::ranges::any_of(split(code, '\n'), [](std::string_view line) {
        return !trim(line).starts_with('#') && line_names_python(line);
    });
}

std::string text_or_nothing(const std::string& path, const HostFacts& host) {
    return host.read_file ? host.read_file(path).value_or("") : "";
}

// Returns the text of the program if it begins with "#!", and an empty string otherwise.
std::string text_of_script(const std::string& name, const HostFacts& host) {
    const bool is_path = name.find('/') != std::string::npos;
    const std::string path = is_path ? name : find_in_path(host, lookup(host.environment, "PATH").value, name);
    return !path.empty() && host.probe(path).first_bytes.starts_with("#!") ? text_or_nothing(path, host) : "";
}

// Returns the code that a shell among the arguments runs: the arguments behind that shell, and the script they name.
std::string code_for_shell(const std::vector<std::string>& argv, const HostFacts& host) {
    const auto shell = std::ranges::find_if(argv, is_shell_name);
    if (shell == argv.end()) {
        return "";
    }
    const auto script = std::find_if(shell + 1, argv.end(), [&host](const std::string& argument) {
        return !argument.starts_with('-') && host.probe(argument).exists;
    });
    return join({shell, argv.end()}, "\n") + "\n" + (script == argv.end() ? "" : text_or_nothing(*script, host));
}

}  // namespace

bool runs_python(const Program& program) {
    return !program.python_source.empty() || is_script_name(program.target) ||
           std::ranges::any_of(program.argv, is_python_name);
}

bool expects_slurm_variables(const Program& program, bool is_alone, const HostFacts& host) {
    if (runs_python(program)) {
        const auto named = std::ranges::find_if(program.argv, is_script_name);
        return reads_only_slurms_rank(text_or_nothing(named == program.argv.end() ? program.target : *named, host));
    }
    if (program.argv.empty()) {  // The program has been refused.
        return false;
    }
    const std::string script = text_of_script(program.argv.front(), host);
    if (line_names_python(split(script, '\n').front())) {
        return reads_only_slurms_rank(script);
    }
    const std::string shell_code = script + code_for_shell(program.argv, host);
    return shell_code.empty() || (!is_alone && !code_names_python(shell_code));
}

}  // namespace ddl::plan
