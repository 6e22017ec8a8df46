#include "os/shared_memory.hpp"

#include <fcntl.h>
#include <sys/mman.h>
#include <sys/stat.h>

#include <cerrno>
#include <cstring>

namespace ddl::os {
namespace {

constexpr int kSealedSize = F_SEAL_SHRINK | F_SEAL_GROW;

}  // namespace

Result<SharedMemory> SharedMemory::create(const char* name, std::size_t size) {
    Fd descriptor(::memfd_create(name, MFD_CLOEXEC | MFD_ALLOW_SEALING));
    const bool good = descriptor && ::ftruncate(descriptor.get(), static_cast<off_t>(size)) == 0 &&
                      ::fcntl(descriptor.get(), F_ADD_SEALS, kSealedSize | F_SEAL_SEAL) == 0;
    if (!good) {
        return fail(std::string("shared memory: ") + std::strerror(errno));
    }
    return map(std::move(descriptor), size);
}

Result<SharedMemory> SharedMemory::map(Fd descriptor, std::size_t size) {
    struct stat facts {};
    const int seals = ::fcntl(descriptor.get(), F_GET_SEALS);
    if (seals < 0 || (seals & kSealedSize) != kSealedSize || ::fstat(descriptor.get(), &facts) != 0 ||
        facts.st_size < static_cast<off_t>(size)) {
        return fail("shared memory: expected a fixed size of at least " + std::to_string(size) + " bytes");
    }
    void* const data = ::mmap(nullptr, size, PROT_READ | PROT_WRITE, MAP_SHARED, descriptor.get(), 0);
    if (data == MAP_FAILED) {
        return fail(std::string("shared memory: ") + std::strerror(errno));
    }
    return SharedMemory(std::move(descriptor), data, size);
}

SharedMemory::SharedMemory(SharedMemory&& other) noexcept
    : descriptor_(std::move(other.descriptor_)),
      data_(std::exchange(other.data_, nullptr)),
      size_(std::exchange(other.size_, 0)) {
}

SharedMemory& SharedMemory::operator=(SharedMemory&& other) noexcept {
    std::swap(descriptor_, other.descriptor_);
    std::swap(data_, other.data_);
    std::swap(size_, other.size_);
    return *this;
}

SharedMemory::~SharedMemory() {
    if (data_ != nullptr) {
        ::munmap(data_, size_);
    }
}

bool is_memory_file(int fd) {
    return ::fcntl(fd, F_GET_SEALS) >= 0;
}

std::string contents_of_memory_file(int fd, std::size_t max_bytes) {
    const off_t size = is_memory_file(fd) ? ::lseek(fd, 0, SEEK_END) : 0;
    std::string bytes(size > 0 && std::cmp_less_equal(size, max_bytes) ? static_cast<std::size_t>(size) : 0, '\0');
    return !bytes.empty() && ::pread(fd, bytes.data(), bytes.size(), 0) == size ? bytes : "";
}

}  // namespace ddl::os
