#include "sim/lifecycle_storage.hpp"

#include "base/concat.hpp"
#include "wire/word_codec.hpp"

namespace ddl::sim {

std::string exit_note_key(wire::SeriesId series) {
    return concat({"exited/", std::to_string(series), "/"});
}

wire::LaunchId SimulatedStorage::launch_id() {
    const auto known = job_.agents.at(host_).memory.notes().with_prefix(wire::kLaunchNoteKey);
    const wire::LaunchId id = known.empty() ? job_.launch.id : wire::LaunchId{std::stoull(known.front().text)};
    job_.put_note(host_, std::string(wire::kLaunchNoteKey), std::to_string(id));
    return id;
}

state::LaunchNotes SimulatedStorage::lock_notes() {
    state::LaunchNotes notes;
    for (const wire::JobNote& note : job_.agents.at(host_).memory.notes().with_prefix("opened/")) {
        notes.all.push_back(wire::decode_fields<state::TrainingNote>(note.text).value());
    }
    return notes;
}

void SimulatedStorage::put_note(const state::TrainingNote& note) {
    if (std::exchange(has_unnoted_record_, false)) {
        job_.pass("between a record and its note");
    }
    job_.put_note(host_, "opened/" + std::to_string(note.series), wire::encode_fields(note));
}

bool SimulatedStorage::has_exited(wire::SeriesId series) {
    return !job_.agents.at(host_).memory.notes().with_prefix(exit_note_key(series)).empty();
}

void SimulatedStorage::tell(const state::UserLine& line) {
    job_.tell({line});
}

Result<state::TrainingsByKey> SimulatedStorage::list(const std::string& directory) {
    state::TrainingsByKey trainings;
    for (const auto& [place, files] : job_.disk_of(host_)) {
        if (place.first != directory || (!files.has_record() && files.parts.empty())) {
            continue;
        }
        state::TrainingFiles& listed = trainings[place.second];
        listed.parts.assign(files.parts.begin(), files.parts.end());
        if (files.has_record()) {
            listed.is_finished = files.record.empty();
            listed.record = concat(
                {wire::training_name(place.second), listed.is_finished ? wire::kFinishedSuffix : wire::kRecordSuffix});
        }
    }
    return trainings;
}

std::set<std::string> SimulatedStorage::directories_beside(const std::string& directory) {
    std::set<std::string> found;
    for (const auto& [place, files] : job_.disk_of(host_)) {
        if (place.first != directory) {
            found.insert(place.first);
        }
    }
    return found;
}

Result<state::TrainingRecord> SimulatedStorage::read_record(const std::string& path) {
    const std::size_t slash = path.rfind('/');
    const wire::TrainingKey key = wire::training_in_name(path.substr(slash + 1)).value_or(wire::TrainingKey());
    const Files& files = job_.disk_of(host_)[{path.substr(0, slash), key}];
    const std::string& text = path.ends_with(wire::kFinishedSuffix) ? files.finished_record : files.record;
    if (text.empty()) {
        return unexpected(Error{path + " is missing", true});
    }
    return state::decode_training_record(text);
}

bool SimulatedStorage::write_record(const std::string& directory, const state::TrainingRecord& record) {
    job_.disk_of(host_)[{directory, record.history.key}].record = state::encode_training_record(record);
    has_unnoted_record_ = true;
    return true;
}

void SimulatedStorage::remove_finished_record(const std::string& directory, wire::TrainingKey key) {
    job_.disk_of(host_)[{directory, key}].finished_record.clear();
}

std::optional<state::OwnerClaim> SimulatedStorage::claim(const std::string& /*directory*/, wire::TrainingKey /*key*/,
                                                         wire::LaunchId /*launch*/) {
    return state::OwnerClaim();
}

}  // namespace ddl::sim
