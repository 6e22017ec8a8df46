// CopyWay decides whether a process keeps using the fast way of copying from its GPUs or falls back to the plain way.
// It also words the warnings about failed copies.
//
// The fast way uses a separate CUDA stream and pinned memory, and may overlap the training. The plain way is the
// driver's blocking copy into ordinary memory. DeviceMemory reports the calls that it had to repeat, and the engine
// reports the end of each snapshot. This class does no I/O, and any thread may call it.
#pragma once

#include <mutex>
#include <string>
#include <string_view>

namespace ddl::state {

class CopyWay {
public:
    // After the fast way has failed in this many snapshots in a row, the process uses only the plain way.
    static constexpr int kMaxFailuresInRow = 3;

    // Call on_repeated() when a driver call has failed with `error` and its second attempt has succeeded. Call
    // on_snapshot_ended() after each snapshot. Both return a warning for the user, or an empty string. Each warning is
    // returned only once.
    [[nodiscard]] std::string on_repeated(std::string_view error);
    [[nodiscard]] std::string on_snapshot_ended();

    [[nodiscard]] bool is_plain() const;

private:
    // The mutex guards the members below.
    mutable std::mutex mutex_;
    // The error of the last driver call that had to be repeated. It is empty if no call was repeated.
    std::string last_error_;
    bool has_failed_in_snapshot_ = false;
    int failures_in_row_ = 0;
};

}  // namespace ddl::state
