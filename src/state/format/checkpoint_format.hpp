// A checkpoint's header, its file's name and its directory's label (../compat/README.md). Pure.
//
// The bytes are the same on disk, in memory and on the network: the header, then the user's data. Every later format
// keeps the places of the magic, the format's number and the header's checksum, so that it is not taken for damage.
#pragma once

#include <compare>
#include <cstdint>
#include <optional>
#include <string>
#include <string_view>

namespace ddl::state {

inline constexpr std::size_t kCheckpointHeaderBytes = 64;
inline constexpr std::uint64_t kCheckpointFormat = 1;
inline constexpr std::uint64_t kShardListFormat = 2;  // the data is the id of each shard

// The greater one is the newer checkpoint. Generations start again in each job, so the run comes first.
struct Stamp {
    std::uint64_t run = 0;  // above that of every file that was there when its writer loaded; 0: no checkpoint
    std::uint64_t generation = 0;
    std::uint64_t step = 0;

    friend auto operator<=>(const Stamp&, const Stamp&) = default;
};

struct CheckpointHeader {
    std::uint64_t format = kCheckpointFormat;
    Stamp stamp;
    std::uint64_t size = 0;      // of the data
    std::uint64_t checksum = 0;  // of the data
};

// One rank's part of a checkpoint: a file in kCheckpointFormat, with the same stamp.
struct Shard {
    int index = 0;
    std::uint64_t id = 0;  // random, so that saving a step again replaces no shard that still counts
};

[[nodiscard]] bool has_known_format(const CheckpointHeader& header);
[[nodiscard]] std::string encode_header(const CheckpointHeader& header);
// Of the first bytes; nullopt: too few, or damaged.
[[nodiscard]] std::optional<CheckpointHeader> decode_header(std::string_view bytes);

inline constexpr std::size_t kStampWords = 3;
[[nodiscard]] std::string encode_stamp(const Stamp& stamp);
[[nodiscard]] Stamp stamp_at(std::string_view bytes, std::size_t index);  // `index` counts words

[[nodiscard]] std::string file_name_of(const Stamp& stamp);                      // "run2-gen5-step1000.ckpt"
[[nodiscard]] std::string file_name_of(const Stamp& stamp, const Shard& shard);  // "…step1000.ckpt.shard3-12345"
inline constexpr char kUnfinished[] = ".partial";  // ends the name of a file until it is durable
// Also of an unfinished one.
[[nodiscard]] bool is_shard_name(std::string_view name);
// Of a name that begins with a file_name_of().
[[nodiscard]] std::optional<Stamp> stamp_in_name(std::string_view name);

// The text of the file that names a directory's training. Releases without labels ignore that file.
inline constexpr char kLabelName[] = ".training";
[[nodiscard]] std::string encode_label(std::uint64_t training);
[[nodiscard]] std::uint64_t training_in_label(std::string_view text);  // 0: it names none, or is cut short

}  // namespace ddl::state
