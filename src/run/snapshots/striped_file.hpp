// Lets several nodes write one file together. Each node has a copy of the same bytes, and writes some stripes (ranges).
//
// The folder PART.partial-CHECKSUM holds the file, an empty marker "N" for each stripe N that a node has claimed, and
// "N.done" once that stripe is durable. A node with different bytes has another checksum, and does not find the folder.
// Only the node that created the folder creates the file, and all names are opened relative to the folder's descriptor,
// so a marker can never refer to a different file. No node waits for another, because writing a stripe twice is
// harmless. write_parts() uses this class. All calls block.
#pragma once

#include <cstdint>
#include <functional>
#include <optional>
#include <string>
#include <vector>

#include "os/durable_file.hpp"
#include "os/fd.hpp"

namespace ddl::run {

// Returns the stripe size for a file of this size. It is a multiple of 1 MiB, so that no two nodes write to one page.
[[nodiscard]] std::uint64_t stripe_bytes_for(std::uint64_t file_bytes);

// Whether the file system is known to merge what several nodes write to one file. Mounts of object stores do not.
[[nodiscard]] bool supports_stripes(const std::string& directory);

class StripedFile {
public:
    struct Source {
        std::string path;  // The path that the file gets when it is complete.
        int fd = -1;       // The sealed memory file from which the bytes are read.
        std::uint64_t size = 0;
    };
    // Receives the number of bytes that all nodes together have written, as far as this node knows.
    using OnProgress = std::function<void(std::uint64_t done_bytes)>;

    [[nodiscard]] static std::optional<StripedFile> create_or_join(const Source& source);
    [[nodiscard]] static std::optional<StripedFile> join(const Source& source);

    // Claims and writes every stripe that no node has claimed yet. Returns 0 or errno.
    [[nodiscard]] int write_unclaimed(const OnProgress& on_progress);
    // Writes all stripes that are not done, even those that other nodes have claimed, and renames the file to its final
    // path. Returns 0 or errno.
    [[nodiscard]] int complete(const OnProgress& on_progress);
    void remove_folder();

private:
    enum class Stripe : std::uint8_t { kFree, kClaimed, kDone };

    explicit StripedFile(Source source);
    [[nodiscard]] os::ByteRange range_of(std::size_t stripe) const;
    [[nodiscard]] std::uint64_t done_bytes() const;
    [[nodiscard]] int create_mark(const std::string& name) const;
    [[nodiscard]] int write_stripe(std::size_t stripe, bool is_duplicate, const OnProgress& on_progress);
    void read_marks();

    Source source_;
    std::string folder_path_;
    os::Fd folder_;
    os::Fd file_;
    std::vector<Stripe> stripes_;
};

}  // namespace ddl::run
