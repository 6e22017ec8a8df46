// Passes an Image (a saved state) from one rank to another. Within a host only its file descriptor is passed, and
// between hosts its bytes are sent over TCP.
//
// A client first sends a greeting, which is the secret from the server's Contact and the client's rank. A connection
// without the secret gets no data, and does not delay other clients. Under ddlaunch, connections between nodes use TLS
// (worker/tls_keys.hpp). A client first tries the server's address on the network that the user has chosen
// (location.hpp). If that fails, it warns and uses the server's address on the route to the store.
#pragma once

#include <map>
#include <memory>
#include <optional>
#include <string>
#include <vector>

#include "ddlaunch/worker.hpp"
#include "state/memory/image.hpp"
#include "state/peers/contact.hpp"
#include "wire/cipher.hpp"

namespace ddl::state {

// Returns the key for the connections between the ranks of `world`. The ranks of a single node need none.
[[nodiscard]] std::string key_between_ranks(const ddlaunch::World& world);

class RankListener {
public:
    struct Caller {
        ByteStream stream;
        std::uint64_t rank = 0;
        bool is_local = false;
    };

    RankListener(const ddlaunch::World& world, std::string key);

    [[nodiscard]] const Contact& contact() const {
        return contact_;
    }
    // Waits for the next client that presents the secret, and returns it. `expected` is the number of clients still to
    // come, which raises the limit on unidentified connections. `awaited` describes them in the message for a timeout.
    [[nodiscard]] Caller next(std::uint64_t expected, const worker::Deadline& deadline, const std::string& awaited,
                              const WaitLimit& limit);

private:
    struct Stranger {
        os::Fd fd;
        // The cipher is null if the connection is not encrypted.
        std::unique_ptr<wire::Cipher> cipher{};
        bool is_local = false;
        std::string greeting{};
    };

    [[nodiscard]] std::optional<Caller> take_greeted();

    Contact contact_;
    std::string key_;
    os::Fd local_;
    os::Fd tcp_;
    std::vector<Stranger> strangers_;
};

// Selects whether a client retries or fails when its connection is refused, which means that the server's rank has
// ended.
enum class OnRefusal : std::uint8_t { kRetry, kFail };

// Connects to a rank's listener over TCP, and sends the greeting. `name` identifies the peer in the stream's errors.
[[nodiscard]] ByteStream call_rank(const ddlaunch::World& world, const std::string& key, const Contact& contact,
                                   std::uint64_t rank, const std::string& name, const WaitLimit& limit,
                                   OnRefusal on_refusal = OnRefusal::kRetry);

// serve_image() sends a whole image to `receivers` other ranks, each of which calls fetch_image(). There, `rank` and
// `contact` identify the serving rank.
void serve_image(RankListener& listener, const Image& image, std::uint64_t receivers, const WaitLimit& limit);
[[nodiscard]] Image fetch_image(const ddlaunch::World& world, const Contact& contact, std::uint64_t rank,
                                const Stamp& stamp, const WaitLimit& limit);

}  // namespace ddl::state
