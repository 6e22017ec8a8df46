// Passing an Image from rank to rank: its descriptor within a host, its bytes over TCP between hosts.
//
// An ImageServer listens only during one load. A receiver opens with the contact's secret and its own rank. A
// connection without the secret gets nothing and holds nobody up. With a key (worker/tls_keys.hpp) TCP carries TLS.
#pragma once

#include <map>
#include <memory>
#include <string>

#include "ddlaunch/worker.hpp"
#include "wire/cipher.hpp"
#include "worker/state/image.hpp"
#include "worker/state/load_plan.hpp"

namespace ddl::worker {

struct Receiver {
    os::Fd fd;
    std::unique_ptr<wire::Cipher> cipher{};  // null: the connection is plain
    bool local = false;
    std::string greeting{};
};

class ImageServer {
public:
    explicit ImageServer(const ddlaunch::World& world);

    [[nodiscard]] const Contact& contact() const {
        return contact_;
    }
    void serve(const Image& image, std::uint64_t receivers, const WaitLimit& limit) const;

private:
    [[nodiscard]] std::map<std::uint64_t, Receiver> admit(const Image& image, std::uint64_t receivers,
                                                          const WaitLimit& limit) const;

    Contact contact_;
    os::Fd local_;
    os::Fd tcp_;
};

[[nodiscard]] Image fetch_image(const ddlaunch::World& world, const LoadTask& task, const WaitLimit& limit);

}  // namespace ddl::worker
