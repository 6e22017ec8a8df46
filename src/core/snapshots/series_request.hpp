// Defines a type for each request of wire/part_request.hpp. SeriesTable takes the workers' requests in this form.
//
// This file does no I/O. run::SnapshotService decodes each request, and keeps the file descriptor that came with it. A
// malformed request is decoded as request::Damaged, because it still shows that a worker uses the series (the snapshots
// of one training).
#pragma once

#include <cstdint>
#include <optional>
#include <string>
#include <variant>
#include <vector>

#include "base/time.hpp"
#include "wire/disk_order.hpp"
#include "wire/part_request.hpp"
#include "wire/snapshot_name.hpp"

namespace ddl::core {

// Names the snapshots of one training in one directory of this node.
struct SeriesKey {
    std::string directory;
    wire::TrainingKey training{};

    friend auto operator<=>(const SeriesKey&, const SeriesKey&) = default;
};

// wire::PartAction says what each request means, and what the answer contains.
namespace request {

// A worker asks for memory advice, which it does regularly while its training is open.
struct Poll {};
struct Open {
    wire::SeriesId series{};
};
// A worker asks the agent to hold the training's owner file. `owner_file` is empty if the request was malformed.
struct Own {
    std::string owner_file;
};
// A worker is about to resume the training, and asks which parts the agent holds in memory.
struct List {};
struct Hold {
    wire::PartName part;
    std::uint64_t bytes = 0;
};
struct Get {
    wire::PartName part;
};
struct Drop {
    wire::PartName part;
    bool is_forced = false;
};
struct Loading {
    wire::SnapshotId snapshot;
    std::uint64_t earlier_failures = 0;
};
struct Loaded {
    wire::SnapshotId snapshot;
    bool has_fetch_failed = false;
};
struct KeepOnDisk {
    wire::SnapshotId newest;
    std::vector<wire::SnapshotId> older{};
    Duration write_interval{};
};
struct Outlook {};
struct Commit {
    wire::SnapshotId snapshot;
    wire::CommitTerms terms{};
};
struct Reject {
    wire::SnapshotId snapshot;
};
struct Preserve {
    wire::SnapshotId snapshot;
    bool is_last_finite = false;
};
struct Finish {
    wire::SnapshotId snapshot;
    std::optional<std::uint64_t> free_bytes{};
};
struct EndedWell {};
// Observe stores a rank's note on the steps after a snapshot, and Observed fetches such notes. In both, `part.index` is
// the rank. An empty note is ignored.
struct Observe {
    wire::PartName part;
    std::string note{};
};
struct Observed {
    wire::PartName part;
};
struct Damaged {
    wire::PartAnswer::Code answer = wire::PartAnswer::Code::kRefused;
};

}  // namespace request

struct SeriesRequest {
    using Action = std::variant<request::Poll, request::Open, request::Own, request::List, request::Hold, request::Get,
                                request::Drop, request::Loading, request::Loaded, request::KeepOnDisk, request::Outlook,
                                request::Commit, request::Reject, request::Preserve, request::Finish, request::Observe,
                                request::Observed, request::EndedWell, request::Damaged>;

    SeriesKey series;
    Action action;
    int sender = 0;  // The pid of the process that has sent the request.
};

// Converts a request from its wire form. `file_bytes` is the size of the file that came with the request, if any. The
// note of an Observe request is in that file, so it is left empty for the caller to fill in.
[[nodiscard]] SeriesRequest decode_series_request(const wire::PartRequest& sent,
                                                  std::optional<std::uint64_t> file_bytes);

}  // namespace ddl::core
