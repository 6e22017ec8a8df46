#include "run/snapshots/part_writer.hpp"

#include <fcntl.h>
#include <sys/stat.h>

#include <algorithm>
#include <atomic>
#include <cerrno>
#include <chrono>
#include <deque>
#include <filesystem>
#include <future>
#include <thread>

#include "base/concat.hpp"
#include "os/clock.hpp"
#include "run/snapshots/striped_file.hpp"
#include "run/snapshots/write_claim.hpp"

namespace ddl::run {
namespace {

constexpr std::size_t kMaxWriterThreads = 16;
constexpr auto kWriteProgressInterval = std::chrono::milliseconds(100);
constexpr auto kClaimHeartbeat = std::chrono::milliseconds(500);
constexpr auto kFirstClaimPoll = std::chrono::milliseconds(5);
// A writer is presumed dead when its claim is unchanged for this long. The timeout grows by this amount with each
// takeover, so that an overloaded file server does not get more and more writers.
constexpr auto kDeadWriterAfter = std::chrono::seconds(3);
// A writer without progress for this long stops its heartbeat, so that a node whose disk works takes over.
constexpr auto kHungWriterAfter = std::chrono::seconds(30);
// A node gives up after this many other writers have failed. Otherwise every node would try a full disk in turn.
constexpr int kMaxFailedWriters = 4;

class PartWrite {
public:
    PartWrite(const std::string& directory, const DiskJob::Part& part, std::uint64_t agent)
        : directory_(directory),
          source_{directory + "/" + wire::to_text(part.name), part.fd},
          claim_(source_.path, agent) {
        struct stat facts {};
        source_.size = ::fstat(part.fd, &facts) == 0 ? static_cast<std::uint64_t>(facts.st_size) : 0;
        is_divisible_ = part.name.index == part.name.snapshot.replicated_index() &&
                        source_.size > stripe_bytes_for(source_.size) && supports_stripes(directory);
    }

    [[nodiscard]] int run();
    // heartbeat() and done_bytes() are called from another thread while run() is running.
    void heartbeat() {
        if (const std::uint64_t done = done_bytes_; std::exchange(bytes_at_heartbeat_, done) != done) {
            progress_at_ = os::now();
        }
        if (os::now() < progress_at_ + kHungWriterAfter) {
            claim_.heartbeat(done_bytes_);
        }
    }
    [[nodiscard]] std::uint64_t done_bytes() const {
        return done_bytes_;
    }

private:
    enum class OtherWriter : std::uint8_t { kNotSeen, kEnded, kDied };

    [[nodiscard]] bool is_on_disk() const;
    [[nodiscard]] int confirm() const;
    [[nodiscard]] int write_or_wait();
    [[nodiscard]] int write_as_responsible();
    [[nodiscard]] OtherWriter follow(unsigned attempt);
    void remove_leftovers() const;
    [[nodiscard]] StripedFile::OnProgress progress_setter() {
        return [this](std::uint64_t bytes) {
            done_bytes_ = bytes;
        };
    }

    std::string directory_;
    StripedFile::Source source_;
    WriteClaim claim_;
    bool is_divisible_ = false;
    std::optional<StripedFile> joined_;  // Another node's striped file, if this node is helping to write it.
    std::atomic<std::uint64_t> done_bytes_ = 0;
    // Only heartbeat() uses bytes_at_heartbeat_ and progress_at_, so they need no lock.
    std::uint64_t bytes_at_heartbeat_ = 0;
    Instant progress_at_ = os::now();
};

// Whether the part's file exists and is complete. An NFS client caches that a name is missing until it sees the
// directory change, so the directory is opened first, which makes the client check with the server.
bool PartWrite::is_on_disk() const {
    const os::Fd directory(::open(directory_.c_str(), O_RDONLY | O_DIRECTORY | O_CLOEXEC));
    return ::access(source_.path.c_str(), F_OK) == 0 && os::is_absent(concat({source_.path, os::kInPlaceMark}));
}

// Removes the marker of an in-place write, and returns 0 if a resume would now find the part that was just written.
// Another node may have removed the part in the meantime.
int PartWrite::confirm() const {
    if (const int error = os::remove_file(concat({source_.path, os::kInPlaceMark}))) {
        return error == EPERM || error == EACCES ? kMarkStays : error;
    }
    return ::access(source_.path.c_str(), F_OK) == 0 ? 0 : errno;
}

int PartWrite::run() {
    const int error = write_or_wait();
    // An error does not count if the part is on disk. Another node may have taken over, finished the part, and removed
    // this node's temporary files.
    if (error != 0 && !is_on_disk()) {
        return error;
    }
    // Remove the stripes' folder here too. A marker file that this node created late may have kept the responsible node
    // from removing it.
    if (joined_) {
        joined_->remove_folder();
    }
    done_bytes_ = source_.size;
    return 0;
}

int PartWrite::write_or_wait() {
    unsigned attempt = 0;
    for (int ended_writers = 0; !is_on_disk();) {
        if (ended_writers == kMaxFailedWriters) {
            return kOtherWritersFailed;
        }
        const int refusal = claim_.acquire(attempt);
        if (refusal == 0) {
            int error = is_on_disk() ? 0 : write_as_responsible();
            error = error != 0 ? error : confirm();
            claim_.release();
            if (error == 0 && attempt > 0) {
                remove_leftovers();
            }
            return error;
        }
        if (refusal != EEXIST) {
            return refusal;
        }
        const OtherWriter other = follow(attempt);
        attempt += other == OtherWriter::kDied ? 1 : 0;
        ended_writers += other == OtherWriter::kEnded ? 1 : 0;
    }
    return 0;
}

int PartWrite::write_as_responsible() {
    // The worker has taken back the part's memory.
    if (source_.size == 0) {
        return ENODATA;
    }
    if (auto striped = is_divisible_ ? StripedFile::create_or_join(source_) : std::nullopt) {
        const int error = striped->complete(progress_setter());
        striped->remove_folder();
        return error;
    }
    os::DurableWriter writer;
    // Find out whether rename works here. Every file system that supports stripes supports rename, and needs no probe.
    if (!supports_stripes(directory_)) {
        writer.probe_rename(source_.path);
    }
    return writer.write(source_.path, [this](int file, bool /*in_order*/) {
        done_bytes_ = 0;
        return os::copy_uncached(source_.fd, file, {0, source_.size}, [this](std::uint64_t bytes) {
            done_bytes_ += bytes;
            return true;
        });
    });
}

// Waits for the node that holds claim number `attempt`, and helps it with stripes if possible. Returns when that node
// has released the claim or is presumed dead.
PartWrite::OtherWriter PartWrite::follow(unsigned attempt) {
    joined_.reset();
    std::optional<ClaimState> last;
    Instant changed_at = os::now();
    for (auto pause = kFirstClaimPoll;; pause = std::min(pause + pause / 4, kClaimHeartbeat)) {
        if (is_divisible_ && !joined_) {
            joined_ = StripedFile::join(source_);
            // Errors are ignored here, because the responsible node writes any stripe that is left unfinished.
            if (joined_) {
                static_cast<void>(joined_->write_unclaimed(progress_setter()));
            }
        }
        std::this_thread::sleep_for(pause);
        const Instant asked_at = os::now();
        const std::optional<ClaimState> state = claim_.read(attempt);
        if (!state) {
            return last ? OtherWriter::kEnded : OtherWriter::kNotSeen;
        }
        if (last && last->writer != 0 && state->writer != 0 && state->writer != last->writer) {
            return OtherWriter::kEnded;
        }
        if (state != std::exchange(last, state)) {
            changed_at = os::now();
            done_bytes_ = std::clamp(state->done_bytes, done_bytes_.load(), source_.size);
        } else if (asked_at > changed_at + (attempt + 1) * kDeadWriterAfter || claim_.read(attempt + 1)) {
            return OtherWriter::kDied;
        }
    }
}

void PartWrite::remove_leftovers() const {
    const std::string prefix = std::filesystem::path(source_.path).filename().string() + ".";
    // Files that cannot be removed now are removed later, with their snapshot.
    std::error_code ignored;
    for (std::filesystem::directory_iterator file(directory_, ignored); file != decltype(file)();
         file.increment(ignored)) {
        const std::string name = file->path().filename();
        if (name.starts_with(prefix) && name.find(".partial") != std::string::npos) {
            std::filesystem::remove_all(file->path(), ignored);
        }
    }
}

std::uint64_t done_bytes_of(const std::deque<PartWrite>& writes) {
    std::uint64_t bytes = 0;
    for (const PartWrite& write : writes) {
        bytes += write.done_bytes();
    }
    return bytes;
}

}  // namespace

int write_parts(const std::string& directory, const std::vector<DiskJob::Part>& parts,
                const std::function<void(std::uint64_t)>& on_progress, std::uint64_t agent) {
    std::deque<PartWrite> writes;
    for (const DiskJob::Part& part : parts) {
        writes.emplace_back(directory, part, agent);
    }
    std::atomic<std::size_t> next = 0;
    std::atomic<int> error = 0;
    const auto work = [&writes, &next, &error] {
        for (std::size_t index = next++; index < writes.size() && error == 0; index = next++) {
            if (const int failure = writes[index].run()) {
                error = failure;
            }
        }
    };
    std::vector<std::future<void>> threads(std::min(parts.size(), kMaxWriterThreads));
    for (std::future<void>& thread : threads) {
        thread = std::async(work);  // If no thread can be started, std::async defers the work, and get() runs it.
    }
    Instant heartbeat_at = os::now() + kClaimHeartbeat;
    for (std::future<void>& thread : threads) {
        while (thread.wait_for(kWriteProgressInterval) == std::future_status::timeout) {
            on_progress(done_bytes_of(writes));
            if (os::now() >= heartbeat_at) {
                heartbeat_at = os::now() + kClaimHeartbeat;
                std::ranges::for_each(writes, &PartWrite::heartbeat);
            }
        }
        thread.get();
    }
    on_progress(done_bytes_of(writes));
    return error;
}

}  // namespace ddl::run
