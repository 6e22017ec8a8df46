#include "state/checkpoints/kept_state.hpp"

#include <atomic>
#include <system_error>
#include <thread>
#include <utility>

#include "state/format/checksum.hpp"
#include "state/peers/agent_parts.hpp"
#include "worker/quiet_thread.hpp"

namespace ddl::state {
namespace {

constexpr std::uint64_t kWorthAWatchBytes = std::uint64_t{16} << 20U;

// Computes the checksum of a large state in a background thread while the caller copies that state, since both take
// about equally long. value() stops the thread, and checksums the remaining bytes in the calling thread.
class ParallelChecksum {
public:
    explicit ParallelChecksum(Parts parts) : rest_(parts) {
        constexpr std::size_t kWorthAThreadBytes = std::size_t{4} << 20U;
        std::size_t size = 0;
        for (const std::string_view part : parts) {
            size += part.size();
        }
        try {
            thread_ = size < kWorthAThreadBytes ? std::thread() : worker::start_quiet_thread([this] {
                while (!is_stopped_ && add_chunk()) {
                }
            });
        } catch (const std::system_error&) {  // NOLINT(bugprone-empty-catch): all is left to the caller
        }
    }
    ParallelChecksum(const ParallelChecksum&) = delete;
    ParallelChecksum& operator=(const ParallelChecksum&) = delete;
    ~ParallelChecksum() {
        stop();
    }

    std::uint64_t value(const WaitLimit& limit) {
        stop();
        while (add_chunk()) {
            if (offset_ > 0) {
                limit.check_round();
            }
        }
        return checksum_.value();
    }

private:
    bool add_chunk() {
        if (rest_.empty()) {
            return false;
        }
        checksum_.add(rest_.front().substr(offset_, kChunkBytes));
        offset_ += kChunkBytes;
        if (offset_ >= rest_.front().size()) {
            rest_ = rest_.subspan(1);
            offset_ = 0;
        }
        return true;
    }

    void stop() {
        is_stopped_ = true;
        if (thread_.joinable()) {
            thread_.join();
        }
    }

    Parts rest_;
    std::size_t offset_ = 0;  // how many bytes of rest_.front() are already in the checksum
    Checksum checksum_;
    std::atomic<bool> is_stopped_ = false;
    std::thread thread_;
};

}  // namespace

KeptState::KeptState(std::uint64_t generation)
    : agent_(generation),
      space_{[agent = agent_] {
          return agent.memory_room();
      }},
      next_(space_),
      held_(space_) {
}

void KeptState::write_draft(std::uint64_t offset, std::string_view bytes) try {
    set_next_unused(false);
    if (offset == 0 && bytes.empty()) {
        next_.reset();
        shortage_.clear();
    }
    if (shortage_.empty()) {
        next_.write_at(offset, bytes);
        next_.truncate(bytes.empty() ? offset : UINT64_MAX);
    }
} catch (const NoRoom& error) {
    shortage_ = error.what();
}

std::string_view KeptState::draft() try {
    set_next_unused(false);
    return next_.data();
} catch (const NoRoom& error) {
    shortage_ = error.what();
    return {};
}

std::string KeptState::keep(AgentMemory& agent, const Stamp& stamp, Parts parts, const WaitLimit& limit) try {
    set_next_unused(false);
    const bool is_drafted = parts.size() == 1 && next_.size() > 0 && parts[0].data() == draft().data();
    if (std::string shortage = std::exchange(shortage_, ""); !shortage.empty() && parts.empty()) {
        return shortage;
    }
    if (!is_drafted) {
        next_.reset();
    }
    ParallelChecksum checksum(parts);
    for (const std::string_view part : is_drafted ? Parts() : parts) {
        for (std::size_t at = 0; at < part.size(); at += kChunkBytes) {
            // Do not check before a part's first chunk, so that a small state is still kept if the round breaks.
            if (at > 0) {
                limit.check_round();
            }
            next_.append(part.substr(at, kChunkBytes));
        }
    }
    next_.seal(stamp, checksum.value(limit));
    std::swap(next_, held_);
    try {
        agent.put(held_.fd(), limit);
    } catch (const std::runtime_error&) {
        // It is unknown which of the two buffers the agent now holds, so neither may be overwritten.
        forget();
        throw;
    }
    if (!agent.available()) {
        forget();
    }
    if (next_.size() >= kWorthAWatchBytes) {
        set_next_unused(true);
        start_watch();
    }
    return {};
} catch (const NoRoom& error) {
    return error.what();
}

void KeptState::set_next_unused(bool is_unused) {
    const std::lock_guard lock(mutex_);
    is_next_unused_ = is_unused;
}

bool KeptState::release_next_if_unused() {
    std::unique_lock lock(mutex_);
    if (!std::exchange(is_next_unused_, false)) {
        return false;
    }
    StateBuffer unused = std::exchange(next_, StateBuffer(space_));
    lock.unlock();
    unused.release();
    return true;
}

void KeptState::start_watch() try {
    const auto react = [this](wire::MemoryPressure pressure) {
        if (pressure == wire::MemoryPressure::kNone) {
            return MemoryWatch::Outcome::kHoldsMemory;
        }
        return release_next_if_unused() ? MemoryWatch::Outcome::kFreedMemory : MemoryWatch::Outcome::kHoldsNothing;
    };
    const auto destroy = [owner = ::getpid()](const MemoryWatch* watch) {
        if (owner == ::getpid()) {  // a forked child does not have the thread that the destructor waits for
            delete watch;
        }
    };
    if (!watch_) {
        watch_.reset(new MemoryWatch(agent_, react), destroy);
    }
} catch (const std::system_error&) {  // NOLINT(bugprone-empty-catch): the next keep() tries again
}

void KeptState::forget() {
    set_next_unused(false);
    next_ = StateBuffer(space_);
    held_ = StateBuffer(space_);
}

}  // namespace ddl::state
