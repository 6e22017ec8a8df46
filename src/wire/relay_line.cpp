#include "wire/relay_line.hpp"

#include <charconv>
#include <vector>

#include "base/concat.hpp"
#include "base/hex_digits.hpp"
#include "base/text.hpp"

namespace ddl::wire {
namespace {

constexpr std::string_view kRelayMark = "ddlaunch-relay-1 ";

std::optional<std::string> bytes_of_hex(std::string_view digits) {
    std::string bytes;
    for (; digits.size() >= 2; digits.remove_prefix(2)) {
        unsigned char byte = 0;
        const std::string_view pair = digits.substr(0, 2);
        if (std::from_chars(pair.data(), pair.data() + pair.size(), byte, 16).ptr != pair.data() + pair.size()) {
            return std::nullopt;
        }
        bytes += static_cast<char>(byte);
    }
    return digits.empty() ? std::optional(bytes) : std::nullopt;
}

}  // namespace

std::string encode_relay_line(const RelayLine& line) {
    return concat({kRelayMark, std::to_string(static_cast<int>(line.kind)), " ", std::to_string(line.task), " ",
                   hex_digits(line.socket), " ", hex_digits(line.text), " ", hex_digits(line.slurm_step), " ",
                   hex_digits(line.job_id), "\n"});
}

std::optional<RelayLine> decode_relay_line(std::string_view text) {
    constexpr std::size_t kFields = 6;
    // The mark may be in the middle of the line, if another program's output before it did not end with a newline.
    const std::size_t mark = text.rfind(kRelayMark);
    if (mark == std::string_view::npos) {
        return std::nullopt;
    }
    const std::vector<std::string_view> fields = split(text.substr(mark + kRelayMark.size()), ' ');
    if (fields.size() != kFields) {
        return std::nullopt;
    }
    const std::int64_t kind = parse_integer(fields[0]).value_or(-1);
    const std::optional<std::int64_t> task = parse_integer(fields[1]);
    const auto socket = bytes_of_hex(fields[2]);
    const auto body = bytes_of_hex(fields[3]);
    const auto step = bytes_of_hex(fields[4]);
    const auto job_id = bytes_of_hex(fields[5]);
    if (kind < 0 || kind > static_cast<int>(RelayLine::Kind::kGone) || !task || !socket || !body || !step || !job_id) {
        return std::nullopt;
    }
    return RelayLine{static_cast<RelayLine::Kind>(kind), *task, *socket, *body, *step, *job_id};
}

}  // namespace ddl::wire
