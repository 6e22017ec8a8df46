// Keeps what one end of a session needs in order to continue it on a new connection: the sent messages that the peer
// has not acknowledged, and the number of messages received from the peer.
//
// net::AgentHub owns one log for each agent, and net::ResumingLink owns one too. The class does no I/O. Messages are
// counted from the session's start, except for wire::Resume. If the peer acknowledges nothing, the log overflows, and
// the session can no longer be resumed.
#pragma once

#include <cstddef>
#include <cstdint>
#include <optional>
#include <string>
#include <vector>

namespace ddl::wire {

class SessionLog {
public:
    // The log drops its messages when they exceed this size. It is larger than the longest answer to a status request.
    static constexpr std::size_t kMaxBytes = 64U << 20U;
    static constexpr std::uint64_t kAcknowledgeEvery = 16;

    void on_sent(const std::string& frame);
    // Counts a received message. Returns true if the caller should now send an acknowledgement.
    [[nodiscard]] bool on_received();
    [[nodiscard]] std::uint64_t received() const {
        return received_;
    }

    // Records that the peer has received `count` messages in total, and drops those. Returns false if `count` is lower
    // than an earlier acknowledgement, or higher than the number of messages sent.
    bool acknowledge(std::uint64_t count);
    // Treats all messages sent so far as acknowledged. The caller uses it while the session cannot be resumed yet,
    // since those messages arrive before any resume is possible.
    void forget_sent();
    // Returns the unacknowledged messages, to be sent again. Returns nullopt if some were dropped by an overflow.
    [[nodiscard]] std::optional<std::string> unacknowledged() const;

private:
    std::vector<std::string> frames_;  // The most recently sent messages, oldest first.
    std::size_t bytes_ = 0;
    std::uint64_t sent_ = 0;
    std::uint64_t acknowledged_ = 0;
    std::uint64_t received_ = 0;
};

}  // namespace ddl::wire
