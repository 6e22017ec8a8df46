#include "plan/program/program_choice.hpp"

#include <algorithm>
#include <array>
#include <optional>
#include <utility>

#include "base/secrets.hpp"
#include "base/text.hpp"
#include "plan/config/env_file.hpp"
#include "plan/launchers/launcher_line.hpp"
#include "plan/pasted_text.hpp"
#include "plan/placeholders.hpp"
#include "plan/program/program_check.hpp"
#include "plan/program/python_call.hpp"
#include "plan/program/python_choice.hpp"
#include "plan/quoted.hpp"
#include "plan/shell_words.hpp"
#include "plan/subcommand_table.hpp"
#include "plan/template_text.hpp"

namespace ddl::plan {

namespace {

// A file that is to be executed, by the name that it was given by; "" when nothing is wrong with it.
std::string why_not_started(const Asked& asked, const HostFacts& host, const std::string& name) {
    const std::string_view path = asked.variable("PATH", host.environment);
    const bool bare = name.find('/') == std::string::npos;
    const std::string file = bare ? find_in_path(host, path, name) : name;
    if (file.empty() && is_python_name(name) && !find_in_path(host, path, "python3").empty()) {
        return "no such program in PATH; try python3";
    }
    if (file.empty()) {
        return "no such program in PATH; for one in this directory try ./" + name;
    }
    const FileFacts facts = host.probe(file);
    if (!facts.exists || facts.is_directory) {
        return facts.exists ? "is a directory" : "no such file";
    }
    return facts.executable ? why_not_executable(host, file, facts, path) : "is not executable; try chmod +x";
}

Program with_python(Asked& asked, const HostFacts& host, bool module) {
    const std::string& script = asked.program().front();
    const bool may_be_token = !module && ("/" + script).ends_with("/token") && host.read_file;
    if (may_be_token && host.probe(script).exists && !host.probe(script).is_directory &&
        !looks_like_script("token", host.read_file(script).value_or(""))) {  // Python's error would quote the secret
        asked.refuse(quoted(script) + ": looks like a token file, not a script; try --token-file");
    }
    const std::optional<Python> python = find_python(asked, host);
    if (!python) {
        asked.refuse(quoted(asked.program().front()) +
                     ": no python3 or python in PATH to run it with; set PYTHON_EXEC, or try --no-python");
        return {};
    }
    const bool named = python->source == kPythonVariable || asked.given(Flag::kPython);
    if (named && !host.is_another) {
        if (const std::string flaw = why_not_started(asked, host, python->path); !flaw.empty()) {
            asked.refuse(python->source + " (" + printable(python->path) + "): " + flaw);
        }
    }
    Program program{{python->path, "-u"}, python->source};
    if (module) {
        program.argv.emplace_back("-m");
    }
    program.argv.insert(program.argv.end(), asked.program().begin(), asked.program().end());
    program.target = asked.program().front();
    return program;
}

bool has_macro(const std::string& name) {
    constexpr std::array<Macro, 1> kMacros = {{{"local_rank", ""}}};
    return has_placeholder(name) || fill_template(name, kMacros, Dollars::kLeft) != name;
}

Program without_python(Asked& asked, const HostFacts& host) {
    const std::string& name = asked.program().front();
    // A name with a macro is known per worker only; a start that fails says why.
    if (const std::string flaw = has_macro(name) ? "" : why_not_started(asked, host, name); !flaw.empty()) {
        asked.refuse(quoted(name) + ": " + flaw);
    }
    return Program{asked.program(), "", name};
}

// "nohup ddlaunch torchrun ..." for "nohup torchrun ...": what starts other programs belongs in front of us. Empty for
// any other line.
std::string behind_starter(const std::vector<std::string>& program, bool counts_python) {
    for (auto next = program.begin() + 1; next != program.end(); ++next) {
        const auto line = find_launcher_line({*next}, false);
        if ((counts_python && is_python_name(*next)) || (line && *line)) {
            return command_line(without_secrets({program.begin(), next})) + " ddlaunch " + shell_word(*next) + " ...";
        }
    }
    return "";
}

std::optional<std::string> nearest_command(const std::string& name) {
    std::vector<std::string> names;
    for (const SubcommandInfo& command : kSubcommands) {
        names.emplace_back(command.name);
    }
    const std::optional<std::string> launcher = nearest_launcher(name);
    return launcher || name.find('.') != std::string::npos ? launcher : nearest_name(name, names);
}

bool is_slurm_command(std::string_view name) {
    return name == "srun" || name == "sbatch" || name == "salloc";
}

// Whether the line begins with a program that is found in `path`, as in "perf stat ./train". That does not hold for a
// line in which each worker would start a job of its own, or for a word that was probably meant as a command of ours.
bool runs_from_path(const std::vector<std::string>& words, const HostFacts& host, std::string_view path) {
    const std::string& name = words.front();
    const FileFacts here = host.probe(name);
    const bool is_here = here.exists && (!here.is_directory || why_no_package(host, name).empty());
    if (is_here || name.find('/') != std::string::npos || find_in_path(host, path, name).empty()) {
        return false;
    }
    const bool is_subcommand = std::ranges::count(kSubcommands, name, &SubcommandInfo::name) > 0;
    const bool is_command = (is_subcommand && (name != "env" || words.size() == 1)) || name == "ps" || name == "kill";
    return !is_command && !is_slurm_command(name) && launcher_in_program(words, false).empty() &&
           behind_starter(words, false).empty();
}

// What to type instead of a program that is not there.
std::string advice_for_missing(const Asked& asked, const HostFacts& host, const std::string& name) {
    const bool bare = name.find('/') == std::string::npos;
    const std::size_t equals = name.find('=');
    if (equals != std::string::npos && is_flag_in_full(std::string_view(name).substr(0, equals))) {
        return "did you mean --" + name + "?";
    }
    if (equals != std::string::npos && is_variable_name(std::string_view(name).substr(0, equals))) {
        return "for a variable try --env " + shell_word(name);
    }
    if (is_python_name(name)) {
        return "leave it out, as scripts run under Python anyway";
    }
    if (const std::size_t blank = name.find(' '); blank != std::string::npos) {
        const std::string first = name.substr(0, blank);
        const auto line = find_launcher_line({first}, false);
        if (is_python_name(first) || (line && *line) || host.probe(first).exists) {
            return "the quotes make it a single file name; remove them";
        }
    }
    if (const std::string launcher = launcher_in_program(asked.program(), false); !launcher.empty()) {
        return "a launcher cannot be another launcher's script, so remove " + quoted(launcher) + " and its flags";
    }
    const bool script = name.find('.') != std::string::npos;  // whose arguments may name a Python
    if (const std::string turned = behind_starter(asked.program(), true); bare && !script && !turned.empty()) {
        return "try " + turned;
    }
    if (name == "ps" || name == "kill") {  // Other tools give these names to their commands.
        return name == "ps" ? "did you mean `ddlaunch status`?" : "did you mean `ddlaunch stop`?";
    }
    if (is_slurm_command(name)) {
        return "put " + name + " in front of ddlaunch";
    }
    if (std::ranges::count(kSubcommands, name, &SubcommandInfo::name) > 0) {
        return "a subcommand goes before the options: ddlaunch " + name + " ...";
    }
    const std::optional<std::string> command = bare ? nearest_command(name) : std::nullopt;
    return command           ? "did you mean " + *command + "?"
           : bare && !script ? "it is not one of the commands in `ddlaunch help` either; for a Python module try -m"
                             : "for a Python module try -m, and put ddlaunch's own options before the script";
}

void refuse_missing(Asked& asked, const HostFacts& host, const std::string& name) {
    if (const std::string pasted = why_pasted(name); !pasted.empty()) {
        return asked.refuse(quoted(name) + ": " + pasted);
    }
    asked.refuse(quoted(name) + ": no such file", advice_for_missing(asked, host, name));
}

// "python3 -O train.py": the line that somebody had, behind ddlaunch. A file of that name in this folder goes first.
bool names_python(const HostFacts& host, const std::string& name) {
    if (!is_python_name(name)) {
        return false;
    }
    const FileFacts facts = host.probe(name);
    const bool bare = name.find('/') == std::string::npos;
    return bare ? !facts.exists || (facts.is_directory && !why_no_package(host, name).empty())
                : facts.exists && !facts.is_directory;
}

Program with_named_python(Asked& asked, const HostFacts& host) {
    const std::vector<std::string>& words = asked.program();
    const std::string& name = words.front();
    const std::string_view path = lookup(host.environment, "PATH").value;
    std::string found = name.find('/') == std::string::npos ? find_in_path(host, path, name) : name;
    if (found.empty() && name == "python") {  // some distributions have only the other name
        found = find_in_path(host, path, "python3");
    }
    if (const std::string flaw = host.is_another ? "" : why_not_started(asked, host, found.empty() ? name : found);
        !flaw.empty()) {
        asked.refuse(quoted(name) + ": " + flaw);
    }
    const PythonCall call = read_python_call(words);
    if (call.kind == PythonCall::Kind::kScript && !has_macro(call.target) && !host.probe(call.target).exists) {
        refuse_missing(asked, host, call.target);
    }
    Program program{
        {found.empty() ? name : found}, "command line", call.kind == PythonCall::Kind::kCode ? "" : call.target};
    if (!call.unbuffered) {
        program.argv.emplace_back("-u");
    }
    program.argv.insert(program.argv.end(), words.begin() + 1, words.end());
    return program;
}

// "-- -c CODE", "-- -O train.py": torchrun puts the program's words behind Python's name, whatever they are.
std::optional<Program> with_python_options(Asked& asked, const HostFacts& host) {
    std::vector<std::string> words = asked.program();
    words.insert(words.begin(), "python");
    const PythonCall call = read_python_call(words);
    if (!asked.program().front().starts_with('-') || call.kind == PythonCall::Kind::kNothing) {
        return std::nullopt;
    }
    if (call.kind == PythonCall::Kind::kScript && !has_macro(call.target) && !host.probe(call.target).exists) {
        refuse_missing(asked, host, call.target);
    }
    Program program = with_python(asked, host, false);
    program.target = call.kind == PythonCall::Kind::kCode ? "" : call.target;
    return program;
}

Program with_package(Asked& asked, const HostFacts& host) {
    const std::string& folder = asked.program().front();
    if (const std::string flaw = why_no_package(host, folder); !flaw.empty()) {
        asked.refuse(quoted(folder) + ": " + flaw);
    }
    return with_python(asked, host, false);
}

// "#!/bin/bash", but for what both a shell and Python read, as pip makes it.
bool is_for_a_shell(std::string_view bytes) {
    return trim(bytes.substr(0, bytes.find('\n'))).ends_with("sh") && bytes.find("'''exec'") == std::string_view::npos;
}

// torchrun would give it to Python, which cannot run it: a compiled program, a shell script, or Python itself.
bool is_only_for_ddlaunch(const Requested& requested, const HostFacts& host) {
    const std::string& name = requested.program.front();
    if (requested.is_on(Flag::kModule) || requested.is_on(Flag::kNoPython) || requested.is_on(Flag::kRunPath) ||
        name.ends_with(".py")) {
        return false;
    }
    const std::string bytes = host.probe(name).first_bytes;
    return names_python(host, name) || is_elf(bytes) || (bytes.starts_with("#!") && !is_for_python(bytes)) ||
           runs_from_path(requested.program, host, Asked(requested).variable("PATH", host.environment));
}

// Typed under ddlaunch's own name, it makes a line that torchrun does not accept. A dry run shows the line without it.
std::optional<Flag> first_own_flag(const Requested& requested) {
    for (const FlagInfo& entry : flag_table()) {
        if (!requested.says_torchrun && !entry.from_torchrun() && entry.flag != Flag::kDryRun &&
            requested.is_typed(entry.flag)) {
            return entry.flag;
        }
    }
    return std::nullopt;
}

Program by_its_looks(Asked& asked, const HostFacts& host) {
    const std::string& name = asked.program().front();
    if (has_macro(name)) {
        return with_python(asked, host, false);
    }
    if (names_python(host, name)) {
        return with_named_python(asked, host);
    }
    if (runs_from_path(asked.program(), host, asked.variable("PATH", host.environment))) {
        return without_python(asked, host);
    }
    const FileFacts facts = host.probe(name);
    if (!facts.exists) {
        if (std::optional<Program> program = with_python_options(asked, host)) {
            return std::move(*program);
        }
        refuse_missing(asked, host, name);
        return {};
    }
    if (facts.is_directory) {
        return with_package(asked, host);
    }
    const bool elf = is_elf(facts.first_bytes);
    const bool as_torchrun = asked.says_torchrun() && !elf && is_for_python(facts.first_bytes);
    if (name.ends_with(".py") || as_torchrun || !(elf || facts.first_bytes.starts_with("#!"))) {
        return with_python(asked, host, false);
    }
    if (!facts.executable) {
        if (elf) {
            asked.refuse(quoted(name) + ": is a program, but is not executable; try chmod +x");
        }
        if (is_for_a_shell(facts.first_bytes)) {
            asked.refuse(quoted(name) + ": is a shell script, but is not executable; try chmod +x");
        }
        return with_python(asked, host, false);
    }
    if (const std::string flaw = why_not_executable(host, name, facts, asked.variable("PATH", host.environment));
        !flaw.empty()) {
        asked.refuse(quoted(name) + ": " + flaw);
    }
    Program program{asked.program(), "", asked.program().front()};
    if (name.find('/') == std::string::npos) {
        program.argv.front().insert(0, "./");  // the file that was looked at, not one of that name in PATH
    }
    return program;
}

}  // namespace

bool is_for_python(std::string_view bytes) {
    const std::string_view line = bytes.substr(0, bytes.find('\n'));
    return std::ranges::any_of(std::array{"python", "pypy", "uv run"},
                               [line](const char* word) { return line.find(word) != std::string_view::npos; }) ||
           bytes.find("'''exec'") != std::string_view::npos;
}

// A token can be any bytes, so a call, which two of them make, is too little there.
bool looks_like_script(std::string_view name, std::string_view text) {
    const auto is_code = [](std::string_view line) {
        constexpr std::array<std::string_view, 5> kStarts = {"#!/", "#! /", "import ", "print(", "print ("};
        return (line.starts_with("from ") && line.find(" import ") != std::string_view::npos) ||
               std::ranges::any_of(kStarts, [line](std::string_view start) { return trim(line).starts_with(start); });
    };
    const auto is_call = [](unsigned char last, char next) {
        return std::isalnum(last) != 0 && next == '(';
    };
    return std::ranges::any_of(split(text, '\n'), is_code) ||
           (name != "token" && std::ranges::adjacent_find(text, is_call) != text.end());
}

Requested with_program_as_run(Requested requested, const HostFacts& host) {
    const std::size_t separator = std::exchange(requested.separator, 0);
    if (host.by_starter && lookup(host.environment, kNoMacrosVariable).found) {
        requested.macros = Macros::kNone;
    }
    if (requested.program.empty() || (separator == 0 && requested.macros != Macros::kTorchrun)) {
        return requested;
    }
    if (is_only_for_ddlaunch(requested, host)) {
        requested.macros = Macros::kOwn;
    } else if (const std::optional<Flag> own = first_own_flag(requested); own && separator > 0) {
        requested.notes.push_back(requested.program.front() + " gets the -- as an argument: torchrun drops it, but " +
                                  "ddlaunch keeps it beside one of its own flags (" + spelling(*own) +
                                  "); remove the -- if the program does not expect it");
    } else if (separator > 0) {
        requested.program.erase(requested.program.begin() + static_cast<std::ptrdiff_t>(separator));
    }
    return requested;
}

Program choose_program(Asked& asked, const HostFacts& host) {
    if (asked.program().empty() || asked.program().front().empty()) {
        asked.refuse("no program to run", "try: ddlaunch --standalone --nproc-per-node 2 train.py");
        return {};
    }
    if (asked.on(Flag::kRunPath)) {
        asked.note_no_effect(Flag::kModule);
        const std::string& name = asked.program().front();
        const FileFacts facts = host.probe(name);
        if (!facts.exists && !has_macro(name)) {
            if (std::optional<Program> program = with_python_options(asked, host)) {
                return std::move(*program);
            }
            refuse_missing(asked, host, name);
        }
        return facts.is_directory ? with_package(asked, host) : with_python(asked, host, false);
    }
    if (asked.on(Flag::kModule) && asked.on(Flag::kNoPython)) {
        asked.refuse(Flag::kModule, "contradicts " + asked.origin(Flag::kNoPython) + "; remove one of them");
        return {};
    }
    if (asked.on(Flag::kModule)) {
        return with_python(asked, host, true);
    }
    if (asked.on(Flag::kNoPython)) {
        return without_python(asked, host);
    }
    return by_its_looks(asked, host);
}

// A node recognises its job by this digest even if the job runs another release, so the digest must not change.
std::string command_digest(const Program& program) {
    std::string bytes;
    for (std::size_t i = program.python_source.empty() ? 0 : 1; i < program.argv.size(); ++i) {
        bytes += program.argv[i];
        bytes += has_placeholder(program.argv[i]) ? "$" : "";
        bytes += '\0';
    }
    return digest(bytes);
}

}  // namespace ddl::plan
