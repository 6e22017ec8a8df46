// Writes a line to stderr if this object still lives after three seconds.
//
// It tells the user what ddlaunch waits for while the main thread is blocked, as on a file server that hangs. A signal
// would not wake such a thread, so a second thread writes the line. That thread has ended when the destructor returns.
#pragma once

#include <future>
#include <string>
#include <thread>

namespace ddl::run {

class SlowNotice {
public:
    explicit SlowNotice(std::string line);
    SlowNotice(const SlowNotice&) = delete;
    SlowNotice& operator=(const SlowNotice&) = delete;
    ~SlowNotice();

private:
    std::promise<void> is_over_;
    std::thread thread_;
};

}  // namespace ddl::run
