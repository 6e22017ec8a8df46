// Encodes and decodes a checkpoint's header, its file name and the label file of its directory
// (../checkpoints/README.md).
// This code does no I/O.
//
// A checkpoint has the same bytes on disk, in memory and on the network: the header, then the user's data. Every later
// format must keep the magic, the format number and the header's checksum at the same offsets, so that an older release
// does not mistake a newer file for a damaged one.
#pragma once

#include <compare>
#include <cstdint>
#include <optional>
#include <string>
#include <string_view>

namespace ddl::state {

inline constexpr std::size_t kCheckpointHeaderBytes = 64;
inline constexpr std::uint64_t kCheckpointFormat = 1;
// In a file of this format, the data is the list of the ids of a checkpoint's shards.
inline constexpr std::uint64_t kShardListFormat = 2;

// Identifies a checkpoint and orders it among others: a greater stamp is newer. `run` is compared first, because the
// generation (the number of the round) starts again in each job.
struct Stamp {
    // The run number exceeds that of every file that existed when the writer loaded. 0 means that there is no
    // checkpoint.
    std::uint64_t run = 0;
    std::uint64_t generation = 0;
    std::uint64_t step = 0;

    friend auto operator<=>(const Stamp&, const Stamp&) = default;
};

struct CheckpointHeader {
    std::uint64_t format = kCheckpointFormat;
    Stamp stamp;
    std::uint64_t size = 0;      // the number of data bytes after the header
    std::uint64_t checksum = 0;  // the checksum of those data bytes
};

// Identifies one rank's file of a sharded checkpoint. The file has kCheckpointFormat and the checkpoint's stamp.
struct Shard {
    int index = 0;
    // A random number in the file name, so that saving the same step again does not overwrite a shard that is in use.
    std::uint64_t id = 0;
};

[[nodiscard]] bool has_known_format(const CheckpointHeader& header);
[[nodiscard]] std::string encode_header(const CheckpointHeader& header);
// Decodes the header at the start of `bytes`. Returns nullopt if `bytes` is too short or the header is damaged.
[[nodiscard]] std::optional<CheckpointHeader> decode_header(std::string_view bytes);

inline constexpr std::size_t kStampWords = 3;
[[nodiscard]] std::string encode_stamp(const Stamp& stamp);
// Decodes the stamp that starts at the 64-bit word number `index` of `bytes`.
[[nodiscard]] Stamp stamp_at(std::string_view bytes, std::size_t index);

// Returns the name of a checkpoint's file, such as "run2-gen5-step1000.ckpt".
[[nodiscard]] std::string file_name_of(const Stamp& stamp);
// Returns the name of a shard's file, such as "run2-gen5-step1000.ckpt.shard3-12345".
[[nodiscard]] std::string file_name_of(const Stamp& stamp, const Shard& shard);
// A file's name has this suffix until the file is complete and durable.
inline constexpr char kUnfinished[] = ".partial";
// Returns whether `name` is the file name of a shard, finished or unfinished.
[[nodiscard]] bool is_shard_name(std::string_view name);
// Returns the stamp in a file name. Returns nullopt unless `name` starts with a name that file_name_of() produces.
[[nodiscard]] std::optional<Stamp> stamp_in_name(std::string_view name);

// The label is the file that says which training owns a directory's checkpoints. Releases that predate labels ignore
// it.
inline constexpr char kLabelName[] = ".training";
[[nodiscard]] std::string encode_label(std::uint64_t training);
// Returns the training id in the text of a label file, or 0 if the text has none or is truncated.
[[nodiscard]] std::uint64_t training_in_label(std::string_view text);

}  // namespace ddl::state
