#include "run/snapshots/launched_program.hpp"

#include <algorithm>
#include <ctime>
#include <filesystem>
#include <utility>

#include "base/concat.hpp"
#include "base/text.hpp"
#include "os/host.hpp"
#include "os/procfs.hpp"
#include "run/snapshots/trainer_hook.hpp"

namespace ddl::run {
namespace {

// Reads the file that the agent starts. The digest of a large file is only its size, so that no launch waits for it.
wire::LaunchedFile read_script(const plan::Program& program, std::uint64_t generation) {
    constexpr std::uintmax_t kMaxScriptBytes = 1U << 20U;
    std::string module = program.target;
    std::ranges::replace(module, '.', '/');
    const bool is_module = std::ranges::count(program.argv, "-m") > 0 && !program.python_source.empty();
    std::error_code error;
    const std::string path =
        is_module && !std::filesystem::exists(program.target, error) ? module + ".py" : program.target;
    const std::uintmax_t bytes = std::filesystem::file_size(path, error);
    const std::optional<std::string> text = !error && bytes <= kMaxScriptBytes ? os::read_whole(path) : std::nullopt;
    return {.path = path,
            .generation = generation,
            .digest = error ? "" : std::to_string(bytes),
            .has_text = text.has_value(),
            .text = text.value_or("")};
}

}  // namespace

LaunchedProgram::LaunchedProgram(const plan::LaunchPlan& plan, NoteRelay& notes, NoteRelay::Say say)
    : plan_(plan), notes_(notes), say_(std::move(say)) {
}

Result<LaunchedProgram::Variables> LaunchedProgram::begin_round(std::uint64_t generation) {
    wire::LaunchedFiles launched =
        wire::decode_launched_files(notes_.known().with_prefix(wire::kLaunchedNotePrefix), generation);
    if (const Result<void> checked = check_script(generation, launched); !checked) {
        return unexpected(checked.error());
    }
    if (launched.are_replaced) {
        launched = {};
    }
    timespec now{};
    ::clock_gettime(CLOCK_REALTIME_COARSE, &now);
    start_.began_at_ns = now.tv_sec * 1'000'000'000 + now.tv_nsec;
    if (launched.by_path.empty() || start_.launched_at_ns == 0) {
        start_.launched_at_ns = start_.began_at_ns;
    }
    std::error_code ignored;
    start_.directory = std::filesystem::current_path(ignored);
    notes_.set_own_note(wire::kRoundStartKey, wire::encode_fields(start_));
    return offer_launched_texts(launched);
}

// Compares the script or executable with what it was when this node's last round began.
Result<void> LaunchedProgram::check_script(std::uint64_t generation, const wire::LaunchedFiles& launched) {
    const wire::LaunchedFile before = std::exchange(start_.script, read_script(plan_.program, generation));
    const wire::LaunchedFile& now = start_.script;
    const bool has_changed = !before.digest.empty() && (before.digest != now.digest || before.text != now.text);
    const std::vector<wire::JobNote> taken = notes_.known().with_prefix(wire::kEditsTakenKey);
    const bool is_taken = !taken.empty() && taken.front().generation >= before.generation;
    start_.takes_edited_script = has_changed && is_taken;
    const bool has_training = !launched.by_path.empty();
    const bool is_python = !plan_.program.python_source.empty() || now.path.ends_with(".py");
    // Rank 0 judges a Python script together with the training's other modules.
    if (!has_changed || (has_training && is_python)) {
        return {};
    }
    const std::string name = printable(now.path);
    if (is_taken || launched.are_replaced) {
        say_(LogLevel::kInfo, {"the restart takes the edited " + name});
    } else if (!has_training ||
               std::ranges::count(plan_.fixed_environment, "DDLAUNCH_ALLOW_INEXACT", &plan::Variable::name) > 0) {
        say_(LogLevel::kWarning, {name + " has changed since the launch, and the restart runs the changed file"});
    } else {
        return fail("snapshots: " + wire::refusal_of_edit(name).line());
    }
    return {};
}

// Once one module has been edited, the workers get all of them, since the user may be about to edit others.
LaunchedProgram::Variables LaunchedProgram::offer_launched_texts(const wire::LaunchedFiles& launched) {
    constexpr std::string_view kEnd("\0", 1);
    std::string texts;
    std::string edited;
    for (const auto& [path, file] : launched.by_path) {
        if (file.has_text) {
            texts += concat({(std::filesystem::path(start_.directory) / path).native(), kEnd, file.text, kEnd});
            edited = edited.empty() && os::read_whole(path) != file.text ? path : edited;
        }
    }
    notes_.set_own_note(wire::kLaunchedTextsKey, edited.empty() ? "" : std::move(texts));
    const Result<std::string> folder = edited.empty() ? fail("") : find_hook_folder();
    if (!folder) {
        return {};
    }
    say_(LogLevel::kInfo, {.what = printable(edited) + " has been edited, but the restart runs the launched text",
                           .remedy = "to take the edits, run `ddlaunch restart`"});
    const bool has_hook = std::ranges::count(plan_.fixed_environment, "DDLAUNCH_HOOK", &plan::Variable::name) > 0;
    Variables variables = has_hook ? Variables() : variables_for_hook(plan_, os::environment(), *folder, "");
    variables.push_back({"DDLAUNCH_LAUNCHED_TEXT", has_hook ? "1" : "only", ""});
    return variables;
}

}  // namespace ddl::run
