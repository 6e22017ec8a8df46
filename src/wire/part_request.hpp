// Defines the requests that a worker sends to its agent about snapshots and their parts. A part is one rank's share of
// a snapshot, or the share that all ranks have in common. This code does no I/O.
//
// Each request has its own connection. The agent answers, for some actions with a file descriptor, and closes the
// connection. Requests from another round than the current one are refused.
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

// A part request begins with these bytes. Read as a length, they are too large to begin an ordinary worker message.
inline constexpr std::string_view kPartMagic = "DDLPART2";
// The directory's length is limited so that the agent can receive a whole request with a single read.
inline constexpr std::size_t kMaxPartDirectoryBytes = 3000;
// The size limit for the samples that one rank stores with one snapshot for the check of a resume (kObserve).
inline constexpr std::size_t kMaxObservedBytes = std::size_t{4} << 20U;
inline constexpr std::size_t kMaxHeldParts = 4096;

enum class PartAction : std::uint8_t {
    // Asks how many bytes of memory snapshots may still take. The answer's `value` has that number.
    kRoom,
    // Asks for the parts that the agent holds, and for the snapshots that have failed to load twice. The answer's
    // `text` has a line for each.
    kList,
    // Asks the agent to hold a part in memory. The part's file descriptor comes with the request.
    kHold,
    // Asks for a part. If the agent holds the part, the answer carries its file descriptor.
    kGet,
    // Tells the agent to release a part. The answer carries the descriptor, so that the worker closes it last and the
    // agent does not block while the pages are freed. The answer is kBusy while the part is being written to disk.
    kDrop,
    // Reports that a rank is about to load the named snapshot.
    kLoading,
    // Reports that the rank has loaded the named snapshot and has continued from it.
    kLoaded,
    // Reports that the named snapshot is complete on disk. Further lines of `name` list other snapshots to keep there.
    // The answer's `text` names the last snapshot that this node has written, and its `value` is 1 if another write is
    // due. The answer is kBusy while the node is writing.
    kDisk,
    // Tells the agent to move the named snapshot aside, because the program could not load it.
    kReject,
    // Tells the agent to remove this training's snapshots if the sender ends well and the job succeeds. `number` is one
    // more than the free bytes of the directory's disk, or 0 if they are not known. If the disk is short of space, the
    // agent removes all snapshots but one, and answers kBusy until that is done.
    kFinish,
    // Opens the training whose SeriesId is in `number`. The answer's `text` is the directory that the training first
    // had on this node, and its `value` may be kSeriesIsOwned or kSeriesIsTakenOver.
    kOpen,
    // Hands an owner file to the agent. `name` is the file's name, and its locked descriptor comes with the request.
    kOwn,
    // Adds to the observations (samples for the check of a resume) of the rank in `number`. `name` is a snapshot's
    // name,
    // and the data is in a memory file that comes with the request.
    kObserve,
    // Asks for the observations of the rank in `number`. The agent writes them to the memory file that comes with the
    // request.
    kObserved,
    // Asks for this node's StopOutlook (disk_order.hpp), which is returned in the answer's `text`.
    kOutlook,
    // Reports that all ranks have completed the named snapshot. `number` holds the CommitTerms.
    kCommit,
    // Tells the agent to write the named snapshot, if any, and never to remove it. The answer's `text` names the
    // snapshot that this node preserves.
    kPreserve,
    // Reports that the sender, which has finished a training, is at the very end of an exit with code 0.
    kEndedWell,
};

// As the `number` of a kLoaded request, this says that the snapshot could not be fetched, so the program never saw it.
inline constexpr std::uint64_t kFetchFailed = 1;
// As the `number` of a kDrop request, this tells the agent to cancel a write that still needs the part.
inline constexpr std::uint64_t kForcedDrop = 1;
// As the `number` of a kPreserve request, this says that the snapshot is the last one whose weights are finite.
inline constexpr std::uint64_t kLastFinite = 1;

// As the `value` of the answer to kOpen, this says that the node already has an owner file for the training.
inline constexpr std::uint64_t kSeriesIsOwned = 1;
// As the `value` of the answer to kOpen, this says that another job has taken the training over.
inline constexpr std::uint64_t kSeriesIsTakenOver = 2;

struct PartRequest {
    PartAction action = PartAction::kRoom;
    std::uint64_t generation = 0;
    TrainingKey key{};
    // The meaning depends on the action. For kDisk it is the seconds between two writes to disk, and for kLoading it is
    // how often earlier launches have failed to load the snapshot.
    std::uint64_t number = 0;
    std::string directory{};  // The absolute path of the snapshots' directory.
    std::string name{};       // The name of the part or snapshot that the request is about.
    int sender = 0;           // The sender's pid, which is not sent. The agent gets it from the kernel.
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
        word_at(bytes, 1) > static_cast<std::uint64_t>(PartAction::kEndedWell)) {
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
