#include "state/format/checkpoint_format.hpp"

#include "base/concat.hpp"
#include "ddlaunch/version.h"
#include "state/format/checksum.hpp"
#include "wire/snapshot_name.hpp"
#include "wire/words.hpp"

namespace ddl::state {
namespace {

constexpr std::string_view kCheckpointMagic = "DDLCKPT\n";

}  // namespace

bool has_known_format(const CheckpointHeader& header) {
    const bool is_list = header.size > 0 && header.size <= INT32_MAX && header.size % wire::kWordBytes == 0;
    return header.format == kCheckpointFormat || (header.format == kShardListFormat && is_list);
}

std::string encode_header(const CheckpointHeader& header) {
    const auto [run, generation, step] = header.stamp;
    const std::string fields = std::string(kCheckpointMagic) +
                               wire::encode_words({header.format, run, generation, step, header.size, header.checksum});
    return fields + wire::encode_words({checksum_of(fields)});
}

std::optional<CheckpointHeader> decode_header(std::string_view bytes) {
    if (bytes.size() < kCheckpointHeaderBytes) {
        return std::nullopt;
    }
    const auto word = [bytes](std::size_t index) {
        return wire::word_at(bytes, index);
    };
    const CheckpointHeader header{word(1), {word(2), word(3), word(4)}, word(5), word(6)};
    return bytes.starts_with(encode_header(header)) ? std::optional(header) : std::nullopt;
}

std::string encode_stamp(const Stamp& stamp) {
    return wire::encode_words({stamp.run, stamp.generation, stamp.step});
}

Stamp stamp_at(std::string_view bytes, std::size_t index) {
    return {wire::word_at(bytes, index), wire::word_at(bytes, index + 1), wire::word_at(bytes, index + 2)};
}

std::string file_name_of(const Stamp& stamp) {
    return concat({"run", std::to_string(stamp.run), "-gen", std::to_string(stamp.generation), "-step",
                   std::to_string(stamp.step), ".ckpt"});
}

std::string file_name_of(const Stamp& stamp, const Shard& shard) {
    return concat({file_name_of(stamp), ".shard", std::to_string(shard.index), "-", std::to_string(shard.id)});
}

bool is_shard_name(std::string_view name) {
    const auto stamp = stamp_in_name(name);
    std::string_view rest = stamp ? name.substr(file_name_of(*stamp).size()) : "";
    std::uint64_t number = 0;
    return wire::take_field(rest, ".shard", number) && wire::take_field(rest, "-", number) &&
           (rest.empty() || rest.ends_with(kUnfinished));
}

std::optional<Stamp> stamp_in_name(std::string_view name) {
    Stamp stamp;
    std::string_view rest = name;
    const bool good = wire::take_field(rest, "run", stamp.run) && wire::take_field(rest, "-gen", stamp.generation) &&
                      wire::take_field(rest, "-step", stamp.step) && name.starts_with(file_name_of(stamp));
    return good && stamp.run > 0 && stamp.run < UINT64_MAX ? std::optional(stamp) : std::nullopt;
}

std::string encode_label(std::uint64_t training) {
    return "training " + std::to_string(training) + "\nformat 1\nrelease " DDLAUNCH_VERSION "\n";
}

std::uint64_t training_in_label(std::string_view text) {
    std::uint64_t training = 0;
    const bool is_whole =
        wire::take_field(text, "training ", training) && (text.starts_with('\n') || text.starts_with('\r'));
    return is_whole ? training : 0;
}

}  // namespace ddl::state
