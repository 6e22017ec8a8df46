#include "state/training/launch_notes.hpp"

#include <cerrno>
#include <map>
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

std::mutex notes_of_process_mutex;
std::map<wire::SeriesId, TrainingNote> notes_of_process;

// Only one socket can have a name, and an abstract name ends with its process. The wait is limited, since a forked
// child may have inherited the socket.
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

}  // namespace

LaunchNotes::LaunchNotes(const std::string& agent_socket) : lock_(lock_launch(agent_socket)) {
    const auto kept = worker::notes_with_prefix(kOpenedNotePrefix);
    are_kept_by_agent_ = kept.has_value();
    if (!kept) {
        const std::lock_guard guard(notes_of_process_mutex);
        for (const auto& [series, note] : notes_of_process) {
            notes_.push_back(note);
        }
        return;
    }
    for (const wire::JobNote& note : *kept) {
        if (auto decoded = wire::decode_fields<TrainingNote>(note.text)) {
            notes_.push_back(std::move(*decoded));
        }
    }
}

void LaunchNotes::put(std::uint64_t generation, const TrainingNote& note) const {
    if (are_kept_by_agent_) {
        worker::put_note(generation, concat({kOpenedNotePrefix, std::to_string(note.series)}),
                         wire::encode_fields(note));
    } else {
        const std::lock_guard guard(notes_of_process_mutex);
        notes_of_process[note.series] = note;
    }
}

}  // namespace ddl::state
