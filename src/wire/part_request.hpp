// What a worker asks of its agent about the parts of snapshots: one request on a connection of its own. Pure.
//
// The agent answers, with a descriptor where one is named below, and closes the connection. An older agent only closes
// it. Requests of another round are refused.
#pragma once

#include <cstdint>
#include <optional>
#include <string>
#include <string_view>
#include <vector>

#include "base/concat.hpp"
#include "base/text.hpp"
#include "wire/state_ids.hpp"
#include "wire/words.hpp"

namespace ddl::wire {

inline constexpr std::string_view kPartMagic = "DDLPART1";   // as a length, more than any worker message has
inline constexpr std::size_t kMaxPartDirectoryBytes = 3000;  // so that a request fits one read
inline constexpr std::size_t kMaxObservedBytes = std::size_t{4} << 20U;  // of one rank and snapshot
inline constexpr std::size_t kMaxHeldParts = 4096;

enum class PartAction : std::uint8_t {
    kRoom,     // value: the bytes of memory that snapshots may still take
    kList,     // text: the held parts, and the snapshots that have failed to load twice; a line each
    kHold,     // the part comes as a descriptor
    kGet,      // the answer has its descriptor, if it is held
    kDrop,     // the same, since whoever closes it last waits while its pages are freed; kBusy while it is written
    kLoading,  // a rank is about to load this snapshot
    kLoaded,   // and has gone on from it
    // This snapshot is complete on disk, and those on further lines of the name stay there too.
    kDisk,    // text: the last one written here; value: 1 if another is due; kBusy
    kFlush,   // write the held parts of this snapshot
    kReject,  // move it out of the way
    kFinish,  // remove this training's snapshots if the job succeeds
    // Since 0.4.0.
    kOpen,      // `number` is a SeriesId. text: the directory that it had first on this node; value: see below
    kOwn,       // the name is that of an owner file, whose locked descriptor comes along
    kObserve,   // `number` is a rank, and the name a snapshot's with a line behind it: add that to the rank's
                // observations. Since 0.5.0, a file in memory comes along instead of the line.
    kObserved,  // text: the observations of that rank. If a file comes along, they are written to that instead.
    kOutlook,   // text: this node's StopOutlook (disk_order.hpp)
    kCommit,    // this snapshot counts, and `number` has its CommitTerms; it replaces kFlush
    // Since 0.5.0.
    kPreserve,  // write this snapshot, if one is named, and never remove it. text: the one that this node preserves
};

inline constexpr std::uint64_t kFetchFailed = 1;  // as the number of kLoaded: the program never got the snapshot
inline constexpr std::uint64_t kForcedDrop = 1;   // as the number of kDrop: cancel a write that needs the part

inline constexpr std::uint64_t kSeriesIsOwned = 1;      // this node has an owner file for it
inline constexpr std::uint64_t kSeriesIsTakenOver = 2;  // by another job

struct PartRequest {
    PartAction action = PartAction::kRoom;
    std::uint64_t generation = 0;
    TrainingKey key{};
    std::uint64_t number = 0;  // for kDisk: seconds between two writes; for kLoading: failed loads of earlier launches
    std::string directory{};   // absolute
    std::string name{};        // of a part or a snapshot
};

struct PartAnswer {
    enum class Code : std::uint8_t { kDone, kBusy, kOtherRound, kRefused };

    Code code = Code::kDone;
    std::uint64_t value = 0;
    std::string text{};
};

[[nodiscard]] inline std::string encode_part_request(const PartRequest& request) {
    const std::string words =
        encode_words({static_cast<std::uint64_t>(request.action), request.generation, request.key, request.number});
    return concat({kPartMagic, words, request.directory, std::string_view("\0", 1), request.name});
}

[[nodiscard]] inline std::optional<PartRequest> decode_part_request(std::string_view bytes) {
    constexpr std::size_t kFixedBytes = 5 * kWordBytes;
    if (bytes.size() < kFixedBytes || !bytes.starts_with(kPartMagic) ||
        word_at(bytes, 1) > static_cast<std::uint64_t>(PartAction::kPreserve)) {
        return std::nullopt;
    }
    const std::vector<std::string_view> texts = split(bytes.substr(kFixedBytes), '\0');
    if (texts.size() != 2) {
        return std::nullopt;
    }
    return PartRequest{static_cast<PartAction>(word_at(bytes, 1)),
                       word_at(bytes, 2),
                       TrainingKey{word_at(bytes, 3)},
                       word_at(bytes, 4),
                       std::string(texts[0]),
                       std::string(texts[1])};
}

[[nodiscard]] inline std::string encode_part_answer(const PartAnswer& answer) {
    return encode_words({static_cast<std::uint64_t>(answer.code), answer.value, answer.text.size()}) + answer.text;
}

[[nodiscard]] inline std::optional<PartAnswer> decode_part_answer(std::string_view bytes) {
    constexpr std::size_t kFixedBytes = 3 * kWordBytes;
    if (bytes.size() < kFixedBytes || word_at(bytes, 0) > static_cast<std::uint64_t>(PartAnswer::Code::kRefused) ||
        word_at(bytes, 2) != bytes.size() - kFixedBytes) {
        return std::nullopt;
    }
    return PartAnswer{static_cast<PartAnswer::Code>(word_at(bytes, 0)), word_at(bytes, 1),
                      std::string(bytes.substr(kFixedBytes))};
}

}  // namespace ddl::wire
