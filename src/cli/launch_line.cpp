#include "cli/launch_line.hpp"

#include <algorithm>
#include <filesystem>
#include <fstream>
#include <iterator>
#include <optional>
#include <span>

#include "base/small_file.hpp"
#include "base/text.hpp"
#include "cli/arguments.hpp"
#include "cli/completion.hpp"
#include "cli/help.hpp"
#include "cli/version.hpp"
#include "plan/config/config_file.hpp"
#include "plan/config/home_and_variables.hpp"
#include "plan/flags/compatibility.hpp"
#include "plan/flags/typed_command.hpp"
#include "plan/flags/typed_flag.hpp"
#include "plan/host_facts.hpp"
#include "plan/launchers/accelerate_line.hpp"
#include "plan/launchers/deepspeed_line.hpp"
#include "plan/launchers/ft_launcher_line.hpp"
#include "plan/launchers/horovod_line.hpp"
#include "plan/pasted_text.hpp"
#include "plan/program/python_call.hpp"
#include "plan/program/python_choice.hpp"
#include "plan/quoted.hpp"
#include "plan/shell_words.hpp"

namespace ddl::cli {

namespace {

using plan::Flag;

std::optional<Result<Command>> text_asked_for(const plan::Requested& requested,
                                              CalledAs called_as = CalledAs::kDdlaunch) {
    if (requested.is_on(Flag::kHelp)) {
        return PrintText{requested[Flag::kHelp] == plan::Setting{"1", "-h"} ? std::string(kShortHelp) : help_text(),
                         true};
    }
    if (requested.is_on(Flag::kVersion)) {
        return PrintText{std::string(version_line())};
    }
    if (requested.is_on(Flag::kPrintCompatibility)) {
        return PrintText{plan::compatibility_document()};
    }
    if (const std::optional<plan::Setting>& shell = requested[Flag::kPrintCompletion]) {
        Result<std::string> script = completion_script(shell->text, called_as);
        return script ? Result<Command>(PrintText{std::move(*script)}) : unexpected(script.error());
    }
    return std::nullopt;
}

// The program's arguments are its own; but nobody types a carriage return at the end of a line.
void note_line_end(plan::Requested& requested) {
    const std::vector<std::string>& program = requested.program;
    if (program.size() > 1 && program.back().ends_with('\r')) {
        requested.notes.push_back("the last argument, " + plan::quoted(program.back()) + ", " +
                                  plan::why_pasted(program.back()));
    }
}

// An empty name means none, so that `--config=` switches DDL_CONFIG off.
Result<void> add_config_file(plan::Requested& requested, const std::vector<std::string>& environment) {
    const std::optional<plan::Setting>& named = requested[plan::Flag::kConfig];
    if (!named || named->text.empty()) {
        return {};
    }
    const std::string path = plan::with_home(named->text, plan::lookup(environment, "HOME").value);
    const Result<std::string> text = read_small_file(path);
    return text ? plan::add_config(requested, *text, path, environment)
                : fail(named->origin + ": " + text.error().message);
}

// Variables and files say what was not typed.
Result<Command> completed(plan::Requested requested, const std::vector<std::string>& variables,
                          const std::vector<std::string>& environment) {
    Result<void> added = add_variables(requested, variables);
    if (added) {
        added = add_config_file(requested, environment);
    }
    if (added) {
        added = plan::expand_paths(requested, environment);
    }
    if (!added) {
        return unexpected(requested.lost_value.value_or(added.error()));
    }
    note_line_end(requested);
    const bool dry_run = requested.is_on(Flag::kDryRun);
    return Launch{std::move(requested), dry_run};
}

Result<Command> launch(plan::Requested requested, const std::vector<std::string>& environment) {
    if (std::optional<Result<Command>> text = text_asked_for(requested)) {
        return std::move(*text);
    }
    return completed(std::move(requested), environment, environment);
}

// torch.distributed.launch: torchrun, whose scripts are told their local rank by an argument unless --use-env is given.
Result<Command> launch_telling_ranks(plan::Requested requested, const std::vector<std::string>& environment) {
    Result<Command> command = launch(std::move(requested), environment);
    Launch* line = command ? std::get_if<Launch>(&*command) : nullptr;
    if (line == nullptr || line->requested.is_on(Flag::kUseEnv)) {
        return command;
    }
    if (line->requested.is_on(Flag::kNoPython)) {
        return fail("--no-python: needs --use-env, because only Python scripts get a --local-rank argument");
    }
    std::vector<std::string>& program = line->requested.program;
    if (!program.empty()) {
        program.insert(program.begin() + 1, "--local-rank=${local_rank}");
        line->requested.has_added_rank_argument = true;
        line->requested.separator += line->requested.separator > 0 ? 1 : 0;
    }
    return command;
}

// A launcher with flags of its own.
struct ForeignLauncher {
    std::string_view name;  // as it is typed
    Result<plan::Requested> (*through)(const std::vector<std::string>& words, const plan::ForeignFacts& facts);
    std::span<const plan::ForeignFlag> (*flags)();
};

constexpr ForeignLauncher kDeepspeedLine = {"deepspeed", plan::through_deepspeed, plan::deepspeed_flags};
constexpr ForeignLauncher kHorovodLine = {"horovodrun", plan::through_horovodrun, plan::horovod_flags};
constexpr ForeignLauncher kAccelerateLine = {"accelerate launch", plan::through_accelerate, plan::accelerate_flags};

// Typed in front of the launcher's name, a flag that both have is that launcher's.
std::vector<std::string> take_shared(plan::Requested& own, std::span<const plan::ForeignFlag> flags) {
    std::vector<std::string> words;
    for (const plan::ForeignFlag& flag : flags) {
        const std::vector<Flag> same = plan::flags_for_name(flag.name);
        if (same.size() == 1 && plan::info(same[0]).name.size() == flag.name.size() && own.is_typed(same[0])) {
            words.push_back("--" + std::string(flag.name) + (flag.value.empty() ? "" : "=" + own[same[0]]->text));
            own.unset(same[0]);
        }
    }
    return words;
}

Result<Command> parse_foreign_line(const ForeignLauncher& launcher, std::vector<std::string> words, plan::Requested own,
                                   const std::vector<std::string>& environment, const plan::YamlSource& yaml) {
    const std::string name(launcher.name);
    if (own.is_on(Flag::kHelp)) {
        return PrintText{plan::foreign_help("ddlaunch " + name + " [flags] SCRIPT [its arguments]", launcher.flags()),
                         true};
    }
    if (std::optional<Result<Command>> text = text_asked_for(own)) {
        return std::move(*text);
    }
    const std::vector<std::string> shared = take_shared(own, launcher.flags());
    words.insert(words.begin(), shared.begin(), shared.end());
    std::error_code error;
    Result<plan::Requested> requested =
        launcher.through(words, {environment, read_small_file, std::filesystem::current_path(error).string(), yaml});
    if (!requested) {
        return plan::fail_in(name, requested.error());
    }
    if (requested->is_on(Flag::kHelp)) {
        return PrintText{plan::foreign_help("ddlaunch " + name + " [flags] SCRIPT [its arguments]", launcher.flags()),
                         true};
    }
    if (const Result<void> added = plan::add_own_flags(*requested, own); !added) {
        return unexpected(added.error());
    }
    if (std::optional<Result<Command>> text = text_asked_for(*requested)) {
        return std::move(*text);
    }
    // What that launcher has no flag for; PET_* speak of another one's job.
    std::vector<std::string> ours;
    std::copy_if(environment.begin(), environment.end(), std::back_inserter(ours),
                 [](const std::string& variable) { return variable.starts_with("DDL_"); });
    requested->command_line = "ddlaunch " + name + " " + plan::command_line(words);
    if (const std::string file = plan::variable_name(Flag::kConfig) + "="; !requested->is_typed(Flag::kConfig)) {
        // It speaks of torchrun's jobs.
        std::erase_if(ours, [&file](const std::string& variable) { return variable.starts_with(file); });
    }
    return completed(std::move(*requested), ours, environment);
}

// `accelerate` has other sub-commands, too.
Result<Command> parse_accelerate(std::vector<std::string> words, const plan::Requested& own,
                                 const std::vector<std::string>& environment, const plan::YamlSource& yaml) {
    if (words.empty() || words.front() != "launch") {
        return fail("accelerate: " + (words.empty() ? "no command" : plan::quoted(words.front())) +
                    "; ddlaunch supports only accelerate launch, so run other commands with accelerate itself");
    }
    words.erase(words.begin());
    return parse_foreign_line(kAccelerateLine, words, own, environment, yaml);
}

Result<Command> parse_ft_launcher(const std::vector<std::string>& words, plan::Requested own,
                                  const std::vector<std::string>& environment, const plan::YamlSource& yaml) {
    own.command_line = plan::typed_again(own) + " ft_launcher " + plan::command_line(words);
    plan::FtFlags flags;
    Result<plan::Requested> requested = read_arguments(
        words, std::move(own),
        [&flags](plan::FlagWords& line, const plan::FlagWord& word) { return plan::take_ft_flag(line, word, flags); });
    if (requested && requested->is_on(Flag::kHelp)) {
        return PrintText{plan::foreign_help("ddlaunch ft_launcher [torchrun's flags] [flags] SCRIPT [its arguments]",
                                            plan::ft_launcher_flags()),
                         true};
    }
    Result<Command> command = requested ? launch(std::move(*requested), environment) : unexpected(requested.error());
    Launch* line = command ? std::get_if<Launch>(&*command) : nullptr;
    if (line == nullptr) {
        return command;
    }
    const std::optional<Error> lost_value = line->requested.lost_value;
    requested =
        plan::with_ft_flags(std::move(line->requested), std::move(flags), {environment, read_small_file, "", yaml});
    return requested ? Result<Command>(Launch{std::move(*requested), line->dry_run})
                     : unexpected(lost_value.value_or(requested.error()));
}

// The Python of a launcher's own file: that of its first line, or the one next to it.
std::string python_of_launcher(const std::string& file) {
    std::string line(256, '\0');
    std::ifstream stream(file, std::ios::binary);
    line.resize(stream.read(line.data(), static_cast<std::streamsize>(line.size()))
                    ? line.size()
                    : static_cast<std::size_t>(stream.gcount()));
    if (line.starts_with("#!")) {
        const std::string_view rest = trim(std::string_view(line).substr(2, line.find('\n') - 2));
        const std::string interpreter(rest.substr(0, rest.find(' ')));
        if (plan::is_python_name(interpreter)) {
            return interpreter;
        }
    }
    for (const char* name : {"python3", "python"}) {
        std::error_code error;
        const std::filesystem::path beside = std::filesystem::path(file).parent_path() / name;
        if (std::filesystem::exists(beside, error)) {
            return beside.string();
        }
    }
    return {};
}

// PYTHON_EXEC goes before the Python that such a launcher runs under itself, as with torchrun.
Result<void> add_python(plan::Requested& own, const std::string& program, const std::vector<std::string>& environment) {
    if (program.empty()) {
        return {};
    }
    const bool is_python = plan::is_python_name(program);
    std::error_code error;
    if (!is_python && !std::filesystem::exists(program, error)) {
        return fail(plan::quoted(program) + ": no such file; give just the launcher's name, without a directory");
    }
    const std::string python = is_python ? program : python_of_launcher(program);
    const bool decided = own[Flag::kPython] || !plan::lookup(environment, plan::kPythonVariable).value.empty();
    if (!python.empty() && !decided) {
        own.set(Flag::kPython, {python, is_python ? "command line" : program, true});
    }
    return {};
}

}  // namespace

Result<Command> parse_launch(const std::vector<std::string>& words, const std::vector<std::string>& environment) {
    Result<plan::Requested> requested = read_arguments(words);
    return requested ? launch(std::move(*requested), environment) : unexpected(requested.error());
}

Result<Command> parse_launcher(const plan::LauncherLine& line, plan::Requested own,
                               const std::vector<std::string>& environment, const plan::YamlSource& yaml) {
    if (const Result<void> added = add_python(own, line.program, environment); !added) {
        return unexpected(added.error());
    }
    if (line.launcher == plan::Launcher::kDeepspeed) {
        return parse_foreign_line(kDeepspeedLine, line.words, own, environment, yaml);
    }
    if (line.launcher == plan::Launcher::kHorovodrun) {
        return parse_foreign_line(kHorovodLine, line.words, own, environment, yaml);
    }
    if (line.launcher == plan::Launcher::kAccelerateLaunch) {
        return parse_foreign_line(kAccelerateLine, line.words, own, environment, yaml);
    }
    if (line.launcher == plan::Launcher::kAccelerate) {
        return parse_accelerate(line.words, own, environment, yaml);
    }
    if (line.launcher != plan::Launcher::kOwnLaunch) {
        own.says_torchrun = true;
        own.macros = plan::Macros::kTorchrun;
    }
    if (line.launcher == plan::Launcher::kFtLauncher) {
        return parse_ft_launcher(line.words, std::move(own), environment, yaml);
    }
    Result<plan::Requested> requested = read_arguments(line.words, std::move(own));
    if (!requested) {
        return unexpected(requested.error());
    }
    if (std::optional<Result<Command>> text = text_asked_for(*requested, CalledAs::kTorchrun)) {
        return std::move(*text);
    }
    return (line.launcher == plan::Launcher::kTorchrun ? launch : launch_telling_ranks)(std::move(*requested),
                                                                                        environment);
}

Result<Command> parse_line(const std::vector<std::string>& words, const std::vector<std::string>& environment,
                           const plan::YamlSource& yaml) {
    Result<plan::Requested> own = read_arguments(words);
    if (!own) {
        return unexpected(own.error());
    }
    if (!own->is_on(Flag::kNoPython) && !own->is_on(Flag::kRunPath)) {
        const Result<std::optional<plan::LauncherLine>> line =
            plan::find_launcher_line(own->program, own->is_on(Flag::kModule));
        if (!line) {
            return unexpected(line.error());
        }
        if (*line) {
            own->program.clear();
            own->unset(Flag::kModule);  // it was for the launcher itself
            return parse_launcher(**line, std::move(*own), environment, yaml);
        }
    }
    return launch(std::move(*own), environment);
}

}  // namespace ddl::cli
