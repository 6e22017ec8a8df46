// `ddlaunch snapshots`: lists, verifies, exports and discards the snapshots in a directory, without a running job.
#include <fcntl.h>
#include <sys/stat.h>
#include <unistd.h>

#include <algorithm>
#include <array>
#include <cerrno>
#include <cstdio>
#include <cstring>
#include <ctime>
#include <filesystem>
#include <functional>
#include <map>
#include <set>

#include "base/concat.hpp"
#include "base/plural.hpp"
#include "base/text.hpp"
#include "commands/export_snapshot.hpp"
#include "commands/subcommands.hpp"
#include "plan/typed_text.hpp"
#include "run/views/view_text.hpp"
#include "state/pieces/part_file.hpp"
#include "state/training/directory.hpp"
#include "state/training/ownership.hpp"
#include "wire/stored_parts.hpp"

namespace ddl::commands {
namespace {

struct StoredSnapshot {
    std::vector<wire::PartName> parts;  // The snapshot's part files that have been written completely.
    std::uint64_t missing = 0;
};

using StoredTrainings = std::map<wire::TrainingKey, state::TrainingFiles>;
// This map is ordered with the newest snapshot first.
using StoredSnapshots = std::map<wire::SnapshotId, StoredSnapshot, std::greater<>>;
using SnapshotRow = std::array<std::string, 7>;

constexpr char kTrainersFolder[] = "_snapshots";

// Returns the directory that really holds the snapshots. While a trainer's output directory `out` is empty, its
// snapshots are kept beside it in .out.snapshots instead of out/_snapshots. When they move into `out`, a symlink named
// .out.snapshots remains for a while. The user may give either name: if it does not exist, the other one is tried.
std::string place_of(const std::string& directory) {
    constexpr std::string_view kBeside = ".snapshots";
    std::error_code error;
    if (std::filesystem::exists(directory, error)) {
        return directory;
    }
    std::filesystem::path path = std::filesystem::weakly_canonical(std::filesystem::absolute(directory, error), error);
    path = path.has_filename() ? path : path.parent_path();
    std::filesystem::path other;
    if (path.filename() == kTrainersFolder) {
        other = path.parent_path();
        other.replace_filename(concat({".", other.filename().native(), kBeside}));
    } else if (path.extension() == kBeside && path.stem().native().starts_with('.')) {
        other = path.parent_path() / path.stem().native().substr(1) / kTrainersFolder;
    }
    return std::filesystem::is_directory(other, error) ? other.native() : directory;
}

StoredSnapshots snapshots_of(const state::TrainingFiles& files) {
    wire::StoredParts stored;
    for (const wire::PartName& part : files.parts) {
        stored.add(wire::to_text(part));
    }
    for (const std::string& name : files.others) {
        stored.add(name);
    }
    StoredSnapshots snapshots;
    for (const auto& [id, count] : stored.missing()) {
        snapshots[id].missing = count;
    }
    for (const wire::PartName& part : stored.finished()) {
        snapshots[part.snapshot].parts.push_back(part);
    }
    return snapshots;
}

std::string size_text(std::uint64_t bytes) {
    constexpr std::array<const char*, 5> kUnits{"B", "KiB", "MiB", "GiB", "TiB"};
    std::size_t unit = 0;
    while (unit + 1 < kUnits.size() && bytes >> (10 * (unit + 1)) > 0) {
        ++unit;
    }
    const std::uint64_t tenths = bytes * 10 >> (10 * unit);
    return unit == 0 ? run::filled("{} B", {bytes}) : run::filled("{}.{} {}", {tenths / 10, tenths % 10, kUnits[unit]});
}

// Returns "complete", or how many of the snapshot's parts are in the directory, as in "3 of 4 parts".
std::string completeness(const wire::SnapshotId& id, std::uint64_t missing) {
    return missing == 0 ? "complete" : run::filled("{} of {} parts", {id.part_count() - missing, id.part_count()});
}

bool is_abandoned(const wire::SnapshotId& id, const std::optional<state::TrainingRecord>& record) {
    return record && id.run <= record->history.abandoned_run &&
           (id.step > record->history.went_back_to || id.run > record->history.went_back_run);
}

// Whether the snapshot is marked as rejected because the program has failed to load it. A resume skips such a snapshot.
bool is_marked_as_rejected(const wire::SnapshotId& id, const state::TrainingFiles& files) {
    return std::ranges::count(files.others, wire::failed_loads_name(id, wire::kMaxFailedLoads)) > 0;
}

std::vector<std::string> remarks_on(const wire::SnapshotId& id, const state::TrainingFiles& files,
                                    const std::optional<state::TrainingRecord>& record) {
    std::vector<std::string> remarks;
    if (is_abandoned(id, record)) {
        remarks.emplace_back("abandoned");
    }
    if (std::ranges::count(files.others, wire::preserved_mark_name(id)) > 0 ||
        std::ranges::count(files.others, wire::last_finite_mark_name(id)) > 0) {
        remarks.emplace_back("preserved");
    }
    if (id.has(wire::SnapshotId::kNotFinite)) {
        remarks.emplace_back("not finite");
    }
    if (is_marked_as_rejected(id, files)) {
        remarks.emplace_back("rejected");
    }
    return remarks;
}

std::string literal_or_null(const std::string& text) {
    return text.empty() ? "null" : run::string_literal(text);
}

std::string array_of_literals(std::vector<std::string> texts) {
    std::ranges::transform(texts, texts.begin(), run::string_literal);
    return concat({"[", join(texts, ","), "]"});
}

std::string line_of_names(std::string_view heading, std::vector<std::string> names) {
    constexpr std::size_t kMaxShown = 8;
    if (const std::size_t count = names.size(); count > kMaxShown) {
        names.resize(kMaxShown);
        names.back() += concat({" and ", std::to_string(count - kMaxShown), " more"});
    }
    return names.empty() ? "" : concat({heading, printable(join(names, ", ")), "\n"});
}

int export_and_report(const std::string& directory, const wire::SnapshotId& id, const state::TrainingFiles& files,
                      const std::string& output) {
    const std::string step = std::to_string(id.step);
    const Result<ExportSummary> summary = export_snapshot(directory, id, output);
    if (!summary) {
        static_cast<void>(complain({concat({"snapshots: cannot export step ", step, ": ", summary.error().message})}));
        return 1;
    }
    return print(
        concat({"Wrote ", counted_text(summary->tensors, "tensor"), " of step ", step, " to ", printable(output), "\n",
                is_marked_as_rejected(id, files)
                    ? "This snapshot is rejected: the program has failed to load it, so a resume passes over it.\n"
                    : "",
                line_of_names("Not joined, since each rank has its own, which may be only a part (see rankN.NAME): ",
                              summary->unjoined),
                line_of_names("Left out, since only checksums of these frozen weights were kept: ",
                              {summary->omitted.begin(), summary->omitted.end()})}));
}

std::string table_text(const std::vector<SnapshotRow>& rows) {
    std::array<std::size_t, std::tuple_size_v<SnapshotRow>> widths{};
    for (const SnapshotRow& row : rows) {
        std::ranges::transform(row, widths, widths.begin(),
                               [](const std::string& cell, std::size_t width) { return std::max(cell.size(), width); });
    }
    std::string text;
    for (const SnapshotRow& row : rows) {
        for (std::size_t column = 0; column + 1 < row.size(); ++column) {
            text += row[column] + std::string(widths[column] + 2 - row[column].size(), ' ');
        }
        text += row.back() + "\n";
    }
    return text;
}

class SnapshotDirectory {
public:
    SnapshotDirectory(std::string path, StoredTrainings trainings)
        : path_(std::move(path)), trainings_(std::move(trainings)) {
    }

    // Narrows the directory's contents to `selection`, which is either the name of a training or a step number. Returns
    // false if nothing matches.
    [[nodiscard]] bool select(const std::string& selection) {
        std::optional<wire::TrainingKey> key = wire::training_in_name(selection);
        for (const auto& [own_key, name] : shown_names()) {
            key = name == selection ? own_key : key;
        }
        const auto is_other_step = [&selection](const std::optional<wire::SnapshotId>& id) {
            return !id || std::to_string(id->step) != selection;
        };
        for (auto& [own_key, files] : trainings_) {
            if (!key) {
                std::erase_if(files.parts, [&](const wire::PartName& part) { return is_other_step(part.snapshot); });
                std::erase_if(files.others,
                              [&](const auto& name) { return is_other_step(wire::snapshot_in_name(name)); });
            }
        }
        std::erase_if(trainings_,
                      [&key](const auto& one) { return key ? one.first != *key : one.second.parts.empty(); });
        is_one_step_ = !key;
        return !trainings_.empty();
    }

    [[nodiscard]] int list() {
        std::vector<SnapshotRow> rows{{"STEP", "AGE", "SIZE", "WORLD SIZE", "STATE", "TRAINING", "COMMAND"}};
        const std::map<wire::TrainingKey, std::string> names = shown_names();
        for (const auto& [key, files] : trainings_) {
            const std::optional<state::TrainingRecord> record = read_record(files);
            const std::string name = printable(names.at(key));
            const std::string command = record ? command_of(record->description, names.at(key)) : "(unknown)";
            if (files.is_finished) {
                rows.push_back({"-", age_of(time_of(files.record)), "-", "-", "finished", name, command});
            }
            for (const auto& [id, stored] : snapshots_of(files)) {
                std::vector<std::string> state = remarks_on(id, files, record);
                state.insert(state.begin(), completeness(id, stored.missing));
                rows.push_back({std::to_string(id.step), age_of(time_of(stored)), size_text(size_of(stored.parts)),
                                std::to_string(id.world_size), join(state, ", "), name, command});
            }
        }
        return finish(rows.size() > 1 ? table_text(rows) : nothing_found());
    }

    [[nodiscard]] int list_as_json() {
        std::vector<std::string> trainings;
        const std::map<wire::TrainingKey, std::string> names = shown_names();
        for (const auto& [key, files] : trainings_) {
            const std::optional<state::TrainingRecord> record = read_record(files);
            std::vector<std::string> snapshots;
            for (const auto& [id, stored] : snapshots_of(files)) {
                const std::optional<std::int64_t> written_at = time_of(stored);
                snapshots.push_back(run::filled(
                    R"({"step":{},"time":{},"bytes":{},"world_size":{},"complete":{},"missing_parts":{},"remarks":{}})",
                    {std::to_string(id.step), written_at ? std::to_string(*written_at) : "null", size_of(stored.parts),
                     id.world_size, stored.missing == 0 ? "true" : "false", stored.missing,
                     array_of_literals(remarks_on(id, files, record))}));
            }
            const state::Description shown = record ? record->description : state::Description();
            trainings.push_back(
                run::filled(R"({"name":{},"identity":{},"command":{},"array_task":{},"finished":{},"snapshots":[{}]})",
                            {run::string_literal(names.at(key)), literal_or_null(shown.identity),
                             array_of_literals(shown.arguments), literal_or_null(shown.array_task),
                             files.is_finished ? "true" : "false", join(snapshots, ",")}));
        }
        return finish(concat({R"({"trainings":[)", join(trainings, ","), "]}\n"}));
    }

    [[nodiscard]] int verify() {
        std::string text;
        for (const auto& [key, files] : trainings_) {
            static_cast<void>(read_record(files));
            for (const auto& [id, stored] : snapshots_of(files)) {
                const std::string state =
                    completeness(id, stored.missing) + (is_marked_as_rejected(id, files) ? ", rejected" : "");
                const std::string damage = damage_in(stored.parts);
                has_found_fault_ = has_found_fault_ || stored.missing > 0 || !damage.empty();
                text += run::filled("step {} of {}: {}{}\n",
                                    {id.step, wire::training_name(key), state, damage.empty() ? ", intact" : damage});
            }
        }
        // An empty directory fails the verification, because the user has probably named the wrong one.
        has_found_fault_ = has_found_fault_ || trainings_.empty();
        return finish(text.empty() ? nothing_found() : text);
    }

    [[nodiscard]] int export_named(const wire::SnapshotId& id, const std::string& output) {
        if (const std::uint64_t missing = snapshots_of(trainings_[id.key])[id].missing; missing > 0) {
            report_fault(run::filled("step {} has only {}", {id.step, completeness(id, missing)}));
            return 1;
        }
        return export_and_report(path_, id, trainings_[id.key], output);
    }

    [[nodiscard]] int export_newest(const std::string& output) {
        const bool has_finished =
            std::ranges::any_of(trainings_, [](const auto& one) { return one.second.is_finished; });
        std::erase_if(trainings_, [](const auto& one) { return one.second.parts.empty(); });
        if (trainings_.empty()) {
            report_fault(has_finished ? "the training has finished, which removes its snapshots"
                                      : "nothing is exported");
            return finish(nothing_found());
        }
        if (trainings_.size() > 1) {
            return complain({concat({"snapshots: ", path_,
                                     " has several trainings; put a name from `ddlaunch snapshots list`, or a file of "
                                     "the snapshot, before ",
                                     output})});
        }
        const state::TrainingFiles& files = trainings_.begin()->second;
        const std::optional<state::TrainingRecord> record = read_record(files);
        for (const auto& [id, stored] : snapshots_of(files)) {
            if (stored.missing > 0) {
                report_fault(run::filled("step {} has only {}", {id.step, completeness(id, stored.missing)}));
            } else if (!is_one_step_ && id.has(wire::SnapshotId::kNotFinite)) {
                report_fault(
                    run::filled("the weights of step {} are not finite; name that step to export it", {id.step}));
            } else if (is_one_step_ || !is_abandoned(id, record)) {
                return export_and_report(path_, id, files, output);
            }
        }
        report_fault("no snapshot is left to export; with a disk on each node, copy their files into one directory");
        return 1;
    }

    [[nodiscard]] int discard() {
        if (is_one_step_ && trainings_.size() > 1) {
            return complain({"snapshots: several trainings have that step; discard one of them by its name"});
        }
        for (const auto& [key, files] : trainings_) {
            if (state::is_any_owner_alive(path_, files.owners)) {
                return complain({concat(
                    {"snapshots: a running job uses ", wire::training_name(key), " in ", path_, "; stop it first"})});
            }
        }
        if (trainings_.empty()) {
            return finish(nothing_found());
        }
        std::size_t count = 0;
        for (const auto& [key, files] : trainings_) {
            count += remove_files(files) ? snapshots_of(files).size() : 0;
        }
        return finish(concat({"Discarded ", counted_text(count, "snapshot"), " in ", printable(path_), ".\n"}));
    }

private:
    [[nodiscard]] std::string path_of(const std::string& name) const {
        return concat({path_, "/", name});
    }

    // Returns the message for a directory without snapshots. The message names any subfolders that do have snapshots,
    // because a trainer keeps them in a subfolder of its output directory.
    [[nodiscard]] std::string nothing_found() const {
        std::string text = concat({"No snapshots are on disk in ", printable(path_), "\n"});
        std::set<std::string> folders{std::filesystem::path(path_) / kTrainersFolder};
        std::error_code error;
        for (std::filesystem::directory_iterator entry(path_, error), end; !error && entry != end;
             entry.increment(error)) {
            folders.insert(entry->path());
        }
        for (const std::string& folder : folders) {
            if (const auto below = state::list_trainings(place_of(folder)); below && !below->empty()) {
                text += concat({"There are some in ", printable(folder), "\n"});
            }
        }
        return text;
    }

    [[nodiscard]] int finish(const std::string& text) const {
        return print(text) != 0 || has_found_fault_ ? 1 : 0;
    }

    void report_fault(const std::string& line) {
        static_cast<void>(complain({"snapshots: " + line}));
        has_found_fault_ = true;
    }

    [[nodiscard]] std::optional<state::TrainingRecord> read_record(const state::TrainingFiles& files) {
        if (files.record.empty()) {
            return std::nullopt;
        }
        const Result<state::TrainingRecord> record = state::read_training_record(path_of(files.record));
        if (!record) {
            report_fault(record.error().message);
            return std::nullopt;
        }
        return *record;
    }

    // Returns the name of each training. That is its --name, unless another training has it too or it could be a step.
    [[nodiscard]] std::map<wire::TrainingKey, std::string> shown_names() const {
        std::map<wire::TrainingKey, std::string> names;
        std::map<std::string, int> uses;
        for (const auto& [key, files] : trainings_) {
            const auto record = state::read_training_record(path_of(files.record));
            ++uses[names[key] = record ? record->description.declared_name : ""];
        }
        for (auto& [key, name] : names) {
            if (name.empty() || uses[name] > 1 || parse_integer(name) || wire::training_in_name(name)) {
                name = wire::training_name(key);
            }
        }
        return names;
    }

    [[nodiscard]] static std::string command_of(const state::Description& description, const std::string& shown_name) {
        const std::string& declared = description.declared_name;
        const std::string name = declared.empty() || declared == shown_name ? "" : " (--name " + declared + ")";
        const std::string task = description.array_task.empty() ? "" : " (array task " + description.array_task + ")";
        constexpr std::size_t kIdentityColumns = 200;
        const std::string identity = cut_to_columns(printable(description.identity), kIdentityColumns);
        return printable(state::command_text(description.arguments) + name + task) +
               (identity.empty() ? "" : concat({" (identity ", identity, ")"}));
    }

    // Returns the Unix time of the file's last change.
    [[nodiscard]] std::optional<std::int64_t> time_of(const std::string& name) const {
        struct stat facts {};
        return ::stat(path_of(name).c_str(), &facts) == 0 ? std::optional<std::int64_t>(facts.st_mtime) : std::nullopt;
    }

    [[nodiscard]] std::optional<std::int64_t> time_of(const StoredSnapshot& stored) const {
        return stored.parts.empty() ? std::nullopt : time_of(wire::to_text(stored.parts.front()));
    }

    [[nodiscard]] static std::string age_of(std::optional<std::int64_t> changed_at) {
        return changed_at ? run::span_text((std::time(nullptr) - *changed_at) * 1000) : "-";
    }

    [[nodiscard]] std::uint64_t size_of(const std::vector<wire::PartName>& parts) const {
        std::uint64_t bytes = 0;
        for (const wire::PartName& part : parts) {
            std::error_code gone;
            const std::uint64_t size = std::filesystem::file_size(path_of(wire::to_text(part)), gone);
            bytes += gone ? 0 : size;
        }
        return bytes;
    }

    [[nodiscard]] std::string damage_in(const std::vector<wire::PartName>& parts) const {
        std::string damage;
        for (const wire::PartName& part : parts) {
            if (const Result<void> intact = state::verify_part_file(path_of(wire::to_text(part)), part); !intact) {
                damage += concat({"; ", wire::to_text(part), ": ", intact.error().message});
            }
        }
        return damage;
    }

    // Removes the selected files of one training, and returns false after an error. The training's record file is
    // removed last. Otherwise an interrupted call would leave parts without a record, which look like snapshots of
    // release 0.3.0.
    [[nodiscard]] bool remove_files(const state::TrainingFiles& files) {
        std::vector<std::string> names;
        for (const wire::PartName& part : files.parts) {
            names.push_back(wire::to_text(part));
        }
        // Remove the parts before the other files, which include the markers of unfinished parts. An unfinished part
        // that was left without its marker would look complete.
        names.insert(names.end(), files.others.begin(), files.others.end());
        if (!is_one_step_) {
            names.insert(names.end(), files.owners.begin(), files.owners.end());
            names.push_back(files.record);
        }
        for (const std::string& name : names) {
            if (std::error_code error; !name.empty() && (std::filesystem::remove_all(path_of(name), error), error)) {
                report_fault(concat({"cannot remove ", path_of(name), ": ", error.message()}));
                return false;
            }
        }
        return true;
    }

    std::string path_;
    StoredTrainings trainings_;
    bool is_one_step_ = false;  // Whether select() has narrowed the contents to the snapshots of one step.
    bool has_found_fault_ = false;
};

// Whether all trainings in `path` may be discarded. If there are several, and stdin and stdout are terminals, the user
// is asked to confirm. A "yes" does not count if another training has appeared while the question was open.
bool may_discard_all(const std::string& path) {
    if (::isatty(STDIN_FILENO) != 1 || ::isatty(STDOUT_FILENO) != 1) {
        return true;
    }
    const StoredTrainings trainings = state::list_trainings(path).value_or(StoredTrainings());
    if (trainings.size() < 2) {
        return true;
    }
    static_cast<void>(SnapshotDirectory(path, trainings).list());
    const std::string answer =
        ask_on_terminal(run::filled("Discard all {} trainings? [y/N] ", {trainings.size()})).value_or("");
    const std::string word = plan::lower_case(trim(answer));
    const auto was_shown = [&trainings](const auto& one) {
        return trainings.contains(one.first);
    };
    return (word == "y" || word == "yes") &&
           std::ranges::all_of(state::list_trainings(path).value_or(StoredTrainings()), was_shown);
}

}  // namespace

int perform(const plan::ManageSnapshots& request, const plan::HostFacts& /*host*/) {
    const std::string path = place_of(request.directory);
    if (std::error_code error; !std::filesystem::is_directory(path, error)) {
        return complain({concat({"snapshots: ", path, ": ", error ? error.message() : "Not a directory"})});
    }
    if (request.verb == "discard" && request.selection.empty() && !may_discard_all(path)) {
        static_cast<void>(print("Nothing was discarded. To discard one training, add its name.\n"));
        return 1;
    }
    const auto named = wire::snapshot_in_name(std::filesystem::path(request.selection).filename().native());
    Result<StoredTrainings> trainings = state::list_trainings(path);
    if (!trainings) {
        return complain({"snapshots: " + trainings.error().message});
    }
    SnapshotDirectory directory(path, std::move(*trainings));
    if (request.verb == "export" && named) {
        return directory.export_named(*named, request.output);
    }
    if (!request.selection.empty() && !directory.select(request.selection)) {
        return complain({concat({"snapshots: ", path, " has no step or training ", request.selection,
                                 "; `ddlaunch snapshots list` shows what it has"})});
    }
    if (request.verb == "export") {
        return directory.export_newest(request.output);
    }
    if (request.verb == "list") {
        return request.json ? directory.list_as_json() : directory.list();
    }
    return request.verb == "verify" ? directory.verify() : directory.discard();
}

}  // namespace ddl::commands
