// The only file that knows CLI11: it serves the sub-commands. A launch itself has more flags than CLI11 can register in
// the time that a launch may take; see arguments.hpp.
#include "cli/options.hpp"

#include <algorithm>
#include <array>
#include <filesystem>
#include <optional>

#include <CLI/App.hpp>
#include <CLI/Config.hpp>
#include <CLI/Formatter.hpp>

#include "base/small_file.hpp"
#include "base/store_tls.hpp"
#include "base/text.hpp"
#include "cli/arguments.hpp"
#include "cli/help.hpp"
#include "cli/launch_line.hpp"
#include "cli/ray_words.hpp"
#include "plan/config/config_questions.hpp"
#include "plan/flags/grammar.hpp"
#include "plan/host_facts.hpp"
#include "plan/launchers/accelerate_conversion.hpp"
#include "plan/node_test.hpp"
#include "plan/quoted.hpp"
#include "plan/shell_words.hpp"
#include "plan/subcommand_table.hpp"

namespace ddl::cli {

namespace {

using plan::kSelfTestWorker;

std::string one_line(std::string text) {
    std::replace(text.begin(), text.end(), '\n', ' ');
    return text;
}

// CLI11 counts the values that an option got; people want to know which it takes.
std::string what_is_wrong(const CLI::App& app, const CLI::ParseError& error) {
    std::string text = one_line(error.what());
    const std::string flag = text.substr(0, text.find(':'));
    const CLI::Option* option = app.get_option_no_throw(flag);
    if (option == nullptr || error.get_exit_code() != static_cast<int>(CLI::ExitCodes::ArgumentMismatch)) {
        return text;
    }
    const std::string value = option->get_type_name();  // and, behind a colon, how it is checked
    return flag + ": expected " + flag + " " + value.substr(0, value.find(':'));
}

// What comes of it where that is not the command itself: help, or an error.
std::optional<Result<Command>> read_by(CLI::App& app, const std::vector<std::string>& words, const std::string& name) {
    try {
        app.parse(std::vector<std::string>(words.rbegin(), words.rend()));  // CLI11 takes them from the back
    } catch (const CLI::CallForHelp&) {
        return PrintText{app.help()};
    } catch (const CLI::ParseError& error) {
        return Result<Command>(fail(name + ": " + what_is_wrong(app, error) + "; see ddlaunch " + name + " --help"));
    }
    return std::nullopt;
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
    plan::ServeStore store;
    int port = -1;
    std::string allow;
    CLI::App app("A store for PyTorch's TCPStore clients, until a signal comes.", "ddlaunch store");
    app.add_option("--port", port, "port to listen on; 0: any free one, which is printed")
        ->type_name("PORT")
        ->required()
        ->check(CLI::Range(0, 65'535));
    app.add_flag("--everywhere", store.everywhere, "listen on all addresses, not on loopback only");
    app.add_option("--allow", allow, "addresses and networks that may connect, with commas between, or any [any]")
        ->type_name("NETWORKS");
    app.add_option("--compat,--store-compat", store.compat, "protocol of clients older than PyTorch 2.2 [auto]")
        ->type_name("VERSION")
        ->check(CLI::IsMember({"auto", "1.13", "2.1"}));
    if (std::optional<Result<Command>> other = read_by(app, words, "store")) {
        return std::move(*other);
    }
    store.port = static_cast<std::uint16_t>(port);
    return checked_store(std::move(store), allow);
}

// "accelerate" and maybe a file.
Result<void> take_over(const std::vector<std::string>& from, const plan::ForeignFacts& facts, plan::WriteConfig& wish) {
    if (from.front() != "accelerate") {
        return fail("config: --from: " + plan::quoted(from.front()) + " is not accelerate, the only one that is known");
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
    plan::WriteConfig wish;
    bool defaults = false;
    std::vector<std::string> from;
    CLI::App app("Asks how a job is to be started and writes the answers into a file for ddlaunch --config.",
                 "ddlaunch config");
    app.add_flag("--default", defaults, "ask nothing: a file for one machine, to be edited");
    app.add_option("--from", from, "ask nothing: convert accelerate's file [the one that accelerate itself would use]")
        ->type_name("accelerate [FILE]")
        ->expected(1, 2)
        ->excludes("--default");
    app.add_option("--output", wish.output, "the file [ddlaunch.conf]")->type_name("FILE");
    app.add_flag("--force", wish.force, "replace a file that is there");
    if (std::optional<Result<Command>> other = read_by(app, words, "config")) {
        return std::move(*other);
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

Result<Command> parse_timeline(const std::vector<std::string>& words) {
    plan::WriteTimeline wish;
    CLI::App app("Draws a job's rounds, ranks and failures: NAME.svg, and NAME.json for Perfetto or chrome://tracing.",
                 "ddlaunch timeline");
    app.add_option("EVENTS", wish.event_files, "files that --events has written")->type_name("FILE")->required();
    app.add_option("-o,--output", wish.output, "the name of both files [timeline]")->type_name("NAME");
    if (std::optional<Result<Command>> other = read_by(app, words, "timeline")) {
        return std::move(*other);
    }
    return wish;
}

Result<Command> parse_token(const std::vector<std::string>& words) {
    plan::MakeToken wish;
    CLI::App app("Makes a token: a secret that keeps others out of your jobs and encrypts their traffic.",
                 "ddlaunch token");
    app.add_option("--output", wish.output, "a file for --token-file [~/.config/ddlaunch/token, which all jobs use]")
        ->type_name("FILE");
    app.add_flag("--force", wish.force, "replace a token that is there; running jobs keep the old one");
    if (std::optional<Result<Command>> other = read_by(app, words, "token")) {
        return std::move(*other);
    }
    return wish;
}

Result<Command> parse_env(const std::vector<std::string>& words) {
    CLI::App app("Prints what a bug report should say about this machine. Passwords and tokens are left out.",
                 "ddlaunch env");
    if (std::optional<Result<Command>> other = read_by(app, words, "env")) {
        return std::move(*other);
    }
    return plan::DescribeMachine{DDLAUNCH_VERSION};
}

Result<Command> parse_replace_torchrun(const std::vector<std::string>& words) {
    plan::ReplaceTorchrun wish;
    CLI::App app("Makes torchrun and torch.distributed.run of one Python environment start ddlaunch.",
                 "ddlaunch replace-torchrun");
    app.add_option("--python", wish.python, "the environment's Python [the one that would run workers]")
        ->type_name("PYTHON");
    app.add_flag("--undo", wish.undo, "give the environment PyTorch's launcher back");
    if (std::optional<Result<Command>> other = read_by(app, words, "replace-torchrun")) {
        return std::move(*other);
    }
    return wish;
}

// A launch whose program is ddlaunch itself: on every host the one that runs there.
Result<Command> parse_test(const std::vector<std::string>& words, const std::vector<std::string>& environment) {
    if (const Result<plan::Requested> typed = read_arguments(words); typed && typed->is_on(plan::Flag::kHelp)) {
        return PrintText{test_help_text()};
    }
    Result<Command> command = parse_launch(words, environment);
    Launch* launch = command ? std::get_if<Launch>(&*command) : nullptr;
    if (launch == nullptr) {
        return command;
    }
    plan::Requested& requested = launch->requested;
    if (!requested.program.empty()) {
        return fail("test: " + plan::shell_word(requested.program.front()) +
                    ": takes flags of a launch only, and no program; it brings its own");
    }
    for (const plan::Flag flag :
         {plan::Flag::kWorkerStore, plan::Flag::kWorkerVariables, plan::Flag::kModule, plan::Flag::kRunPath}) {
        if (requested.is_typed(flag)) {
            return fail("test: " + plan::spelling(flag) + ": is for a program of yours; leave it out");
        }
    }
    for (const auto& [flag, text] : {std::pair{plan::Flag::kMaxRestarts, "0"}, std::pair{plan::Flag::kOmp, "1"}}) {
        if (!requested.is_typed(flag)) {
            requested.set(flag, {text, "ddlaunch test", true});
        }
    }
    requested.set(plan::Flag::kWorkerStore, {"agent", "ddlaunch test", true});
    requested.set(plan::Flag::kWorkerVariables, {"torchrun", "ddlaunch test", true});
    requested.set(plan::Flag::kModule, {"0", "ddlaunch test", true});
    requested.set(plan::Flag::kRunPath, {"0", "ddlaunch test", true});
    requested.set(plan::Flag::kNoPython, {"1", "ddlaunch test", true});
    for (const std::string_view name : kStoreTlsVariables) {  // they would leave the store to rank 0
        requested.inherited.push_back({std::string(name), "", "ddlaunch test"});
    }
    requested.program = {std::string(plan::kOwnProgram), std::string(kSelfTestWorker)};
    requested.command_line =
        plan::command_line({"ddlaunch", "test"}) + (words.empty() ? "" : " ") + plan::command_line(words);
    return command;
}

// A launch of one worker on each node: ddlaunch itself, which takes care of Ray there.
Result<Command> parse_ray(const std::vector<std::string>& words, const std::vector<std::string>& environment) {
    const Result<RayWords> read = read_ray_words(words);
    if (!read) {
        return fail("ray: " + read.error().message);
    }
    if (read->help) {
        return PrintText{ray_help()};
    }
    Result<Command> command = parse_launch(read->launch, environment);
    if (Launch* launch = command ? std::get_if<Launch>(&*command) : nullptr) {
        make_ray_launch(*read, launch->requested);
        launch->requested.command_line = plan::command_line({"ddlaunch", "ray"}) + " " + plan::command_line(words);
    }
    return command;
}

Result<Command> parse_ask_job(const std::vector<std::string>& words) {
    plan::AskJob wish;
    std::string sample;
    const auto not_empty = [](const std::string& text) {  // else an unset "$JOB" would stop whichever runs here
        return std::string(text.empty() ? "is empty" : "");
    };
    const std::string& verb = wish.verb = words.front();
    CLI::App app("Ends a running job, as a SIGTERM to each of its nodes does.", "ddlaunch " + verb);
    if (verb == "status") {
        app.description("Shows a running job: its nodes, its ranks, and what has happened to it.");
        app.add_flag("--watch", wish.watch, "again every 2 s, until the job ends");
        app.add_flag("--json", wish.json, "one line of JSON for each job");
        app.add_flag("--stacks", wish.stacks, "also what each rank is doing");
        app.add_flag("--sample{3}", sample, "Sample stacks and name the rank that the others wait for");
    } else if (verb == "drain") {
        app.description("Takes a node out of a running job, which goes on without it.");
        app.add_option("NODE", wish.node, "its name, address or group rank")->required()->check(not_empty);
    } else if (verb == "resize") {
        app.description("Sets how many nodes of a running job work. The others wait as spares.");
        app.add_option("N", wish.nodes, "within the job's --nnodes MIN:MAX")->required();
    }
    app.add_option("ENDPOINT,--rdzv-endpoint,--rdzv_endpoint", wish.job,
                   "HOST:PORT, or the id of a job here [the job on this machine]")
        ->check(not_empty);
    app.add_option("--rdzv-id,--rdzv_id", wish.job_id, "only the job with this id")->type_name("ID")->check(not_empty);
    app.add_option("--token-file", wish.token_file, "the job's token [DDLAUNCH_TOKEN, else that of ddlaunch token]")
        ->type_name("FILE");
    if (std::optional<Result<Command>> other = read_by(app, {words.begin() + 1, words.end()}, verb)) {
        return std::move(*other);
    }
    if (!sample.empty()) {
        const Result<Duration> duration = plan::parse_duration(sample, 0.1, 30);
        if (!duration) {
            return fail("status: --sample: " + duration.error().message);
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
    return !std::filesystem::is_regular_file(word, none) && !std::filesystem::exists(word + "/__main__.py", none);
}

bool asks_a_job(const std::string& word, const std::vector<std::string>& environment) {
    return (word == "status" || word == "stop" || word == "drain" || word == "resize") &&
           is_no_program(word, environment);
}

// "help status" is "status --help". Whatever else follows is no program to run.
std::vector<std::string> as_request_for_help(const std::vector<std::string>& words,
                                             const std::vector<std::string>& environment) {
    const bool names_command = words.size() > 1 && words[1] != "help" && is_no_program(words[1], environment) &&
                               std::ranges::count(plan::kSubcommands, words[1], &plan::SubcommandInfo::name) > 0;
    return names_command ? std::vector<std::string>{words[1], "--help"} : std::vector<std::string>{"--help"};
}

// The command that the first word names; a program's name is none of these.
std::string take_command(std::vector<std::string>& words) {
    constexpr std::array<std::string_view, 9> kCommands = {"ray",  kRayNode, "store",         "config", "env",
                                                           "test", "run",    kSelfTestWorker, "launch"};
    const bool command =
        !words.empty() && std::find(kCommands.begin(), kCommands.end(), words.front()) != kCommands.end();
    const std::string first = command ? words.front() : "";
    if (command) {
        words.erase(words.begin());
    }
    return first;
}

}  // namespace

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
        words = as_request_for_help(words, environment);
    }
    if (!words.empty() && asks_a_job(words.front(), environment)) {
        return parse_ask_job(words);
    }
    if (!words.empty() && words.front() == "timeline" && is_no_program(words.front(), environment)) {
        return parse_timeline({words.begin() + 1, words.end()});
    }
    if (!words.empty() && words.front() == "token" && is_no_program(words.front(), environment)) {
        return parse_token({words.begin() + 1, words.end()});
    }
    if (!words.empty() && words.front() == "replace-torchrun" && is_no_program(words.front(), environment)) {
        return parse_replace_torchrun({words.begin() + 1, words.end()});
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
        return parse_env(words);
    }
    if (command == "test") {
        return parse_test(words, environment);
    }
    if (command == kSelfTestWorker) {
        words.insert(words.begin(), "version=" DDLAUNCH_VERSION);
        return plan::SelfTestWorker{std::move(words)};
    }
    if (command == "launch") {
        return parse_launcher({plan::Launcher::kTorchLaunch, "", std::move(words)}, {}, environment, yaml);
    }
    return command == "run" ? parse_launch(words, environment) : parse_line(words, environment, yaml);
}

}  // namespace ddl::cli
