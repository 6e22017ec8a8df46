#include "state/check/notes.hpp"

#include <algorithm>

#include "base/concat.hpp"
#include "state/format/checksum.hpp"

namespace ddl::state {

std::string frame_note(std::string_view magic, std::string_view body) {
    return concat({magic, wire::encode_words({body.size(), checksum_of(body)}), body});
}

std::vector<std::string_view> bodies_of_notes(std::string_view magic, std::string_view bytes) {
    constexpr std::size_t kHeadBytes = 3 * wire::kWordBytes;
    std::vector<std::string_view> bodies;
    for (;;) {
        bytes.remove_prefix(std::min(bytes.find(magic), bytes.size()));
        if (bytes.size() < kHeadBytes) {
            return bodies;
        }
        const std::string_view body = bytes.substr(kHeadBytes, wire::word_at(bytes, 1));
        if (checksum_of(body) == wire::word_at(bytes, 2)) {
            bodies.push_back(body);
        }
        bytes.remove_prefix(kHeadBytes + body.size());
    }
}

}  // namespace ddl::state
