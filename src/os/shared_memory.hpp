// Memory that two processes see, named by a descriptor that one gives to the other.
//
// Used by the worker library, which makes it, and by run::WorkerChannel, which maps what workers send. Its size is
// sealed: whoever holds the descriptor cannot take memory away from under the other.
#pragma once

#include <cstddef>
#include <string>
#include <utility>

#include "base/result.hpp"
#include "os/fd.hpp"

namespace ddl::os {

class SharedMemory {
public:
    // Zeroed.
    [[nodiscard]] static Result<SharedMemory> create(const char* name, std::size_t size);
    // Error: smaller than that, or of a size that could change.
    [[nodiscard]] static Result<SharedMemory> map(Fd descriptor, std::size_t size);

    SharedMemory(SharedMemory&& other) noexcept;
    SharedMemory& operator=(SharedMemory&& other) noexcept;
    ~SharedMemory();

    [[nodiscard]] void* data() const {
        return data_;
    }
    [[nodiscard]] int fd() const {
        return descriptor_.get();
    }

private:
    SharedMemory(Fd descriptor, void* data, std::size_t size)
        : descriptor_(std::move(descriptor)), data_(data), size_(size) {
    }

    Fd descriptor_;
    void* data_ = nullptr;
    std::size_t size_ = 0;
};

// Whether it lies in memory, as a memfd does, so that reading or writing it never waits.
[[nodiscard]] bool is_memory_file(int fd);
// Returns an empty text for any other file, and for a larger one.
[[nodiscard]] std::string contents_of_memory_file(int fd, std::size_t max_bytes);

}  // namespace ddl::os
