#include "state/training/launch_notes.hpp"

#include <unistd.h>

#include <cerrno>
#include <mutex>
#include <thread>

#include "base/concat.hpp"
#include "base/text.hpp"
#include "os/unix_socket.hpp"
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
        if (process == ::getpid() && !has_noted_exit(series)) {
            worker::put_note(generation, key_of_note("exited", series), "");
        }
    }

    pid_t process = 0;
    std::uint64_t generation = 0;
    wire::SeriesId series{};
};

}  // namespace

LaunchNotes lock_launch_notes(const std::string& agent_socket) {
    LaunchNotes notes{lock_launch(agent_socket)};
    for (const wire::JobNote& note : worker::notes_with_prefix(kOpenedNotePrefix)) {
        if (auto decoded = wire::decode_fields<TrainingNote>(note.text)) {
            notes.all.push_back(std::move(*decoded));
        }
    }
    return notes;
}

void put_launch_note(std::uint64_t generation, const TrainingNote& note) {
    worker::put_note(generation, concat({kOpenedNotePrefix, std::to_string(note.series)}), wire::encode_fields(note));
}

// A note has a limited size, so the remarks are split over several notes. Their keys sort in the order of the pieces.
void note_remarks(std::uint64_t generation, wire::SeriesId series, const std::string& remarks) {
    constexpr std::size_t kFirstNumber = 100000;
    for (std::size_t index = 0; index * kRemarkBytesInNote <= remarks.size(); ++index) {
        worker::put_note(generation, key_of_note("remarks", series) + std::to_string(kFirstNumber + index),
                         digest(remarks) + remarks.substr(index * kRemarkBytesInNote, kRemarkBytesInNote));
    }
}

// Joins the pieces of the remarks. A worker may have failed between writing two pieces, so each piece begins with the
// digest of the whole text, and the text is returned only if it matches that digest.
std::optional<std::string> noted_remarks(wire::SeriesId series) {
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

bool has_noted_exit(wire::SeriesId series) {
    return !notes_of_series("exited", series).empty();
}

}  // namespace ddl::state
