// The only file that knows CLI11: it serves the sub-commands. A launch itself has more flags than CLI11 can register in
// the time that a launch may take; see arguments.hpp.
#include "cli/options.hpp"

#include <algorithm>
#include <array>
#include <filesystem>
#include <iterator>
#include <map>
#include <optional>
#include <span>

#include <CLI/CLI.hpp>

#include "base/message.hpp"
#include "base/small_file.hpp"
#include "base/store_tls.hpp"
#include "base/text.hpp"
#include "cli/arguments.hpp"
#include "cli/help.hpp"
#include "cli/launch_line.hpp"
#include "cli/ray_words.hpp"
#include "cli/reference.hpp"
#include "plan/config/config_questions.hpp"
#include "plan/config/home_and_variables.hpp"
#include "plan/flags/flag_words.hpp"
#include "plan/flags/grammar.hpp"
#include "plan/host_facts.hpp"
#include "plan/hosts/remote_plan.hpp"
#include "plan/launchers/accelerate_conversion.hpp"
#include "plan/launchers/launcher_line.hpp"
#include "plan/node_test.hpp"
#include "plan/pasted_text.hpp"
#include "plan/program/program_choice.hpp"
#include "plan/quoted.hpp"
#include "plan/rendezvous/rdzv_conf.hpp"
#include "plan/shell_words.hpp"
#include "plan/subcommand_table.hpp"
#include "plan/typed_text.hpp"

namespace ddl::cli {

namespace {

using plan::kSelfTestWorker;

std::string placeholder_of(const CLI::Option& option) {
    const std::string value = option.get_type_name();  // and, behind a colon, how it is checked
    return option.get_expected_max() == 0 ? "" : value.substr(0, value.find(':'));
}

// Returns the name that `word` misspells ("stauts"), shuffles ("jsno") or shortens ("ls").
std::optional<std::string> name_meant_by(const std::string& word, const std::vector<std::string>& names) {
    const auto similar = std::ranges::find_if(names, [&word](const std::string& name) {
        std::size_t found = 0;
        for (const char letter : name) {
            found += found < word.size() && word[found] == letter ? 1U : 0U;
        }
        const bool is_shortened = word.size() > 1 && found == word.size() && name.front() == word.front();
        return is_shortened || std::ranges::is_permutation(word, name);
    });
    const std::optional<std::string> nearest = nearest_name(word, names);
    return nearest || similar == names.end() ? nearest : *similar;
}

CLI::ExitCodes outcome_of(CLI::App& app, std::span<const std::string> words) {
    try {
        app.parse(std::vector<std::string>(words.rbegin(), words.rend()));  // CLI11 takes them from the back
    } catch (const CLI::ParseError& error) {
        return static_cast<CLI::ExitCodes>(error.get_exit_code());
    }
    return CLI::ExitCodes::Success;
}

unexpected<Error> stray_word(const CLI::App& app, const std::string& word, const std::string& help) {
    if (!plan::as_typed(word).starts_with('-')) {
        return fail_with_remedy("unexpected argument " + plan::quoted(word), "see " + help);
    }
    std::vector<std::string> names;
    for (const CLI::Option* option : app.get_options()) {
        names.insert(names.end(), option->get_lnames().begin(), option->get_lnames().end());
    }
    const std::string flag = word.substr(0, word.find('='));
    const auto meant = name_meant_by(flag.substr(std::min(flag.find_first_not_of('-'), flag.size())), names);
    return plan::no_such_flag(flag, meant ? "--" + *meant : meant, help);
}

// An option's name as the help has it: "--port" or "NODE".
std::string shown_name(const CLI::Option& option) {
    return option.get_name(option.get_positional());
}

unexpected<Error> refused_value(const CLI::Option& option, const std::string& help) {
    const std::string name = shown_name(option);
    const std::string& value = option.results().back();
    if (name == "VERB") {
        const auto meant = name_meant_by(value, {plan::kSnapshotVerbs.begin(), plan::kSnapshotVerbs.end()});
        return fail_with_remedy("unknown verb " + plan::quoted(value),
                                meant ? "did you mean " + *meant + "?" : "try " + option.get_description());
    }
    if (value.empty()) {
        return fail_with_remedy(name + " is empty", "check for an empty shell variable");
    }
    if (value.starts_with("--")) {
        return plan::value_is_missing(name, placeholder_of(option), value);
    }
    const std::string expected = option.get_expected_max() == 0 ? "no value" : placeholder_of(option);
    return fail_with_remedy(name + ": expected " + expected + ", but got " + plan::quoted(value), "see " + help);
}

// CLI11 checks a line in an order of its own, so the first wrong word is found by reading one more word at a time.
unexpected<Error> first_mistake(CLI::App& app, std::span<const std::string> words, const std::string& help) {
    using enum CLI::ExitCodes;
    for (std::size_t count = 1; count <= words.size(); ++count) {
        const CLI::ExitCodes outcome = outcome_of(app, words.first(count));
        const std::string& word = words[count - 1];
        if (app.remaining_size() > 0 && !app.get_allow_extras()) {
            return stray_word(app, word, help);
        }
        if (outcome == ValidationError || outcome == ConversionError) {
            return refused_value(*app.parse_order().back(), help);
        }
        const CLI::Option* flag = app.get_option_no_throw(word.substr(0, word.find('=')));
        const bool awaits_value = flag != nullptr && word.starts_with('-') && word.find('=') >= word.size() - 1;
        if (outcome == ArgumentMismatch && !awaits_value) {
            return fail_with_remedy(shown_name(*app.parse_order().back()) + " is given twice", "remove one of them");
        }
        if (outcome == ArgumentMismatch && count == words.size()) {
            return plan::value_is_missing(flag->get_name(), placeholder_of(*flag), "");
        }
    }
    for (const CLI::Option* option : app.get_options()) {
        if (option->get_required() && option->count() == 0) {
            const std::string name = shown_name(*option);
            return fail_with_remedy(name + " is required",
                                    name == "VERB" ? "try " + option->get_description() : "see " + help);
        }
    }
    return fail_with_remedy("these arguments cannot be combined", "see " + help);
}

// What comes of it where that is not the command itself: help, or an error.
std::optional<Result<Command>> read_by(CLI::App& app, const std::vector<std::string>& words, const std::string& name) {
    if (outcome_of(app, words) != CLI::ExitCodes::Success) {
        return Result<Command>(plan::fail_in(name, first_mistake(app, words, "ddlaunch " + name + " --help").error()));
    }
    if (app.get_help_ptr()->count() > 0) {
        return PrintText{subcommand_help(name), true};
    }
    return std::nullopt;
}

struct StoreArgs {
    plan::ServeStore store;
    int port = -1;
    std::string allow;
};

void declare(CLI::App& app, StoreArgs& args) {
    app.add_option("--port", args.port, "Port to listen on (required); 0 picks a free port and prints it")
        ->type_name("PORT")
        ->required()
        ->check(CLI::Range(0, 65'535));
    app.add_flag("--everywhere", args.store.everywhere, "Listen on all addresses instead of loopback only");
    app.add_option("--allow", args.allow, "Addresses and networks that may connect [any]")->type_name("CIDR,...|any");
    app.add_option("--compat,--store-compat", args.store.compat,
                   std::string(plan::info(plan::Flag::kStoreCompat).meaning))
        ->type_name("auto|1.13|2.1")
        ->check(CLI::IsMember({"auto", "1.13", "2.1"}));
}

struct ConfigArgs {
    plan::WriteConfig request;
    bool defaults = false;
    std::vector<std::string> from;
};

void declare(CLI::App& app, ConfigArgs& args) {
    app.add_flag("--default", args.defaults, "Skip the questions and write a config file for one node");
    app.add_option("--from", args.from, "Skip the questions and convert Accelerate's config file [its default file]")
        ->type_name("accelerate [FILE]")
        ->expected(1, 2);
    app.add_option("--output", args.request.output, "File to write [ddlaunch.conf]")->type_name("FILE");
    app.add_flag("--force", args.request.force, "Overwrite an existing file");
}

void declare(CLI::App& app, plan::WriteTimeline& request) {
    app.add_option("EVENT_FILE", request.event_files, "Files written by --events")->type_name("FILE")->required();
    app.add_option("-o,--output", request.output, "Write NAME.svg and NAME.json [timeline]")->type_name("NAME");
}

void declare(CLI::App& app, plan::ManageSnapshots& request) {
    app.add_option("VERB", request.verb, "list, verify, export or discard")
        ->required()
        ->check(CLI::IsMember(std::vector<std::string>(plan::kSnapshotVerbs.begin(), plan::kSnapshotVerbs.end())));
    app.add_option("DIRECTORY", request.directory, "The directory that the program gives for its snapshots")
        ->required();
    app.add_option("WHICH", request.selection, "Only this step, or the training with this name in the list")
        ->check([](const std::string& text) {  // else an unset "$STEP" would discard all
            return std::string(text.empty() ? "is empty" : "");
        });
    app.add_option("FILE", request.output, "The safetensors file that export writes");
    app.add_flag("--json", request.json, "Print the list as one line of JSON");
}

void declare(CLI::App& app, plan::MakeToken& request) {
    app.add_option("--output", request.output,
                   "Where to save the token [~/.config/ddlaunch/token, where your jobs look for it]")
        ->type_name("FILE");
    app.add_flag("--force", request.force, "Replace an existing token; running jobs keep the old one");
}

void declare(CLI::App& /*app*/, plan::DescribeMachine& /*request*/) {
}

void declare(CLI::App& app, plan::ReplaceTorchrun& request) {
    app.add_option("--python", request.python, "Python whose torchrun is to run ddlaunch [the one that runs scripts]")
        ->type_name("FILE");
    app.add_flag("--undo", request.undo, "Restore PyTorch's own torchrun");
}

struct AskJobArgs {
    explicit AskJobArgs(std::string_view verb) {
        request.verb = verb;
    }

    plan::AskJob request;
    std::string sample;
};

void declare(CLI::App& app, AskJobArgs& args) {
    plan::AskJob& request = args.request;
    const auto not_empty = [](const std::string& text) {  // else an unset "$JOB" would stop whichever runs here
        return std::string(text.empty() ? "is empty" : "");
    };
    if (request.verb == "drain") {
        app.add_option("NODE", request.node, "Name, address or node rank of the node")->required()->check(not_empty);
    } else if (request.verb == "resize") {
        app.add_option("N", request.nodes, "Number of nodes, within the job's --nnodes MIN:MAX")
            ->type_name("a number")
            ->required();
    }
    app.add_option("ENDPOINT,--rdzv-endpoint,--rdzv_endpoint", request.job,
                   "HOST:PORT, a Slurm job id, or a local job's id; omit it for your own local job")
        ->type_name("ENDPOINT")
        ->check(not_empty);
    app.add_option("--rdzv-id,--rdzv_id", request.job_id, "Select the job with this id")
        ->type_name("ID")
        ->check(not_empty);
    app.add_option("--token-file", request.token_file, std::string(plan::info(plan::Flag::kTokenFile).meaning))
        ->type_name("FILE");
    if (request.verb == "status") {
        app.add_flag("--watch", request.watch, "Refresh every 2 s until the job ends");
        app.add_flag("--json", request.json, "Print one line of JSON per job");
        app.add_flag("--stacks", request.stacks, "Also show each rank's stack");
        app.add_flag("--sample{5}", args.sample,
                     "Sample stacks to find a slow or hung rank; --sample=DURATION [5s; at most 30s]");
    }
}

struct HelpArgs {
    std::string topic;
    bool man = false;
    bool markdown = false;
    bool has_topic = false;  // the rest of a command may follow it, as in `help accelerate launch`
};

void declare(CLI::App& app, HelpArgs& args) {
    app.allow_extras(args.has_topic);
    app.add_option("TOPIC", args.topic, "A flag, a subcommand, a launcher such as deepspeed, or slurm");
    app.add_flag("--man", args.man, "Print the full reference as a man page");
    app.add_flag("--markdown", args.markdown, "Print a shorter reference as Markdown");
}

std::optional<Result<Command>> read_into(auto& args, std::vector<std::string> words, const std::string& name) {
    const char* const home = std::getenv("HOME");
    for (std::string& word : words) {
        if (const std::size_t equals = word.find('='); word.starts_with("--") && equals != std::string::npos) {
            word = word.substr(0, equals + 1) + plan::with_home(word.substr(equals + 1), home == nullptr ? "" : home);
        }
    }
    CLI::App app;
    declare(app, args);
    return read_by(app, words, name);
}

std::vector<OptionInfo> options_in(const CLI::App& app) {
    std::vector<OptionInfo> options;
    for (const CLI::Option* option : app.get_options()) {
        std::string meaning = option->get_description();
        if (option->get_positional()) {
            options.push_back({'\0', "", option->get_name(true), meaning, ""});
            meaning = "Another way to give the " + option->get_name(true) + " argument";
        }
        if (option->nonpositional() && option != app.get_help_ptr()) {
            const char letter = option->get_snames().empty() ? '\0' : option->get_snames().front().front();
            options.push_back({letter, option->get_lnames().front(), placeholder_of(*option), meaning, ""});
        }
    }
    return options;
}

std::vector<OptionInfo> options_of(auto args) {
    CLI::App app;
    declare(app, args);
    return options_in(app);
}

Result<Command> checked_store(plan::ServeStore store, const std::string& allow) {
    if (!allow.empty()) {
        Result<std::vector<std::string>> networks = plan::parse_networks(allow);
        if (!networks) {
            return fail("store: --allow: " + networks.error().message);
        }
        store.allow = std::move(*networks);
    }
    return store;
}

Result<Command> parse_store(const std::vector<std::string>& words) {
    StoreArgs args;
    if (std::optional<Result<Command>> other = read_into(args, words, "store")) {
        return std::move(*other);
    }
    args.store.port = static_cast<std::uint16_t>(args.port);
    return checked_store(std::move(args.store), args.allow);
}

// "accelerate" and maybe a file.
Result<void> take_over(const std::vector<std::string>& from, const plan::ForeignFacts& facts, plan::WriteConfig& wish) {
    if (from.front() != "accelerate") {
        return fail("config: --from: " + plan::quoted(from.front()) + " is not supported; only accelerate is");
    }
    Result<plan::AccelerateConversion> converted = plan::convert_accelerate(from.size() > 1 ? from[1] : "", facts);
    if (!converted) {
        return fail("config: " + converted.error().message);
    }
    wish.lines = std::move(converted->lines);
    wish.notes = std::move(converted->notes);
    return {};
}

Result<Command> parse_config(const std::vector<std::string>& words, const std::vector<std::string>& environment,
                             const plan::YamlSource& yaml) {
    ConfigArgs args;
    if (std::optional<Result<Command>> other = read_into(args, words, "config")) {
        return std::move(*other);
    }
    auto& [wish, defaults, from] = args;
    if (defaults && !from.empty()) {
        return fail_with_remedy("config: --from excludes --default", "remove one of them");
    }
    if (defaults) {
        wish.lines = plan::default_config();
    }
    if (!from.empty()) {
        if (const Result<void> taken = take_over(from, {environment, read_small_file, "", yaml}, wish); !taken) {
            return unexpected(taken.error());
        }
    }
    return wish;
}

// For a subcommand that needs no further checks.
Result<Command> parse_plain(auto request, const std::vector<std::string>& words, const std::string& name) {
    std::optional<Result<Command>> other = read_into(request, words, name);
    return other ? std::move(*other) : Result<Command>(std::move(request));
}

// The last argument of `export` is its file, whether or not a selection comes before it.
Result<Command> parse_snapshots(const std::vector<std::string>& args) {
    plan::ManageSnapshots request;
    if (std::optional<Result<Command>> other = read_into(request, args, "snapshots")) {
        return std::move(*other);
    }
    if (request.json && request.verb != "list") {
        return fail("snapshots: only list takes --json");
    }
    const bool exports = request.verb == "export";
    if (exports && request.output.empty()) {
        std::swap(request.selection, request.output);
    }
    const bool is_step_or_empty = request.output.find_first_not_of("0123456789") == std::string::npos;
    if (exports && is_step_or_empty) {
        return fail("snapshots: name the file last: ddlaunch snapshots export DIRECTORY [WHICH] FILE");
    }
    if (!exports && !request.output.empty()) {
        return fail("snapshots: unexpected argument " + request.output);
    }
    return Command(std::move(request));
}

// A launch whose program is ddlaunch itself: on every host the one that runs there.
Result<Command> parse_node_test(const std::vector<std::string>& words, const std::vector<std::string>& environment) {
    if (const Result<plan::Requested> typed = read_arguments(words); typed && typed->is_on(plan::Flag::kHelp)) {
        return PrintText{subcommand_help("test"), true};
    }
    Result<Command> command = parse_launch(words, environment);
    Launch* launch = command ? std::get_if<Launch>(&*command) : nullptr;
    if (launch == nullptr) {
        return command;
    }
    plan::Requested& requested = launch->requested;
    for (const plan::Flag flag : {plan::Flag::kWorkerStore, plan::Flag::kWorkerVariables, plan::Flag::kModule,
                                  plan::Flag::kRunPath, plan::Flag::kGpusPerWorker}) {
        if (requested.is_typed(flag)) {
            return fail("test: " + plan::spelling(flag) + ": does not apply to the built-in workers; leave it out");
        }
    }
    for (const auto& [flag, text] : {std::pair{plan::Flag::kMaxRestarts, "0"}, std::pair{plan::Flag::kOmp, "1"}}) {
        if (!requested.is_typed(flag)) {
            requested.set(flag, {text, "ddlaunch test", true});
        }
    }
    requested.unset(plan::Flag::kGpusPerWorker);  // A worker tests one GPU.
    requested.set(plan::Flag::kWorkerStore, {"agent", "ddlaunch test", true});
    requested.set(plan::Flag::kWorkerVariables, {"torchrun", "ddlaunch test", true});
    requested.set(plan::Flag::kModule, {"0", "ddlaunch test", true});
    requested.set(plan::Flag::kRunPath, {"0", "ddlaunch test", true});
    requested.set(plan::Flag::kNoPython, {"1", "ddlaunch test", true});
    for (const std::string_view name : kStoreTlsVariables) {  // they would leave the store to rank 0
        requested.inherited.push_back({std::string(name), "", "ddlaunch test"});
    }
    requested.program.resize(std::min<std::size_t>(requested.program.size(), 1));  // whose libraries are tested
    requested.program.insert(requested.program.begin(), {std::string(plan::kOwnProgram), std::string(kSelfTestWorker)});
    requested.separator = 0;
    if (requested.program.size() == 2) {  // a test needs no program, so no flag is suspected of having taken it
        requested.lost_value.reset();
    }
    requested.command_line =
        plan::command_line({"ddlaunch", "test"}) + (words.empty() ? "" : " ") + plan::command_line(words);
    return command;
}

// A launch does not know --training, so this function removes that flag before parse_node_test() reads the others.
Result<Command> parse_test(std::vector<std::string> args, const std::vector<std::string>& environment) {
    bool trains = false;
    const FurtherFlags take_training = [&trains](plan::FlagWords& /*line*/,
                                                 const plan::FlagWord& flag) -> Result<bool> {
        if (flag.name != "--training" && name_meant_by(flag.name.substr(2), {"training"}) &&
            plan::flags_for_name(flag.name.substr(2)).empty()) {
            return plan::no_such_flag(flag.name, "--training");
        }
        trains = trains || flag.text == "--training";
        return flag.text == "--training";
    };
    if (const Result<plan::Requested> typed = read_arguments(args, {}, take_training); !typed) {
        return unexpected(typed.error());
    }
    if (trains) {
        std::erase(args, "--training");
    }
    Result<Command> command = parse_node_test(args, environment);
    const Launch* launch = command ? std::get_if<Launch>(&*command) : nullptr;
    if (!trains || launch == nullptr || launch->dry_run) {
        return command;
    }
    if (plan::names_hosts(launch->requested)) {
        return fail("test: --training trains only on the machine where it is typed; run it on one of the hosts");
    }
    return plan::TestTraining{DDLAUNCH_VERSION, std::move(args), launch->requested};
}

// A launch of one worker on each node: ddlaunch itself, which takes care of Ray there.
Result<Command> parse_ray(const std::vector<std::string>& words, const std::vector<std::string>& environment) {
    const Result<RayWords> read = read_ray_words(words);
    if (!read) {
        return plan::fail_in("ray", read.error());
    }
    if (read->help) {
        return PrintText{subcommand_help("ray"), true};
    }
    Result<Command> command = parse_launch(read->launch, environment);
    if (Launch* launch = command ? std::get_if<Launch>(&*command) : nullptr) {
        make_ray_launch(*read, launch->requested);
        launch->requested.command_line = plan::command_line({"ddlaunch", "ray"}) + " " + plan::command_line(words);
    }
    return command;
}

Result<Command> parse_ask_job(const std::vector<std::string>& words) {
    AskJobArgs args(words.front());
    if (std::optional<Result<Command>> other = read_into(args, {words.begin() + 1, words.end()}, words.front())) {
        return std::move(*other);
    }
    auto& [wish, sample] = args;
    if (!sample.empty()) {
        const Result<Duration> duration = plan::parse_duration(sample, 1, 30);
        if (!duration) {
            return plan::fail_in("status: --sample", duration.error());
        }
        wish.sample = *duration;
    }
    return wish;
}

// Some commands came later than programs of their names, which are still launched.
bool is_no_program(const std::string& word, const std::vector<std::string>& environment) {
    for (const plan::Flag flag : {plan::Flag::kModule, plan::Flag::kNoPython}) {
        if (plan::parse_boolean(plan::lookup(environment, plan::variable_name(flag)).value).value_or(false)) {
            return false;
        }
    }
    std::error_code none;
    if (std::filesystem::is_regular_file(word, none)) {
        const Result<std::string> text = read_small_file(word);  // fails for a binary, and for a large file
        return text ? !plan::looks_like_script(word, *text) : !is_executable_file(word);
    }
    return !std::filesystem::exists(word + "/__main__.py", none);
}

bool asks_a_job(std::string_view word) {
    return word == "status" || word == "stop" || word == "restart" || word == "drain" || word == "resize";
}

// Returns the flags of a launch that a name such as "hang_timeout", "nproc" or "r" can mean.
std::vector<plan::Flag> flags_of_topic(std::string_view name) {
    const std::optional<plan::Flag> flag = name.size() == 1 ? plan::flag_for_letter(name.front()) : std::nullopt;
    return flag ? std::vector{*flag} : plan::flags_for_name(name);
}

// Returns "tee" for "--tee=3".
std::string name_in_topic(const std::string& topic) {
    const std::string name = topic.substr(0, topic.find('='));
    return name.substr(std::min(name.find_first_not_of('-'), name.size()));
}

// Explains the one flag in `flags`, or names all of them in an error.
Result<Command> explain_flag(const std::string& topic, const std::vector<plan::Flag>& flags) {
    if (flags.size() == 1) {
        return PrintText{flag_help(flags.front()), true};
    }
    std::vector<std::string> meanings;
    std::ranges::transform(flags, std::back_inserter(meanings), plan::spelling);
    return plan::fail_in("help", plan::ambiguous_flag(topic, meanings).error());
}

// Answers a topic that begins with a dash. A flag of a subcommand gets the help of that subcommand.
Result<Command> help_on_flag(const std::string& topic) {
    const std::string name = name_in_topic(topic);
    for (const plan::SubcommandInfo& command : plan::kSubcommands) {
        if (!name.empty() && !plan::is_flag_in_full(name) &&
            std::ranges::contains(subcommand_options(command.name), name, &OptionInfo::name)) {
            return PrintText{subcommand_help(command.name), true};
        }
    }
    if (const std::vector<plan::Flag> flags = flags_of_topic(name); !flags.empty()) {
        return explain_flag(topic, flags);
    }
    const std::optional<std::string> own = name_meant_by(name, {"man", "markdown"});
    const std::optional<std::string> meant = own ? "--" + *own : plan::nearest_flag(name);
    return plan::fail_in("help", plan::no_such_flag(topic, meant, "ddlaunch --help").error());
}

// Answers a topic without a leading dash, which may name a subcommand, a flag, both of them, or Slurm.
Result<Command> help_on_name(const std::string& topic) {
    std::vector<std::string> names = {"run", "launch"};  // the main help describes these
    for (const plan::SubcommandInfo& command : plan::kSubcommands) {
        names.emplace_back(command.name);
    }
    const std::string name = name_in_topic(topic);
    const std::vector<plan::Flag> flags = flags_of_topic(name);
    const bool is_flag = plan::is_flag_in_full(name);
    if (topic.empty() || std::ranges::contains(names, topic)) {
        const std::string flag = is_flag ? "\nThere is also a flag of this name.\n\n" + flag_help(flags.front()) : "";
        return PrintText{subcommand_help(topic) + flag, true};
    }
    if (const std::string lower = plan::lower_case(topic); lower == "slurm" || lower == "srun" || lower == "sbatch") {
        return PrintText{std::string(kSlurmHelp), true};
    }
    names.emplace_back("slurm");
    const std::optional<std::string> launcher = plan::nearest_launcher(topic);
    std::optional<std::string> meant = launcher ? launcher : name_meant_by(topic, names);
    // A misspelt subcommand is more likely than an abbreviated flag.
    if (is_flag || (!meant && !flags.empty())) {
        return explain_flag(topic, flags);
    }
    if (std::ranges::contains(plan::rdzv_conf_keys(), name, &plan::RdzvConfKey::name)) {
        return fail_with_remedy("help: " + name + " is a key of --rdzv-conf", "see man ddlaunch");
    }
    meant = meant ? meant : plan::nearest_flag(name);
    return fail_with_remedy("help: unknown topic " + plan::quoted(topic),
                            meant ? "did you mean " + *meant + "?" : "ddlaunch --help lists all subcommands and flags");
}

Result<Command> parse_help(const std::vector<std::string>& words) {
    constexpr std::array<std::string_view, 5> kOwnFlags = {"--man", "--markdown", "--help", "-h", "--"};
    HelpArgs args;
    args.has_topic = !words.empty() && !std::ranges::contains(kOwnFlags, words.front());
    if (args.has_topic && words.front().starts_with('-')) {
        return help_on_flag(words.front());
    }
    if (std::optional<Result<Command>> other = read_into(args, words, "help")) {
        return std::move(*other);
    }
    if (args.man || args.markdown) {
        return PrintText{args.man ? man_page() : markdown_reference()};
    }
    if (const std::optional<plan::Launcher> launcher = plan::launcher_of_file(args.topic)) {
        const bool is_accelerate = *launcher == plan::Launcher::kAccelerate;
        return parse_launcher({is_accelerate ? plan::Launcher::kAccelerateLaunch : *launcher, "", {"--help"}}, {}, {},
                              {});
    }
    return help_on_name(args.topic);
}

// The command that the first word names; a program's name is none of these.
std::string take_command(std::vector<std::string>& words) {
    constexpr std::array<std::string_view, 9> kCommands = {"ray",  kRayNode, "store",         "config", "env",
                                                           "test", "run",    kSelfTestWorker, "launch"};
    // `ddlaunch env` takes no argument, so `ddlaunch env ./train` means the program env.
    const bool runs_env = words.size() > 1 && words[0] == "env" && words[1] != "-h" && !words[1].starts_with("--");
    const bool command =
        !words.empty() && !runs_env && std::find(kCommands.begin(), kCommands.end(), words.front()) != kCommands.end();
    const std::string first = command ? words.front() : "";
    if (command) {
        words.erase(words.begin());
    }
    return first;
}

}  // namespace

std::vector<OptionInfo> subcommand_options(std::string_view name) {
    if (asks_a_job(name)) {
        return options_of(AskJobArgs(name));
    }
    using enum plan::Flag;
    std::map<std::string_view, std::vector<OptionInfo>> options = {
        {"test",
         {option_info(kNnodes),
          option_info(kNprocPerNode),
          option_info(kRdzvEndpoint),
          option_info(kHostfile),
          option_info(kTestFailOn),
          {'\0', "training", "", "Also train on this machine's GPUs, kill a worker, resume, and print a report", ""}}},
        {"ray", {option_info(kNnodes), option_info(kRdzvEndpoint), option_info(kHostfile)}},
        {"config", options_of(ConfigArgs{})},
        {"token", options_of(plan::MakeToken{})},
        {"replace-torchrun", options_of(plan::ReplaceTorchrun{})},
        {"snapshots", options_of(plan::ManageSnapshots{})},
        {"timeline", options_of(plan::WriteTimeline{})},
        {"store", options_of(StoreArgs{})},
        {"help", options_of(HelpArgs{})},
    };
    return std::move(options[name]);
}

Result<Command> parse(int argc, const char* const* argv, const std::vector<std::string>& environment) {
    return parse(std::vector<std::string>(argv, argv + argc), environment);
}

Result<Command> parse(const std::vector<std::string>& all, const std::vector<std::string>& environment,
                      const plan::YamlSource& yaml) {
    std::vector<std::string> words(all.begin() + (all.empty() ? 0 : 1), all.end());
    if (const std::optional<plan::Launcher> link = plan::launcher_of_file(all.empty() ? "" : all.front())) {
        if (*link == plan::Launcher::kAccelerate && (words.empty() || words.front() != "launch")) {
            words.insert(words.begin(), "accelerate");
            return plan::HandOn{std::move(words)};
        }
        return parse_launcher({*link, "", std::move(words)}, {}, environment, yaml);
    }
    if (!words.empty() && words.front() == "help" && is_no_program(words.front(), environment)) {
        return parse_help({words.begin() + 1, words.end()});
    }
    if (!words.empty() && asks_a_job(words.front()) && is_no_program(words.front(), environment)) {
        return parse_ask_job(words);
    }
    if (!words.empty() && words.front() == "timeline" && is_no_program(words.front(), environment)) {
        return parse_plain(plan::WriteTimeline{}, {words.begin() + 1, words.end()}, "timeline");
    }
    if (!words.empty() && words.front() == "snapshots" && is_no_program(words.front(), environment)) {
        return parse_snapshots({words.begin() + 1, words.end()});
    }
    if (!words.empty() && words.front() == "token" && is_no_program(words.front(), environment)) {
        return parse_plain(plan::MakeToken{}, {words.begin() + 1, words.end()}, "token");
    }
    if (!words.empty() && words.front() == "replace-torchrun" && is_no_program(words.front(), environment)) {
        return parse_plain(plan::ReplaceTorchrun{}, {words.begin() + 1, words.end()}, "replace-torchrun");
    }
    const std::string command = take_command(words);
    if (command == "store") {
        return parse_store(words);
    }
    if (command == "ray") {
        return parse_ray(words, environment);
    }
    if (command == kRayNode) {
        return read_ray_node(words);
    }
    if (command == "config") {
        return parse_config(words, environment, yaml);
    }
    if (command == "env") {
        return parse_plain(plan::DescribeMachine{DDLAUNCH_VERSION}, words, "env");
    }
    if (command == "test") {
        return parse_test(words, environment);
    }
    if (command == kSelfTestWorker) {
        words.insert(words.begin(), "version=" DDLAUNCH_VERSION);
        return plan::SelfTestWorker{std::move(words)};
    }
    if (command == "launch") {
        return parse_launcher({plan::Launcher::kOwnLaunch, "", std::move(words)}, {}, environment, yaml);
    }
    return command == "run" ? parse_launch(words, environment) : parse_line(words, environment, yaml);
}

}  // namespace ddl::cli
