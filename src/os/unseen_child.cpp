#include "os/unseen_child.hpp"

#include <fcntl.h>
#include <sys/stat.h>
#include <sys/syscall.h>
#include <unistd.h>

#include "os/kernel.hpp"

namespace ddl::os {
namespace {

bool has_threads() {
    constexpr nlink_t kLinksOfOneThread = 3;  // of the directory itself, its parent's, and the thread's directory
    struct stat info {};
    return ::stat("/proc/self/task", &info) != 0 || info.st_nlink > kLinksOfOneThread;
}

}  // namespace

pid_t fork_unseen() {
#if defined(__SANITIZE_ADDRESS__) || defined(__SANITIZE_THREAD__)
    constexpr bool kSanitized = true;
#else
    constexpr bool kSanitized = false;
#endif
    if (kSanitized || has_threads()) {
        return ::fork();
    }
    return static_cast<pid_t>(::syscall(SYS_clone, 0UL, nullptr, nullptr, nullptr, nullptr));
}

// `fd` goes to its place first: it may be any descriptor, one of 0, 1, 2 included.
Fd keep_only(Fd fd) {
    constexpr int kPlace = 3;
    if (fd.get() != kPlace) {
        ::dup2(fd.get(), kPlace);
    }
    static_cast<void>(fd.release());
    close_from(kPlace + 1);
    const int nowhere = ::open("/dev/null", O_RDWR);
    for (int standard = 0; standard < kPlace; ++standard) {
        if (::dup2(nowhere, standard) < 0) {
            ::close(standard);
        }
    }
    if (nowhere > kPlace) {
        ::close(nowhere);
    }
    return Fd(kPlace);
}

}  // namespace ddl::os
