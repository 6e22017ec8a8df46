// Feeds any bytes to one end of a handshake. Only the key may open a session, and nothing is kept without a limit.
// The first byte says which end is played and how the rest is cut into pieces.
#include <algorithm>
#include <memory>
#include <string_view>

#include "../support/toy_keyring.hpp"
#include "fuzz_target.hpp"

extern "C" int LLVMFuzzerTestOneInput(const std::uint8_t* data, std::size_t size) {
    using namespace ddl::wire;
    constexpr std::size_t kLongestItem = 3 + 4096;
    if (size == 0) {
        return 0;
    }
    const std::string_view whole(reinterpret_cast<const char*>(data) + 1, size - 1);
    const auto keys = std::make_shared<ToyKeyring>(
        std::vector<KeyOffer>{{KeyKind::kToken, "good", "key"}, {KeyKind::kJob, "good", "key"}});
    Handshake handshake = (data[0] & 1U) != 0 ? Handshake(keys, Peer::kUnknown) : Handshake(keys);
    const std::size_t piece = 1 + (data[0] >> 1U);
    for (std::string_view input = whole; !input.empty(); input.remove_prefix(std::min(piece, input.size()))) {
        const HandshakeStep step = handshake.receive(input.substr(0, piece));
        ddl::fuzz::promise(step.reply.size() <= 3 + keys->remedy().size(), "replies are short");
        ddl::fuzz::promise(handshake.rest().size() <= kLongestItem + piece, "input has a limit");
        if (step.end == HandshakeEnd::kProven) {
            ddl::fuzz::promise(whole.find("key|y") != std::string_view::npos, "no session opens without the key");
            ddl::fuzz::promise(!keys->key_of(handshake.kind(), "good").empty(), "this end has a key of that kind");
            ddl::fuzz::promise(handshake.take_cipher() != nullptr, "every session is encrypted");
        }
        if (step.end) {
            break;
        }
    }
    return 0;
}
