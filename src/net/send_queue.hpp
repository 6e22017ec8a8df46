// What a socket has not taken yet, in order.
//
// One for each Connection and each client of a StoreServer; the owner sets the limit. Never blocks.
#pragma once

#include <cstddef>
#include <string>
#include <vector>

#include "wire/shared_bytes.hpp"

namespace ddl::net {

class SendQueue {
public:
    void push(wire::SharedBytes piece);

    // Sends as much as `fd` takes, up to IOV_MAX pieces by one call. False: the socket is in error, errno says which.
    [[nodiscard]] bool flush(int fd);

    // Removes the first bytes, up to `most`, and returns a copy of them.
    [[nodiscard]] std::string take(std::size_t most);

    [[nodiscard]] std::size_t bytes() const {
        return bytes_;
    }
    [[nodiscard]] bool empty() const {
        return bytes_ == 0;
    }

private:
    void forget(std::size_t sent);

    std::vector<wire::SharedBytes> pieces_;  // not a deque, which takes 600 bytes while it is empty
    std::size_t front_ = 0;                  // pieces that are gone
    std::size_t front_sent_ = 0;             // bytes of the next one that are gone
    std::size_t bytes_ = 0;
};

}  // namespace ddl::net
