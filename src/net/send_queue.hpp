// SendQueue holds the bytes that a socket has not accepted yet, in the order in which they must be sent.
//
// Each Connection and each client of a StoreServer has one. The queue has no size limit, so its owner must enforce one.
// No method blocks.
#pragma once

#include <cstddef>
#include <string>
#include <vector>

#include "wire/shared_bytes.hpp"

namespace ddl::net {

class SendQueue {
public:
    void push(wire::SharedBytes piece);

    // Sends as much as `fd` accepts, with up to IOV_MAX pieces per system call. Returns false and sets errno if the
    // socket has failed.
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

    // This is a vector and not a deque, because even an empty deque takes 600 bytes.
    std::vector<wire::SharedBytes> pieces_;
    // The number of pieces at the front of `pieces_` that have been sent completely.
    std::size_t front_ = 0;
    // The number of bytes of `pieces_[front_]` that have been sent.
    std::size_t front_sent_ = 0;
    std::size_t bytes_ = 0;
};

}  // namespace ddl::net
