// Passing an Image from rank to rank: its descriptor within a host, its bytes over TCP between hosts.
//
// A caller opens with the contact's secret and its own rank. A connection without the secret gets nothing and holds
// nobody up. With a key (worker/tls_keys.hpp) TCP carries TLS. A caller tries the named network first
// (location.hpp), and warns if only the route to the store connects.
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
    // The next one that has given the secret. `expected`: how many more will; `awaited` is for the timeout's text.
    [[nodiscard]] Caller next(std::uint64_t expected, const worker::Deadline& deadline, const std::string& awaited,
                              const WaitLimit& limit);

private:
    struct Stranger {
        os::Fd fd;
        std::unique_ptr<wire::Cipher> cipher{};  // null: the connection is plain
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

// What a caller does when nothing listens at the port, which means that the rank has gone.
enum class OnRefusal : std::uint8_t { kRetry, kFail };

// Over TCP, with the greeting sent. `name` is for the stream's errors.
[[nodiscard]] ByteStream call_rank(const ddlaunch::World& world, const std::string& key, const Contact& contact,
                                   std::uint64_t rank, const std::string& name, const WaitLimit& limit,
                                   OnRefusal on_refusal = OnRefusal::kRetry);

// The two ends of passing a whole image. `contact` is that of the serving `rank`.
void serve_image(RankListener& listener, const Image& image, std::uint64_t receivers, const WaitLimit& limit);
[[nodiscard]] Image fetch_image(const ddlaunch::World& world, const Contact& contact, std::uint64_t rank,
                                const Stamp& stamp, const WaitLimit& limit);

}  // namespace ddl::state
