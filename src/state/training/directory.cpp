#include "state/training/directory.hpp"

#include <dirent.h>
#include <sys/stat.h>
#include <unistd.h>

#include <algorithm>
#include <cerrno>
#include <filesystem>
#include <memory>
#include <system_error>

#include "base/concat.hpp"
#include "os/durable_file.hpp"
#include "os/snapshot_directory.hpp"
#include "os/write_all.hpp"
#include "state/io/io.hpp"
#include "state/training/arguments.hpp"

namespace ddl::state {
namespace {

constexpr std::size_t kMaxRecordBytes = std::size_t{16} << 20U;

void add_training_file(TrainingsByKey& trainings, const std::string& name) {
    if (const auto part = wire::parse_part_name(name)) {
        trainings[part->snapshot.key].parts.push_back(*part);
    } else if (const auto snapshot = wire::snapshot_in_name(name)) {
        trainings[snapshot->key].others.push_back(name);
    } else if (const auto key = wire::training_in_name(name)) {
        const std::string_view suffix = std::string_view(name).substr(wire::training_name(*key).size());
        if (suffix.starts_with(wire::kOwnerSuffix)) {
            trainings[*key].owners.push_back(name);
        } else if (suffix == wire::kAbortedSuffix) {
            trainings[*key].was_aborted = true;
            trainings[*key].others.push_back(name);
        } else if (suffix == wire::kRecordSuffix || suffix == wire::kFinishedSuffix) {
            TrainingFiles& files = trainings[*key];
            // If both a .record and a .finished file exist, the training has been started again, so the .record file
            // wins.
            if (files.record.empty() || files.is_finished) {
                files.record = name;
                files.is_finished = suffix == wire::kFinishedSuffix;
            }
        }
    }
}

std::vector<std::filesystem::path> folders_in(const std::filesystem::path& parent) {
    std::vector<std::filesystem::path> folders;
    std::error_code error;
    for (std::filesystem::directory_iterator entry(parent, error), end; entry != end; entry.increment(error)) {
        if (std::error_code ignored; entry->is_directory(ignored)) {
            folders.push_back(entry->path());
        }
    }
    return folders;
}

bool is_own(const std::filesystem::path& path) {
    struct stat facts {};
    return ::stat(path.c_str(), &facts) == 0 && facts.st_uid == ::geteuid();
}

}  // namespace

std::set<std::uint64_t> TrainingFiles::steps() const {
    std::set<std::uint64_t> found;
    for (const wire::PartName& part : parts) {
        found.insert(part.snapshot.step);
    }
    return found;
}

Result<TrainingsByKey> list_trainings(const std::string& directory, std::string_view prefix) {
    TrainingsByKey trainings;
    // This uses readdir() because std::filesystem is slower. A program with many trainings lists thousands of file
    // names each time that it opens a training.
    const std::unique_ptr<DIR, int (*)(DIR*)> listing(::opendir(directory.c_str()), ::closedir);
    while (listing) {
        errno = 0;
        const dirent* const entry = ::readdir(listing.get());
        if (entry == nullptr) {
            break;
        }
        if (std::string_view(entry->d_name).starts_with(prefix)) {
            add_training_file(trainings, entry->d_name);
        }
    }
    if (errno != 0 && errno != ENOENT) {
        return fail(concat({"cannot read ", directory, ": ", std::generic_category().message(errno)}));
    }
    return trainings;
}

TrainingsByKey list_or_warn(const std::string& directory, std::string_view prefix) {
    Result<TrainingsByKey> trainings = list_trainings(directory, prefix);
    if (!trainings) {
        warn_once_per_process("snapshots: " + trainings.error().message);
        return {};
    }
    return std::move(*trainings);
}

std::string record_path(const std::string& directory, wire::TrainingKey key, std::string_view suffix) {
    return concat({directory, "/", wire::training_name(key), suffix});
}

Result<TrainingRecord> read_training_record(const std::string& path) {
    const Result<std::string> text = read_start_of_file(path, kMaxRecordBytes);
    if (!text) {
        return unexpected(text.error());
    }
    Result<TrainingRecord> record = decode_training_record(*text);
    if (!record) {
        return fail(concat({path, " ", record.error().message}));
    }
    record->description = recorded_description(std::move(record->description));
    return record;
}

bool write_training_record(const std::string& directory, const TrainingRecord& record) {
    // An error here is ignored, because writing the file then fails too and reports a more useful error.
    std::error_code ignored;
    os::create_snapshot_directory(directory, ignored);
    const std::string path = record_path(directory, record.history.key);
    const std::string text = encode_training_record(record);
    const auto fill = [&text](int file, bool /*in_order*/) {
        return os::write_all(file, text);
    };
    if (const int error = os::DurableWriter().write(path, fill)) {
        warn_once_per_process(
            concat({"snapshots: cannot write the training's record to ", directory, ": ",
                    std::generic_category().message(error), "; a new launch may not recognise this training"}));
        return false;
    }
    return true;
}

std::set<std::string> directories_beside(const std::string& directory) {
    constexpr int kSearchedParts = 4;
    // A trainer reaches one folder by two paths, so the results are keyed by their real paths.
    std::map<std::filesystem::path, std::string> found;
    const auto add = [&found](const std::filesystem::path& folder, const std::filesystem::path& rest) {
        const std::filesystem::path path = rest.empty() ? folder : folder / rest;
        std::error_code error;
        if (const std::filesystem::path real = std::filesystem::canonical(path, error); !error && is_own(real)) {
            found.try_emplace(real, path);
        }
    };
    std::filesystem::path part = directory;
    std::filesystem::path rest;
    for (int depth = 0; depth < kSearchedParts && part.has_relative_path(); ++depth) {
        const std::filesystem::path parent = part.parent_path();
        const std::filesystem::path grandparent = parent.parent_path();
        const bool searches_two = depth + 1 < kSearchedParts && grandparent.has_relative_path() && is_own(grandparent);
        for (const std::filesystem::path& above : searches_two ? folders_in(grandparent) : std::vector{parent}) {
            for (const std::filesystem::path& folder : folders_in(above)) {
                add(folder, rest);
            }
        }
        rest = rest.empty() ? part.filename() : part.filename() / rest;
        part = parent;
    }
    std::set<std::string> directories;
    for (const auto& [real, path] : found) {
        directories.insert(path);
    }
    directories.erase(directory);
    return directories;
}

}  // namespace ddl::state
