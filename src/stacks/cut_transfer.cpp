#include "stacks/cut_transfer.hpp"

#include <fcntl.h>
#include <sys/socket.h>
#include <sys/stat.h>
#include <sys/syscall.h>
#include <sys/uio.h>
#include <sys/xattr.h>

#include <array>
#include <cstdint>
#include <string>

#include "base/text.hpp"

#if defined(__x86_64__)
namespace ddl::stacks {
namespace {

template <class T>
T read_value(pid_t thread, std::uint64_t address) {
    T value{};
    const iovec here{&value, sizeof value};
    const iovec there{reinterpret_cast<void*>(address), sizeof value};  // NOLINT(performance-no-int-to-ptr)
    return ::process_vm_readv(thread, &here, 1, &there, 1, 0) > 0 ? value : T{};
}

// Whether the call returns a short count only at the end of its data, or if it would block and must not. That holds for
// a read from a file or from a device such as /dev/urandom, and for MSG_WAITALL on a stream.
bool moves_all_bytes(pid_t thread, const user_regs_struct& call) {
    constexpr unsigned kMemoryDevices = 1;
    constexpr unsigned kUrandom = 9;  // The later devices, such as /dev/kmsg, deliver records.
    const std::string path = "/proc/" + std::to_string(thread) + "/fd/" + std::to_string(call.rdi);
    struct statx file {};
    std::array<char, 32> protocol{};
    switch (call.rax) {
        case SYS_read:
        case SYS_pread64:
            return ::statx(AT_FDCWD, path.c_str(), AT_STATX_DONT_SYNC, STATX_TYPE, &file) == 0 &&
                   (S_ISREG(file.stx_mode) || (S_ISCHR(file.stx_mode) && file.stx_rdev_major == kMemoryDevices &&
                                               file.stx_rdev_minor <= kUrandom));
        case SYS_recvfrom:
            return (call.r10 & (MSG_WAITALL | MSG_PEEK)) == MSG_WAITALL &&
                   ::getxattr(path.c_str(), "system.sockprotoname", protocol.data(), protocol.size() - 1) > 0 &&
                   starts_with_any(protocol.data(), {"TCP", "UNIX-STREAM"});
        default:
            return call.rax == SYS_write || call.rax == SYS_pwrite64 || call.rax == SYS_sendto;
    }
}

}  // namespace

// The kernel takes the call's number in rax, and its arguments in rdi, rsi, rdx, r10, r8 and r9. A call with several
// buffers goes on as a plain call for one buffer at a time.
std::optional<user_regs_struct> rest_of_transfer(pid_t thread, user_regs_struct call) {
    constexpr std::uint64_t kCodeOf64Bits = 0x33;
    constexpr std::uint64_t kSyscallInstructionBytes = 2;
    std::uint64_t done = call.rax;
    if (static_cast<std::int64_t>(done) <= 0 || call.cs != kCodeOf64Bits) {
        return std::nullopt;
    }
    const std::uint64_t number = call.rax = call.orig_rax;
    call.orig_rax = ~0ULL;
    call.rip -= kSyscallInstructionBytes;
    if (number == SYS_getrandom || number == SYS_sendfile) {
        auto& size = number == SYS_getrandom ? call.rsi : call.r10;
        call.rdi += number == SYS_getrandom ? done : 0;
        size -= done;
        return size > 0 ? std::optional(call) : std::nullopt;
    }
    const bool has_message = number == SYS_sendmsg || number == SYS_recvmsg;
    if (has_message || number == SYS_writev || number == SYS_readv) {
        const msghdr message = has_message ? read_value<msghdr>(thread, call.rsi) : msghdr();
        const std::uint64_t buffers = has_message ? reinterpret_cast<std::uint64_t>(message.msg_iov) : call.rsi;
        const std::uint64_t count = has_message ? message.msg_iovlen : call.rdx;
        iovec buffer{};
        for (std::uint64_t index = 0; index < count && done >= buffer.iov_len; ++index) {
            done -= buffer.iov_len;
            buffer = read_value<iovec>(thread, buffers + index * sizeof buffer);
        }
        const int plain = number == SYS_sendmsg   ? SYS_sendto
                          : number == SYS_recvmsg ? SYS_recvfrom
                          : number == SYS_writev  ? SYS_write
                                                  : SYS_read;
        call.rax = static_cast<std::uint64_t>(plain);
        call.r10 = call.rdx;
        call.rsi = reinterpret_cast<std::uint64_t>(buffer.iov_base);
        call.rdx = buffer.iov_len;
        call.r8 = call.r9 = 0;
    }
    if (done >= call.rdx || !moves_all_bytes(thread, call)) {
        return std::nullopt;
    }
    call.rsi += done;
    call.rdx -= done;
    call.r10 += number == SYS_pread64 || number == SYS_pwrite64 ? done : 0;
    return call;
}

}  // namespace ddl::stacks
#endif
