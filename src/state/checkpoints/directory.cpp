#include "state/checkpoints/directory.hpp"

#include <dirent.h>
#include <fcntl.h>
#include <sys/stat.h>

#include <algorithm>
#include <array>
#include <cerrno>
#include <cstdio>
#include <memory>
#include <system_error>
#include <vector>

#include "base/concat.hpp"
#include "os/write_all.hpp"
#include "state/format/checksum.hpp"

namespace ddl::state {
namespace {

std::vector<std::string> names_in(const std::string& path) {
    std::vector<std::string> names;
    const std::unique_ptr<DIR, int (*)(DIR*)> directory(::opendir(path.c_str()), ::closedir);
    while (directory) {
        errno = 0;
        const dirent* const entry = ::readdir(directory.get());
        if (entry == nullptr) {
            break;
        }
        names.emplace_back(entry->d_name);
    }
    if (errno != 0 && errno != ENOENT) {
        throw_with_errno("cannot list the directory " + path);
    }
    return names;
}

Stamp newest_in(const std::set<Stamp>& stamps) {
    return stamps.empty() ? Stamp() : *stamps.rbegin();
}

void sync_directory(const std::string& path) {
    errno = os::sync_directory(path);
    if (errno != 0) {
        throw_with_errno("cannot sync the directory " + path);
    }
}

void make_directories(const std::string& path) {
    for (std::size_t end = 0; end != std::string::npos;) {
        end = path.find('/', end + 1);
        const std::string part = path.substr(0, end);
        if (::mkdir(part.c_str(), 0777) == 0) {
            sync_directory(part + "/..");
        } else if (errno != EEXIST) {
            throw_with_errno("cannot create the directory " + part);
        }
    }
}

// Returns whether the file has no valid header or is shorter than its header says. That alone does not distinguish an
// interrupted save from later damage, so callers also look for the marker file (os::kInPlaceMark) of an unfinished
// save.
bool is_cut_short(const std::string& path) {
    const os::Fd file(::open(path.c_str(), O_RDONLY | O_NONBLOCK | O_CLOEXEC));
    std::array<char, kCheckpointHeaderBytes> start{};
    const ssize_t count = file ? ::read(file.get(), start.data(), start.size()) : -1;
    const auto header = decode_header({start.data(), start.size()});
    return count >= 0 &&
           (!header || ::lseek(file.get(), 0, SEEK_END) < static_cast<off_t>(start.size() + header->size));
}

// Warns once if `error` is a nonzero errno. Use it for failures that leave the newest checkpoint usable.
void warn_if_failed(int error, std::string_view action, std::string_view path) {
    if (error != 0) {
        warn_once_per_process(concat({"checkpoint: cannot ", action, " in ", path.substr(0, path.rfind('/')), ": ",
                                      std::generic_category().message(error)}));
    }
}

void remove_or_warn(const std::string& path) {
    warn_if_failed(os::remove_file(path), "remove old files", path);
}

// Removes a file that an interrupted save has left. If it is the marker of an unfinished in-place write, the truncated
// checkpoint is removed first. If that fails, the marker stays, or the checkpoint would be taken for a damaged one.
void remove_leftover(const std::string& path) {
    const std::string marked =
        path.ends_with(os::kInPlaceMark) ? path.substr(0, path.size() - os::kInPlaceMark.size()) : "";
    if (marked.empty() || !is_cut_short(marked) || ::unlink(marked.c_str()) == 0) {
        remove_or_warn(path);
    }
}

// Writes the data in one pass, and checksums each chunk while it is in the CPU cache. The header contains the checksum,
// so it is written last. Returns 0 or errno.
int write_header_last(int file, CheckpointHeader header, Parts parts) {
    if (::lseek(file, kCheckpointHeaderBytes, SEEK_SET) < 0) {
        return errno;
    }
    Checksum checksum;
    for (const std::string_view part : parts) {
        for (std::size_t at = 0; at < part.size(); at += kChunkBytes) {
            const std::string_view chunk = part.substr(at, kChunkBytes);
            checksum.add(chunk);
            if (const int error = os::write_all(file, chunk)) {
                return error;
            }
        }
        header.size += part.size();
    }
    header.checksum = checksum.value();
    return ::lseek(file, 0, SEEK_SET) < 0 ? errno : os::write_all(file, encode_header(header));
}

// Writes the header and then the data, without seeking. This reads the parts twice, because the header needs their
// checksum first. Returns 0 or errno.
int write_in_order(int file, CheckpointHeader header, Parts parts) {
    Checksum checksum;
    for (const std::string_view part : parts) {
        checksum.add(part);
        header.size += part.size();
    }
    header.checksum = checksum.value();
    int error = os::write_all(file, encode_header(header));
    for (auto part = parts.begin(); part != parts.end() && error == 0; ++part) {
        error = os::write_all(file, *part);
    }
    return error;
}

}  // namespace

// Writes one checkpoint or shard file. The write continues even if the round breaks: the step is complete, and this
// file may soon be the only copy of its state.
void CheckpointDirectory::write_file(const std::string& path, const Stamp& stamp, Parts parts,
                                     std::uint64_t format) const {
    errno = writer_.write(path, [&stamp, parts, format](int file, bool in_order) {
        const CheckpointHeader header{format, stamp};
        return in_order ? write_in_order(file, header, parts) : write_header_last(file, header, parts);
    });
    if (errno != 0) {
        throw_with_errno("cannot write " + path);
    }
}

std::string CheckpointDirectory::path_of(const Stamp& stamp) const {
    return path_of(file_name_of(stamp));
}

std::set<Stamp> CheckpointDirectory::complete(const std::vector<std::string>& names) const {
    std::set<Stamp> stamps;
    for (const std::string& name : names) {
        const auto stamp = stamp_in_name(name);
        if (stamp && name == file_name_of(*stamp) && !damaged_.contains(*stamp) &&
            (std::ranges::count(names, concat({name, os::kInPlaceMark})) == 0 || !is_cut_short(path_of(name)))) {
            stamps.insert(*stamp);
        }
    }
    return stamps;
}

Stamp CheckpointDirectory::newest() const {
    return newest_in(complete(names_in(path_)));
}

Stamp CheckpointDirectory::newest_with_damaged() const {
    return std::max(newest(), newest_in(damaged_));
}

Result<Image> CheckpointDirectory::read(const Stamp& stamp, const WaitLimit& limit,
                                        const std::optional<Shard>& shard) const {
    const std::string path = shard ? path_of(file_name_of(stamp, *shard)) : path_of(stamp);
    if (os::Fd fd{::open(path.c_str(), O_RDONLY | O_NONBLOCK | O_CLOEXEC)}) {
        ByteStream file(std::move(fd), path);
        ::posix_fadvise(file.fd(), 0, 0, POSIX_FADV_SEQUENTIAL);
        auto image = Image::read(file, stamp, limit);
        if (image && ::lseek(file.fd(), 0, SEEK_END) > static_cast<off_t>(image->bytes().size())) {
            return fail(path + " is longer than its header says");
        }
        return image;
    }
    if (errno != ENOENT) {
        throw_with_errno("cannot read " + path);
    }
    return fail(path + " is missing");
}

std::string CheckpointDirectory::path_of(std::string_view name) const {
    return concat({path_, "/", name});
}

std::uint64_t CheckpointDirectory::training() const {
    const std::string path = path_of(kLabelName);
    const os::Fd file(::open(path.c_str(), O_RDONLY | O_NONBLOCK | O_CLOEXEC));
    std::array<char, 64> text{};
    const ssize_t count = file ? ::read(file.get(), text.data(), text.size()) : -1;
    if (count < 0 && errno != ENOENT) {
        throw_with_errno("cannot read " + path);
    }
    return count > 0 ? training_in_label({text.data(), static_cast<std::size_t>(count)}) : 0;
}

bool CheckpointDirectory::has_files() const {
    const std::vector<std::string> names = names_in(path_);
    return std::any_of(names.begin(), names.end(), [](const std::string& name) {
        const auto stamp = stamp_in_name(name);
        return stamp && !name.ends_with(kUnfinished) && (name == file_name_of(*stamp) || is_shard_name(name));
    });
}

void CheckpointDirectory::refuse_if_overtaken(const Stamp& stamp, const Stamp& found) const {
    if (found > stamp) {
        throw_checkpoint_error(concat({"step ", std::to_string(stamp.step),
                                       " is not saved: a later round or another job has written ", path_of(found)}));
    }
}

// Throws if the directory holds another training's checkpoints. Otherwise it removes a stale label, so that afterwards
// the directory has this training's label or none.
void CheckpointDirectory::refuse_if_foreign(const Stamp& stamp) const {
    const std::uint64_t label = training();
    if (label == training_) {
        return;
    }
    const Stamp found = newest();
    refuse_if_overtaken(stamp, found);
    // Without agents, nothing passes the training's id from one round to the next. A worker of an earlier round may
    // make the job's first save late, when this round has already found the directory empty. That worker then labels
    // the directory with another id, although the files belong to this job.
    const bool is_of_earlier_round = found.run == stamp.run && found.generation < stamp.generation && !has_agent_;
    if (const std::uint64_t owner = has_files() ? training() : 0;
        owner != 0 && owner != training_ && !is_of_earlier_round) {
        throw_checkpoint_error(
            concat({"step ", std::to_string(stamp.step), " is not saved: ", path_,
                    " holds the checkpoints of another training run; move them, or use another directory"}));
    }
    if (label != 0) {
        remove_or_warn(path_of(kLabelName));
    }
}

// The label is written only after a complete checkpoint, so that an interrupted first save does not reserve the
// directory. Several nodes may write the label at once, which is safe because they write the same bytes. If the write
// fails, the next save tries again.
void CheckpointDirectory::write_label() const {
    if (training() != training_) {
        const std::string path = path_of(kLabelName);
        os::Fd file(::open(path.c_str(), O_WRONLY | O_CREAT | O_CLOEXEC, 0666));
        const int error = file ? os::write_all(file.get(), encode_label(training_)) : errno;
        warn_if_failed(error != 0 ? error : os::sync_and_close(std::move(file)), "write the training's label", path);
    }
}

Stamp CheckpointDirectory::write(const Stamp& stamp, Parts parts, std::uint64_t format) {
    refuse_if_overtaken(stamp, newest());
    refuse_if_foreign(stamp);
    make_directories(path_);
    remove_unfinished(stamp);
    write_file(path_of(stamp), stamp, parts, format);
    write_label();
    sync_directory(path_);
    return tidy_up(stamp);
}

void CheckpointDirectory::write_shard(const Stamp& stamp, const Shard& shard, Parts parts, bool may_list) const {
    if (may_list || training() != 0) {
        refuse_if_foreign(stamp);
    }
    make_directories(path_);
    write_file(path_of(file_name_of(stamp, shard)), stamp, parts, kCheckpointFormat);
    sync_directory(path_);
}

void CheckpointDirectory::remove_shard(const Stamp& stamp, const Shard& shard) const {
    remove_or_warn(path_of(file_name_of(stamp, shard)));
}

void CheckpointDirectory::remove_shards(const Stamp& older_than) const {
    for (const std::string& name : names_in(path_)) {
        if (is_shard_name(name) && *stamp_in_name(name) < older_than) {
            remove_or_warn(path_of(name));
        }
    }
}

// Removes the unfinished checkpoint files of all runs and generations up to those of `up_to`, whatever their step.
// Later steps are included because a job that died during its first save had the same run number as this job.
// Unfinished shards are kept, because other ranks may already be writing their next ones.
void CheckpointDirectory::remove_unfinished(const Stamp& up_to) const {
    for (const std::string& name : names_in(path_)) {
        const auto stamp = stamp_in_name(name);
        if (stamp && name.ends_with(kUnfinished) && !is_shard_name(name) &&
            Stamp{stamp->run, stamp->generation, 0} <= up_to) {
            remove_leftover(path_of(name));
        }
    }
}

Stamp CheckpointDirectory::note_earlier_files() {
    return newest_in(complete(earlier_files_.emplace(names_in(path_))));
}

// The lock file's name ends in kUnfinished, so that a later cleanup removes it if the winner dies before
// end_election().
bool CheckpointDirectory::elect_cleaner(const Stamp& election) const {
    make_directories(path_);
    const os::Fd file(::open((path_of(election) + kUnfinished).c_str(), O_WRONLY | O_CREAT | O_EXCL | O_CLOEXEC, 0666));
    return file || errno != EEXIST;
}

void CheckpointDirectory::end_election(const Stamp& election) const {
    remove_or_warn(path_of(election) + kUnfinished);
}

std::optional<std::set<std::string>> CheckpointDirectory::shards_of(const Stamp& stamp) const {
    const Result<Image> list = read(stamp, {});
    if (!list) {
        return std::nullopt;
    }
    std::set<std::string> names;
    for (int index = 0; list->is_shard_list() && index < shard_count(*list); ++index) {
        names.insert(file_name_of(stamp, shard_in(*list, index)));
    }
    return names;
}

void CheckpointDirectory::make_room(const Stamp& stamp, const Stamp& elsewhere) {
    if (!earlier_files_) {
        return;
    }
    refuse_if_overtaken(stamp, newest());
    refuse_if_foreign(stamp);
    const std::vector<std::string> names = *std::exchange(earlier_files_, std::nullopt);
    ShardNames listed;
    for (const Stamp& one : damaged_) {
        listed[one] = std::nullopt;
    }
    // Remove surplus checkpoints. One may remain if a writer died after writing its file, but before removing the
    // oldest.
    static_cast<void>(keep_newest(stamp, files_));
    const std::set<Stamp> checkpoints = complete(names_in(path_));
    for (const std::string& name : names) {
        const auto one = is_shard_name(name) ? stamp_in_name(name) : std::nullopt;
        if (one && checkpoints.contains(*one) && !listed.contains(*one)) {
            listed[*one] = shards_of(*one);
        }
    }
    const Stamp anywhere = std::max(elsewhere, newest_with_damaged());
    for (const std::string& name : find_leftovers(names, listed, anywhere, files_ + damaged_.size())) {
        remove_leftover(path_of(name));
    }
}

// Removes all but the newest `count` of the checkpoints that are older than `before`. Returns the ones that it kept.
std::set<Stamp> CheckpointDirectory::keep_newest(const Stamp& before, std::size_t count) const {
    std::set<Stamp> older = complete(names_in(path_));
    older.erase(older.lower_bound(before), older.end());
    for (; older.size() > count; older.erase(older.begin())) {
        remove_or_warn(path_of(*older.begin()));
    }
    return older;
}

Stamp CheckpointDirectory::tidy_up(const Stamp& written) {
    const std::set<Stamp> older = keep_newest(written, files_ - 1);
    for (const Stamp& stamp : std::exchange(damaged_, {})) {
        const std::string path = path_of(stamp);
        if (std::rename(path.c_str(), (path + ".damaged").c_str()) != 0 && errno != ENOENT) {
            warn_if_failed(errno, "set a damaged file aside", path);
        }
    }
    const Stamp oldest = older.empty() ? written : *older.begin();
    remove_shards(oldest);
    return oldest;
}

}  // namespace ddl::state
