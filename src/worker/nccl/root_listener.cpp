#include "worker/nccl/root_listener.hpp"

#include <fcntl.h>
#include <netinet/in.h>
#include <sys/socket.h>

#include "os/fd.hpp"
#include "worker/descriptors.hpp"

namespace ddl::worker::nccl {
namespace {

// Whether `socket` listens at the address in `unique_id`. The id's layout is opaque, so the whole id is searched.
bool listens_for(int socket, std::string_view unique_id) {
    sockaddr_storage address{};
    socklen_t size = sizeof address;
    int listens = 0;
    socklen_t flag_size = sizeof listens;
    return ::getsockopt(socket, SOL_SOCKET, SO_ACCEPTCONN, &listens, &flag_size) == 0 && listens != 0 &&
           ::getsockname(socket, reinterpret_cast<sockaddr*>(&address), &size) == 0 &&
           (address.ss_family == AF_INET || address.ss_family == AF_INET6) &&
           unique_id.find(std::string_view(reinterpret_cast<const char*>(&address), size)) != std::string_view::npos;
}

}  // namespace

void stop_root_listener(std::string_view unique_id) noexcept {
    // If NCCL_COMM_ID is set, the id holds an address that the user chose, where something other than NCCL may listen.
    if (unique_id.empty() || std::getenv("NCCL_COMM_ID") != nullptr) {
        return;
    }
    for (const int descriptor : open_descriptors()) {
        if (!listens_for(descriptor, unique_id)) {
            continue;
        }
        // NCCL may close the descriptor at any time, and its number may be reused. So duplicate it and check again: the
        // duplicate keeps referring to the same socket.
        const os::Fd copy(::fcntl(descriptor, F_DUPFD_CLOEXEC, 0));
        if (copy && listens_for(copy.get(), unique_id)) {
            ::shutdown(copy.get(), SHUT_RDWR);
        }
    }
}

}  // namespace ddl::worker::nccl
