#include "state/training/node_storage.hpp"

#include <unistd.h>

#include <cerrno>
#include <mutex>
#include <system_error>
#include <thread>

#include "base/concat.hpp"
#include "base/text.hpp"
#include "os/durable_file.hpp"
#include "os/unix_socket.hpp"
#include "state/engine/session.hpp"
#include "worker/agent_notes.hpp"
#include "worker/deadline.hpp"

namespace ddl::state {
namespace {

constexpr std::string_view kOpenedNotePrefix = "opened/";
constexpr std::size_t kRemarkBytesInNote = 3500;

// Takes a lock that all processes of this launch on this node share, by binding an abstract Unix socket. Only one
// socket can be bound to a name, and the kernel frees the name when the process dies. The wait ends after 20 s without
// the lock, because a forked child of the holder may have inherited the socket.
os::Fd lock_launch(const std::string& agent_socket) {
    const std::string name = os::abstract_name("ddlaunch-trainings-" + digest(agent_socket));
    for (const worker::Deadline deadline(std::chrono::seconds(20)); !deadline.passed();) {
        if (Result<os::Fd> lock = os::listen_at(name)) {
            return std::move(*lock);
        }
        if (errno != EADDRINUSE) {
            break;
        }
        std::this_thread::sleep_for(std::chrono::milliseconds(2));
    }
    return {};
}

std::string key_of_note(std::string_view kind, wire::SeriesId series) {
    return concat({kind, "/", std::to_string(series), "/"});
}

std::vector<wire::JobNote> notes_of_series(std::string_view kind, wire::SeriesId series) {
    return worker::notes_with_prefix(key_of_note(kind, series));
}

struct ExitNote {
    ~ExitNote() {
        if (process == ::getpid() && notes_of_series("exited", series).empty()) {
            worker::put_note(generation, key_of_note("exited", series), "");
        }
    }

    pid_t process = 0;
    std::uint64_t generation = 0;
    wire::SeriesId series{};
};

}  // namespace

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
    LaunchNotes notes{lock_launch(agent_socket_)};
    for (const wire::JobNote& note : worker::notes_with_prefix(kOpenedNotePrefix)) {
        if (auto decoded = wire::decode_fields<TrainingNote>(note.text)) {
            notes.all.push_back(std::move(*decoded));
        }
    }
    return notes;
}

void NodeStorage::put_note(const TrainingNote& note) {
    worker::put_note(generation_, concat({kOpenedNotePrefix, std::to_string(note.series)}), wire::encode_fields(note));
}

// A note has a limited size, so the remarks are split over several notes. Their keys sort in the order of the pieces.
void NodeStorage::put_remarks(wire::SeriesId series, const std::string& remarks) {
    constexpr std::size_t kFirstNumber = 100000;
    for (std::size_t index = 0; index * kRemarkBytesInNote <= remarks.size(); ++index) {
        worker::put_note(generation_, key_of_note("remarks", series) + std::to_string(kFirstNumber + index),
                         digest(remarks) + remarks.substr(index * kRemarkBytesInNote, kRemarkBytesInNote));
    }
}

// Joins the pieces of the remarks. A worker may have failed between writing two pieces, so each piece begins with the
// digest of the whole text, and the text is returned only if it matches that digest.
std::optional<std::string> NodeStorage::remarks(wire::SeriesId series) {
    const std::size_t digest_size = digest("").size();
    std::string remarks;
    for (const wire::JobNote& note : notes_of_series("remarks", series)) {
        remarks += note.text.substr(std::min(digest_size, note.text.size()));
        if (note.text.starts_with(digest(remarks))) {
            return remarks;
        }
    }
    return std::nullopt;
}

void note_exit_later(std::uint64_t generation, wire::SeriesId series) {
    static std::mutex mutex;
    static ExitNote note;
    const std::lock_guard guard(mutex);
    note.process = ::getpid();
    note.generation = generation;
    note.series = series;
}

bool NodeStorage::has_exited(wire::SeriesId series) {
    return !notes_of_series("exited", series).empty();
}

void NodeStorage::tell(const UserLine& line) {
    tell_of_snapshots(line.level, line.message);
}

Result<TrainingsByKey> NodeStorage::list(const std::string& directory) {
    return list_trainings(directory);
}

std::set<std::string> NodeStorage::directories_beside(const std::string& directory) {
    return state::directories_beside(directory);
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
