// Any words as the command line of a launch, with any variables and any text in the files that they name: there is a
// plan that --dry-run can show, or a reason why not. The words of a subcommand give a command, or a reason.
//
// Input: words, variables and the files' text, with an empty line between them; one word or variable on a line. "@" and
// one byte stand for the flag of that number, so that a new flag is reached without a seed.
#include <algorithm>
#include <array>
#include <span>
#include <string>
#include <string_view>
#include <vector>

#include "base/text.hpp"
#include "cli/arguments.hpp"
#include "cli/options.hpp"
#include "cli/ray_words.hpp"
#include "fuzz_target.hpp"
#include "made_up_host.hpp"
#include "plan/config/config_file.hpp"
#include "plan/dry_run.hpp"
#include "plan/hosts/remote_plan.hpp"
#include "plan/launchers/ft_launcher_line.hpp"
#include "plan/launchers/horovod_line.hpp"
#include "plan/launchers/launcher_line.hpp"
#include "plan/make_plan.hpp"

namespace {

using namespace ddl;

struct Input {
    std::vector<std::string> words;
    std::vector<std::string> environment;
    std::string file;
};

std::vector<std::string> take_lines(std::string_view& text) {
    std::vector<std::string> lines;
    while (!text.empty()) {
        const std::string_view line = text.substr(0, text.find('\n'));
        text.remove_prefix(std::min(line.size() + 1, text.size()));
        if (line.empty()) {
            break;
        }
        lines.emplace_back(line.substr(0, line.find('\0')));  // as execve cuts them
    }
    return lines;
}

template <class Table>
void spell_flags(std::vector<std::string>& words, const Table& table) {
    for (std::string& word : words) {
        if (word.size() >= 2 && word[0] == '@') {
            const std::string_view name = table[(static_cast<unsigned char>(word[1]) & 0x7FU) % table.size()].name;
            word = "--" + std::string(name) + (word.size() > 2 ? "=" : "") + word.substr(2);
        }
    }
}

Result<plan::Requested> read_ray_line(const std::vector<std::string>& words) {
    const Result<cli::RayWords> ray = cli::read_ray_words(words);
    Result<plan::Requested> requested = ray ? cli::read_arguments(ray->launch) : unexpected(ray.error());
    if (requested && !ray->help) {
        cli::make_ray_launch(*ray, *requested);
    }
    return requested;
}

Result<plan::Requested> read_ft_line(const std::vector<std::string>& words, const plan::ForeignFacts& facts) {
    plan::FtFlags flags;
    const Result<plan::Requested> requested = cli::read_arguments(
        words, {},
        [&flags](plan::FlagWords& line, const plan::FlagWord& word) { return plan::take_ft_flag(line, word, flags); });
    return requested ? plan::with_ft_flags(*requested, flags, facts) : requested;
}

// Not cli::parse(), which opens the files that the words name.
Result<plan::Requested> read_line(Input input) {
    static_cast<void>(cli::take_assignments(input.words));
    const auto other = plan::find_launcher_line(input.words, false);
    if (!other) {
        return unexpected(other.error());
    }
    std::vector<std::string> words = *other ? (*other)->words : input.words;
    const auto read = [&input](const std::string&) {
        return Result<std::string>(input.file);
    };
    if (*other && (*other)->launcher == plan::Launcher::kHorovodrun) {
        spell_flags(words, plan::horovod_flags());
        return plan::through_horovodrun(words, {input.environment, read});
    }
    if (*other && (*other)->launcher == plan::Launcher::kFtLauncher) {
        spell_flags(words, plan::ft_launcher_flags());
        return read_ft_line(words, {input.environment, read});
    }
    spell_flags(words, plan::flag_table());
    return !words.empty() && words[0] == "ray" ? read_ray_line({words.begin() + 1, words.end()})
                                               : cli::read_arguments(words);
}

plan::HostFacts host_of(const Input& input) {
    plan::HostFacts host = fuzz::made_up_host();
    host.environment = input.environment;
    host.probe = [&input](const std::string& path) {
        const bool is_python = path.find("python") != std::string::npos;
        return plan::FileFacts{path.find("missing") == std::string::npos, path.ends_with('/'), true,
                               is_python ? "\177ELF" : input.file.substr(0, 256)};
    };
    host.refuses_to_execute = [](const std::string&) {
        return true;
    };
    host.read_file = [&input](const std::string&) {
        return Result<std::string>(input.file);
    };
    host.answer_of = [&input](const std::vector<std::string>&) {
        return input.file;
    };
    host.read_secret = [&input](const std::string&) {
        return Result<plan::SecretFile>(plan::SecretFile{input.file, false});
    };
    return host;
}

Result<std::string> remote_dry_run(const plan::Requested& requested, const Input& input) {
    const plan::RemoteFacts facts{"/here", "/bin/ddlaunch",
                                  [&input](const std::string&) { return Result<std::string>(input.file); },
                                  [](const std::string&) { return true; },
                                  [](const std::string& /*path*/) {
                                      return Result<std::string>(std::string(64, 'a'));
                                  }};
    const Result<plan::RemotePlan> plan = plan::make_remote_plan(requested, host_of(input), facts);
    if (!plan) {
        return unexpected(plan.error());
    }
    fuzz::promise(!plan->hosts.empty(), "there is a host");
    return plan::describe(*plan);
}

Result<std::string> dry_run(const Input& input) {
    Result<plan::Requested> requested = read_line(input);
    Result<void> read = requested ? cli::add_variables(*requested, input.environment) : unexpected(requested.error());
    if (read && (*requested)[plan::Flag::kConfig]) {
        read = plan::add_config(*requested, input.file, "f", input.environment);
    }
    if (!read) {
        return unexpected(read.error());
    }
    if (plan::names_hosts(*requested)) {
        return remote_dry_run(*requested, input);
    }
    const plan::HostFacts host = host_of(input);
    const Result<plan::LaunchPlan> plan = plan::make_plan(*requested, host);
    if (!plan) {
        return unexpected(plan.error());
    }
    fuzz::promise(plan->workers > 0 && !plan->program.argv.empty(), "there is a worker and a program");
    constexpr int kMostShown = 16;  // thousands take long and show nothing new
    return plan->workers > kMostShown ? "many" : plan::describe(*plan, host);
}

// Those that open no file while their words are read.
bool is_subcommand(const std::vector<std::string>& words) {
    constexpr std::array<std::string_view, 10> kNames = {
        "store", "status", "stop", "restart", "drain", "resize", "timeline", "env", "replace-torchrun", cli::kRayNode};
    return !words.empty() && std::find(kNames.begin(), kNames.end(), words.front()) != kNames.end();
}

Result<std::string> read_subcommand(std::vector<std::string> words) {
    words.insert(words.begin(), "ddlaunch");
    const Result<cli::Command> command = cli::parse(words, {});
    return command ? Result<std::string>(words[1]) : unexpected(command.error());
}

}  // namespace

extern "C" int LLVMFuzzerTestOneInput(const std::uint8_t* data, std::size_t size) {
    std::string_view text(reinterpret_cast<const char*>(data), size);
    Input input;
    input.words = take_lines(text);
    input.environment = take_lines(text);
    input.file = text.substr(0, text.find('\0'));  // read_small_file() refuses a zero byte
    const Result<std::string> shown = is_subcommand(input.words) ? read_subcommand(input.words) : dry_run(input);
    fuzz::promise(!(shown ? *shown : shown.error().message).empty(), "a plan or a reason");
    return 0;
}
