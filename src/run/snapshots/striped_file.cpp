#include "run/snapshots/striped_file.hpp"

#include <dirent.h>
#include <fcntl.h>
#include <sys/stat.h>
#include <sys/vfs.h>

#include <algorithm>
#include <array>
#include <cerrno>
#include <cstdio>
#include <filesystem>
#include <memory>
#include <numeric>
#include <random>

#include "wire/snapshot_name.hpp"
#include "wire/words.hpp"

namespace ddl::run {
namespace {

constexpr char kStripedData[] = "data";
constexpr char kStripeDone[] = ".done";

// Returns the path of the folder for the part's stripes, or "" if the header is unreadable. The name ends in the last
// word of the part's header, which is a checksum that covers the data's size and checksum.
std::string stripe_folder_of(const StripedFile::Source& source) {
    constexpr std::size_t kHeaderWords = 8;
    std::string header(kHeaderWords * wire::kWordBytes, '\0');
    if (::pread(source.fd, header.data(), header.size(), 0) != static_cast<ssize_t>(header.size())) {
        return {};
    }
    return source.path + ".partial-" + std::to_string(wire::word_at(header, kHeaderWords - 1));
}

}  // namespace

// Each stripe costs two marker files and a sync, so the number of stripes grows beyond the usual one only when a stripe
// would exceed kLargeMib.
std::uint64_t stripe_bytes_for(std::uint64_t file_bytes) {
    constexpr std::uint64_t kUsualStripes = 32;
    constexpr std::uint64_t kMaxStripes = 512;
    constexpr std::uint64_t kSmallestMib = 2;
    constexpr std::uint64_t kLargeMib = 256;
    const std::uint64_t mib = file_bytes >> 20U;
    return std::max(std::clamp(mib / kUsualStripes, kSmallestMib, kLargeMib), mib / kMaxStripes + 1) << 20U;
}

// The list includes local file systems, because nodes that are containers on one host can share them.
bool supports_stripes(const std::string& directory) {
    constexpr std::array<std::uint32_t, 10> kKnownTypes{
        0x6969,      // NFS
        0x0BD00BD0,  // Lustre
        0x47504653,  // GPFS
        0x19830326,  // BeeGFS
        0x00C36400,  // CephFS
        0xEF53,      // ext4
        0x58465342,  // XFS
        0x9123683E,  // Btrfs
        0x01021994,  // tmpfs
        0x794C7630,  // overlayfs
    };
    struct statfs facts {};
    return ::statfs(directory.c_str(), &facts) == 0 &&
           std::ranges::count(kKnownTypes, static_cast<std::uint32_t>(facts.f_type)) > 0;
}

StripedFile::StripedFile(Source source)
    : source_(std::move(source)),
      folder_path_(stripe_folder_of(source_)),
      folder_(::open(folder_path_.c_str(), O_RDONLY | O_DIRECTORY | O_NOFOLLOW | O_CLOEXEC)),
      file_(::openat(folder_.get(), kStripedData, O_WRONLY | O_NOFOLLOW | O_CLOEXEC)),
      stripes_((source_.size - 1) / stripe_bytes_for(source_.size) + 1, Stripe::kFree) {
}

std::optional<StripedFile> StripedFile::create_or_join(const Source& source) {
    if (::mkdir(stripe_folder_of(source).c_str(), 0777) != 0) {
        return join(source);
    }
    StripedFile made(source);
    made.file_.reset(::openat(made.folder_.get(), kStripedData, O_WRONLY | O_CREAT | O_EXCL | O_CLOEXEC, 0666));
    if (::ftruncate(made.file_.get(), static_cast<off_t>(source.size)) != 0) {
        made.remove_folder();
        return std::nullopt;
    }
    return made;
}

std::optional<StripedFile> StripedFile::join(const Source& source) {
    StripedFile found(source);
    if (::lseek(found.file_.get(), 0, SEEK_END) != static_cast<off_t>(source.size)) {
        return std::nullopt;
    }
    found.read_marks();
    return found;
}

os::ByteRange StripedFile::range_of(std::size_t stripe) const {
    const std::uint64_t bytes = stripe_bytes_for(source_.size);
    return {stripe * bytes, std::min((stripe + 1) * bytes, source_.size)};
}

std::uint64_t StripedFile::done_bytes() const {
    std::uint64_t bytes = 0;
    for (std::size_t stripe = 0; stripe < stripes_.size(); ++stripe) {
        const os::ByteRange range = range_of(stripe);
        bytes += stripes_[stripe] == Stripe::kDone ? range.end - range.begin : 0;
    }
    return bytes;
}

int StripedFile::create_mark(const std::string& name) const {
    const os::Fd mark(::openat(folder_.get(), name.c_str(), O_WRONLY | O_CREAT | O_EXCL | O_CLOEXEC, 0666));
    return mark ? 0 : errno;
}

// Updates stripes_ from the marker files in the folder. A stale listing is harmless; it only causes duplicate work.
void StripedFile::read_marks() {
    const int folder = ::openat(folder_.get(), ".", O_RDONLY | O_DIRECTORY | O_CLOEXEC);
    const std::unique_ptr<DIR, int (*)(DIR*)> listing(::fdopendir(folder), ::closedir);
    while (const dirent* const entry = listing ? ::readdir(listing.get()) : nullptr) {
        std::string_view rest = entry->d_name;
        if (std::uint64_t stripe = 0; wire::take_field(rest, "", stripe) && stripe < stripes_.size()) {
            stripes_[stripe] = std::max(stripes_[stripe], rest == kStripeDone ? Stripe::kDone : Stripe::kClaimed);
        }
    }
}

// `is_duplicate` means that another node has claimed the stripe. This write then stops once that node has finished.
int StripedFile::write_stripe(std::size_t stripe, bool is_duplicate, const OnProgress& on_progress) {
    const std::string mark = std::to_string(stripe) + kStripeDone;
    std::uint64_t done = done_bytes();
    bool is_overtaken = false;
    const auto on_piece = [this, is_duplicate, &mark, &done, &is_overtaken, &on_progress](std::uint64_t bytes) {
        done += bytes;
        on_progress(done);
        is_overtaken = is_duplicate && ::faccessat(folder_.get(), mark.c_str(), F_OK, 0) == 0;
        return !is_overtaken;
    };
    const int error = os::copy_uncached(source_.fd, file_.get(), range_of(stripe), on_piece);
    if (error != 0 && !is_overtaken) {
        return error;
    }
    if (::fdatasync(file_.get()) != 0) {
        return errno;
    }
    stripes_[stripe] = Stripe::kDone;
    // If the marker cannot be created, the only effect is that another node may write the stripe again.
    static_cast<void>(create_mark(mark));
    return 0;
}

// The stripes are tried in random order, and the markers are read again after each, so that many nodes do not all
// compete for the same stripe.
int StripedFile::write_unclaimed(const OnProgress& on_progress) {
    std::vector<std::size_t> order(stripes_.size());
    std::iota(order.begin(), order.end(), 0);
    std::shuffle(order.begin(), order.end(), std::minstd_rand(std::random_device()()));
    for (const std::size_t stripe : order) {
        if (stripes_[stripe] != Stripe::kFree) {
            continue;
        }
        int error = create_mark(std::to_string(stripe));
        if (error == 0) {
            error = write_stripe(stripe, false, on_progress);
        }
        if (error != 0 && error != EEXIST) {
            return error;
        }
        read_marks();
    }
    return 0;
}

int StripedFile::complete(const OnProgress& on_progress) {
    if (const int error = write_unclaimed(on_progress)) {
        return error;
    }
    for (std::size_t stripe = 0; stripe < stripes_.size(); ++stripe) {
        if (stripes_[stripe] == Stripe::kDone) {
            continue;
        }
        if (const int error = write_stripe(stripe, true, on_progress)) {
            return error;
        }
        read_marks();
    }
    return ::renameat(folder_.get(), kStripedData, AT_FDCWD, source_.path.c_str()) == 0 ? 0 : errno;
}

void StripedFile::remove_folder() {
    file_.reset();  // Close the file first, because NFS would keep an open file under a temporary name.
    // Files that cannot be removed now are removed later, with their snapshot.
    std::error_code ignored;
    std::filesystem::remove_all(folder_path_, ignored);
}

}  // namespace ddl::run
