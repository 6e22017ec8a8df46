#include "state/training/node_storage.hpp"

#include <glob.h>

#include <system_error>

#include "base/concat.hpp"
#include "os/durable_file.hpp"
#include "state/engine/session.hpp"
#include "state/training/arguments.hpp"
#include "worker/agent_notes.hpp"

namespace ddl::state {

// Returns the launch's id, which the first round chooses at random. Each round stores it again, so that the id of the
// latest round wins if an agent has missed the note and its rank 0 has chosen another.
wire::LaunchId NodeStorage::launch_id() {
    const std::string text = worker::note_text(wire::kLaunchNoteKey);
    std::string_view rest = text;
    std::uint64_t id = 0;
    if (!wire::take_field(rest, "", id)) {
        id = random_word() | 1U;
    }
    worker::put_note(generation_, std::string(wire::kLaunchNoteKey), std::to_string(id));
    return wire::LaunchId{id};
}

LaunchNotes NodeStorage::lock_notes() {
    return lock_launch_notes(agent_socket_);
}

void NodeStorage::put_note(const TrainingNote& note) {
    put_launch_note(generation_, note);
}

void NodeStorage::put_remarks(wire::SeriesId series, const std::string& remarks) {
    note_remarks(generation_, series, remarks);
}

std::optional<std::string> NodeStorage::remarks(wire::SeriesId series) {
    return noted_remarks(series);
}

bool NodeStorage::has_exited(wire::SeriesId series) {
    return has_noted_exit(series);
}

void NodeStorage::tell(const UserLine& line) {
    tell_of_snapshots(line.level, line.message);
}

Result<TrainingsByKey> NodeStorage::list(const std::string& directory) {
    return list_trainings(directory);
}

std::vector<std::string> NodeStorage::directories_at_other_times(const std::string& directory) {
    std::vector<std::string> paths;
    glob_t found{};
    if (::glob(without_timestamps(directory).c_str(), GLOB_NOESCAPE, nullptr, &found) == 0) {
        paths.assign(found.gl_pathv, found.gl_pathv + found.gl_pathc);
    }
    ::globfree(&found);
    std::erase(paths, directory);
    return paths;
}

Result<TrainingRecord> NodeStorage::read_record(const std::string& path) {
    return read_training_record(path);
}

bool NodeStorage::write_record(const std::string& directory, const TrainingRecord& record) {
    return write_training_record(directory, record);
}

void NodeStorage::remove_finished_record(const std::string& directory, wire::TrainingKey key) {
    if (const int error = os::remove_file(record_path(directory, key, wire::kFinishedSuffix))) {
        warn_once_per_process(concat({"snapshots: cannot remove the record of a finished training from ", directory,
                                      ": ", std::generic_category().message(error)}));
    }
}

std::optional<OwnerClaim> NodeStorage::claim(const std::string& directory, wire::TrainingKey key,
                                             wire::LaunchId launch) {
    return claim_training(directory, key, launch);
}

bool NodeStorage::is_running(const std::string& directory, wire::TrainingKey key, wire::LaunchId launch) {
    return is_training_running(directory, key, launch);
}

wire::TrainingKey NodeStorage::random_key() {
    return wire::TrainingKey{random_word()};
}

}  // namespace ddl::state
