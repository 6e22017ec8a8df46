#include "state/check/launched_files.hpp"

#include <sys/stat.h>

#include <algorithm>
#include <atomic>
#include <filesystem>
#include <utility>

#include "base/text.hpp"
#include "state/engine/free_restart.hpp"
#include "state/engine/refusal.hpp"
#include "state/engine/session.hpp"
#include "state/format/checksum.hpp"
#include "state/format/python_tokens.hpp"
#include "state/io/io.hpp"
#include "worker/agent_notes.hpp"
#include "worker/world_variables.hpp"

namespace ddl::state {
namespace {

// A process may open several trainings. `round_of_check` is the last round in which it has checked the launched files,
// and `round_of_edits` the last in which it has found edits that the user asked it to take.
std::atomic<std::uint64_t> round_of_check = 0;
std::atomic<std::uint64_t> round_of_edits = 0;

// python/ddlaunch/_launched.py sets this variable.
bool runs_launched_text() {
    return !worker::text_of("DDLAUNCH_RUNS_LAUNCHED_TEXT").empty();
}

wire::LaunchedFiles launched_files_of_job(const ddlaunch::World& world) {
    return wire::decode_launched_files(worker::notes_with_prefix(wire::kLaunchedNotePrefix), world.generation);
}

bool is_saved_after(const std::string& path, std::int64_t time_ns) {
    struct stat facts {};
    return ::stat(path.c_str(), &facts) == 0 && facts.st_mtim.tv_sec * 1'000'000'000 + facts.st_mtim.tv_nsec >= time_ns;
}

bool differs(const wire::LaunchedFile& launched, const SourceFile& present) {
    return !launched.is_output && !has_same_content({.digest = launched.digest, .tokens = launched.tokens}, present);
}

}  // namespace

LaunchedFiles::LaunchedFiles(const ddlaunch::World& world, ReadDigests read_digests, std::vector<SourceFile> files,
                             const std::set<std::string>& outputs)
    : world_(world),
      read_digests_(read_digests),
      round_(
          wire::decode_fields<wire::RoundStart>(worker::note_text(wire::kRoundStartKey)).value_or(wire::RoundStart())),
      files_(std::move(files)),
      launched_(launched_files_of_job(world)) {
    if (launched_.are_replaced) {
        announce_edits(std::exchange(launched_, {}));
    }
    on_outputs(outputs);
    if (round_of_check.exchange(world_.generation) != world_.generation) {
        for (const auto& [path, launched] : launched_.by_path) {
            check(launched);
        }
    }
    add(files_);
    for (SourceFile& file : files_) {
        file = as_run(file);
    }
}

bool LaunchedFiles::takes_edits() const {
    return round_.takes_edited_script || (round_of_edits != 0 && round_of_edits == world_.generation);
}

SourceFile LaunchedFiles::as_run(SourceFile file) const {
    const auto found = launched_.by_path.find(key_of(file.path));
    if (found != launched_.by_path.end() && found->second.has_text && (runs_launched_text() || file.digest.empty())) {
        file.digest = found->second.digest;
        file.tokens = found->second.tokens;
    }
    return file;
}

void LaunchedFiles::on_module(const std::string& path) {
    if (const auto found = launched_.by_path.find(key_of(path)); found != launched_.by_path.end()) {
        check(found->second);
    } else {
        add({read_digests_({.path = path})});
    }
}

void LaunchedFiles::on_outputs(const std::set<std::string>& paths) {
    std::vector<wire::LaunchedFile> batch;
    for (const std::string& path : paths) {
        const auto found = launched_.by_path.find(key_of(path));
        if (found != launched_.by_path.end() && !found->second.is_output) {
            batch.push_back({.path = found->first, .is_output = true});
        }
    }
    store(std::move(batch));
}

// Returns the path as LaunchedFile stores it. The program may have left the agent's working directory.
std::string LaunchedFiles::key_of(const std::string& path) const {
    std::error_code ignored;
    const std::filesystem::path whole = std::filesystem::absolute(path, ignored).lexically_normal();
    const std::string relative = whole.lexically_relative(round_.directory);
    return relative.empty() || relative.starts_with("..") ? whole.string() : relative;
}

// The path of the result is empty if the file no longer exists.
SourceFile LaunchedFiles::present_content(const wire::LaunchedFile& launched) const {
    const std::string path = std::filesystem::path(round_.directory) / launched.path;
    const auto known = std::ranges::find(files_, launched.path, &SourceFile::path);
    if (known != files_.end() && !known->digest.empty() && key_of(known->path) == launched.path) {
        return *known;
    }
    const SourceFile present = read_digests_({.path = path});
    return present.digest.empty() ? SourceFile() : present;
}

void LaunchedFiles::announce_edits(const wire::LaunchedFiles& replaced) const {
    constexpr std::size_t kMaxNames = 5;
    std::vector<std::string> edited;
    for (const auto& [path, launched] : replaced.by_path) {
        if (differs(launched, present_content(launched))) {
            edited.push_back(path);
        }
    }
    if (edited.size() > kMaxNames) {
        edited.resize(kMaxNames);
        edited.emplace_back("and others");
    }
    if (!edited.empty()) {
        round_of_edits = world_.generation;
        worker::tell_user(LogLevel::kInfo, "the restart takes the edited " + join(edited, ", "));
    }
}

// Ends or restarts the job if the file differs from the launched one. A deleted file is accepted, because it may have
// belonged to a checkpoint that the program has since removed.
void LaunchedFiles::check(const wire::LaunchedFile& launched) const {
    const bool is_in_memory = launched.path.ends_with(".py") && world_.state_source == 0;
    if (launched.generation == world_.generation || is_in_memory || (launched.has_text && runs_launched_text())) {
        return;
    }
    const SourceFile present = present_content(launched);
    const bool is_generated_again = launched.digest.empty() && is_saved_after(present.path, round_.began_at_ns);
    if (present.path.empty() || is_generated_again || !differs(launched, present)) {
        return;
    }
    if (launched.has_text && worker::note_text(wire::kLaunchedTextsKey).empty()) {
        // The file was edited after the agent had looked at it. In the next round, the agent supplies its text.
        restart_once("launched-text-" + std::to_string(world_.generation), "to run the launched " + launched.path);
    }
    UserMessage message = wire::refusal_of_edit(launched.path);
    if (launched.digest.empty()) {
        message.what = launched.path + " was saved while the job was starting";
    }
    if (!is_inexact_allowed()) {
        refuse_as_inexact(message);
    }
    tell_of_snapshots(LogLevel::kWarning, {message.what, "", "the restart runs the file as it is now"});
}

void LaunchedFiles::add(const std::vector<SourceFile>& files) {
    std::size_t room = wire::kMaxLaunchedTextBytes;
    for (const auto& [path, launched] : launched_.by_path) {
        room -= std::min(room, launched.text.size());
    }
    std::vector<wire::LaunchedFile> batch;
    for (const SourceFile& file : files) {
        wire::LaunchedFile entry{key_of(file.path), world_.generation, file.digest, file.tokens};
        const bool is_python = file.path.ends_with(".py");
        // The job itself has made a file that is newer than its launch, perhaps in a wrapper or on another rank.
        const bool is_generated = !is_python && is_saved_after(file.path, round_.launched_at_ns);
        if (launched_.by_path.contains(entry.path) || is_generated || (!is_python && file.digest.empty())) {
            continue;
        }
        std::string text = is_python ? read_start_of_file(file.path, room + 1).value_or("") : "";
        const std::string script = std::filesystem::path(round_.directory) / round_.script.path;
        if (file.digest.empty() && round_.script.has_text && entry.path == key_of(script)) {
            text = round_.script.text;
            entry.digest = std::to_string(checksum_of(text));
            entry.tokens = std::to_string(checksum_of(python_tokens(text)));
        }
        entry.has_text = is_python && text.size() <= room && std::to_string(checksum_of(text)) == entry.digest;
        entry.text = entry.has_text ? std::move(text) : "";
        room -= entry.text.size();
        batch.push_back(std::move(entry));
    }
    store(std::move(batch));
}

// Another training of this process may have added notes meanwhile, so they are read again.
void LaunchedFiles::store(std::vector<wire::LaunchedFile> batch) {
    if (batch.empty() || round_.began_at_ns == 0) {
        return;
    }
    const wire::LaunchedFiles stored = launched_files_of_job(world_);
    launched_ = stored.are_replaced ? wire::LaunchedFiles() : stored;
    for (const wire::LaunchedFile& file : batch) {
        launched_.by_path[file.path] = file;
    }
    for (const wire::JobNote& note : wire::encode_launched_files(std::move(batch), launched_.next_note)) {
        worker::put_note(world_.generation, note.key, note.text);
    }
}

}  // namespace ddl::state
