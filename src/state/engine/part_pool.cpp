#include "state/engine/part_pool.hpp"

#include <fcntl.h>
#include <sys/stat.h>

#include <algorithm>
#include <cerrno>
#include <string>
#include <system_error>
#include <utility>
#include <vector>

#include "os/durable_file.hpp"

namespace ddl::state {
namespace {

// Returns whether the agent is writing this buffer to disk. The agent's writer holds a read lock on the file meanwhile.
bool is_being_written(const StateBuffer& buffer) {
    struct flock lock {};
    lock.l_type = F_WRLCK;
    return ::fcntl(buffer.fd(), F_GETLK, &lock) == 0 && lock.l_type != F_UNLCK;
}

}  // namespace

StateBuffer::Space PartPool::space() const {
    return {[agent = agent_] { return agent.memory_advice().room; }, agent_.directory()};
}

StateBuffer PartPool::take(std::uint64_t index) {
    const auto began = std::chrono::steady_clock::now();
    const std::lock_guard prepared(preparing_);
    const auto waited_for_pages = std::chrono::steady_clock::now() - began;
    std::unique_lock lock(mutex_);
    expected_.erase(index);
    auto entry = free_.extract(index);
    lock.unlock();
    StateBuffer buffer = entry ? std::move(entry.mapped()) : StateBuffer(space());
    buffer.reset();
    buffer.add_growth_time(waited_for_pages);
    return buffer;
}

// Keeps the buffer for reuse only if memory is still available, because the training's own use of memory may have grown
// since the buffer was allocated. Otherwise the buffer is released.
void PartPool::give_back(std::uint64_t index, StateBuffer buffer) {
    if (buffer.fd() >= 0 && !buffer.is_on_disk() && agent_.memory_advice().room > 0) {
        const std::lock_guard lock(mutex_);
        if (free_.try_emplace(index, std::move(buffer)).second) {
            return;
        }
    }
    buffer.release();  // NOLINT(bugprone-use-after-move): try_emplace() has left it
}

void PartPool::expect(std::uint64_t index, std::uint64_t size) {
    const std::lock_guard lock(mutex_);
    expected_[index] = size;
}

void PartPool::prepare(const std::atomic<bool>& is_cancelled) try {
    const std::lock_guard preparing(preparing_);
    std::unique_lock lock(mutex_);
    std::map<std::uint64_t, std::uint64_t> wanted = std::exchange(expected_, {});
    std::erase_if(wanted, [this](const auto& entry) { return entry.second == 0 || free_.contains(entry.first); });
    lock.unlock();
    for (const auto& [index, size] : wanted) {
        if (size > agent_.memory_advice().room) {
            continue;
        }
        StateBuffer buffer(space());
        const std::string zeros(std::min<std::uint64_t>(size, kChunkBytes), '\0');
        while (buffer.size() < size && !buffer.is_on_disk() && !is_cancelled) {
            buffer.append(std::string_view(zeros).substr(0, size - buffer.size()));
        }
        if (!buffer.is_on_disk()) {
            // reset() also maps the buffer's pages, which saves the next snapshot that work.
            buffer.reset();
            give_back(index, std::move(buffer));
        }
    }
} catch (const NoRoom&) {  // NOLINT(bugprone-empty-catch): the snapshot will find out, and say so
}

void PartPool::hold(const wire::PartName& name, StateBuffer sealed) {
    const std::lock_guard changing(changing_);
    agent_.hold(name, sealed.fd());
    const std::lock_guard lock(mutex_);
    const bool is_in_memory = !sealed.is_on_disk();
    held_[name] = {std::move(sealed), is_in_memory};
}

void PartPool::note_held(const wire::PartName& name) {
    const std::lock_guard lock(mutex_);
    held_.try_emplace(name);
}

std::vector<wire::PartName> PartPool::held() {
    const std::lock_guard lock(mutex_);
    std::vector<wire::PartName> names;
    for (const auto& [name, part] : held_) {
        names.push_back(name);
    }
    return names;
}

bool PartPool::drop(const std::function<bool(const wire::PartName&)>& is_unwanted) {
    bool are_all_dropped = true;
    for (const wire::PartName& name : held()) {
        if (is_unwanted(name) && !drop_one(name, false)) {
            are_all_dropped = false;
        }
    }
    return are_all_dropped;
}

bool PartPool::drop_one(const wire::PartName& name, bool is_forced) {
    std::unique_lock changing(changing_);
    const auto answer = agent_.ask(wire::PartAction::kDrop, wire::to_text(name), -1, is_forced ? wire::kForcedDrop : 0);
    if (answer.code == wire::PartAnswer::Code::kBusy && !is_forced) {
        return false;
    }
    std::unique_lock lock(mutex_);
    auto entry = held_.extract(name);
    lock.unlock();
    changing.unlock();
    std::optional<StateBuffer> buffer = entry ? std::move(entry.mapped().buffer) : std::nullopt;
    if (buffer && is_forced) {
        buffer->release();
    } else if (buffer) {
        give_back(name.index, std::move(*buffer));
    }
    return true;
}

bool PartPool::release_unused(wire::MemoryPressure pressure) {
    std::vector<StateBuffer> unused;
    std::unique_lock lock(mutex_);
    while (pressure != wire::MemoryPressure::kNone && !free_.empty()) {
        unused.push_back(std::move(free_.extract(free_.begin()).mapped()));
    }
    for (StateBuffer& buffer : std::exchange(replaced_, {})) {
        const bool stays = pressure != wire::MemoryPressure::kCritical && is_being_written(buffer);
        (stays ? replaced_ : unused).push_back(std::move(buffer));
    }
    lock.unlock();
    std::ranges::for_each(unused, &StateBuffer::release);
    return !unused.empty();
}

std::vector<wire::PartName> PartPool::held_in_memory() {
    const std::lock_guard lock(mutex_);
    std::vector<wire::PartName> names;
    for (const auto& [name, part] : held_) {
        if (part.may_be_in_memory) {
            names.push_back(name);
        }
    }
    return names;
}

bool PartPool::is_held(const wire::PartName& name) {
    const std::lock_guard lock(mutex_);
    return held_.contains(name);
}

// Returns the part's file if the agent still holds it in memory, and otherwise records that it has left memory. The
// agent must be asked, because another rank may have moved or dropped a part from an earlier round.
os::Fd PartPool::get_if_in_memory(const wire::PartName& name) {
    if (os::Fd file = agent_.get(name); is_memory_file(file.get())) {
        return file;
    }
    note_moved(name);
    return {};
}

void PartPool::note_moved(const wire::PartName& name) {
    const std::lock_guard lock(mutex_);
    if (const auto entry = held_.find(name); entry != held_.end()) {
        Held before = std::exchange(entry->second, {.may_be_in_memory = false});
        if (before.buffer) {
            replaced_.push_back(std::move(*before.buffer));
        }
    }
}

Result<bool> PartPool::move_to_disk(const wire::PartName& name, const std::atomic<bool>& is_cancelled) {
    const os::Fd from = get_if_in_memory(name);
    struct stat facts {};
    if (!from || ::fstat(from.get(), &facts) != 0) {
        return false;
    }
    const Result<os::Fd> to = create_overflow_file(agent_.directory());
    if (!to) {
        return unexpected(to.error());
    }
    const auto is_wanted = [this, &name, &is_cancelled](std::uint64_t /*bytes*/) {
        return !is_cancelled && is_held(name);
    };
    int error = os::copy_uncached(from.get(), to->get(), {0, static_cast<std::uint64_t>(facts.st_size)}, is_wanted);
    // A file server may report a full disk only when the data is synced.
    if (error == 0 && ::fdatasync(to->get()) != 0) {
        error = errno;
    }
    const std::lock_guard changing(changing_);
    // If the part was dropped during the copy, its buffer may have been overwritten, so the copy must not be used.
    if (!is_wanted(0) || !get_if_in_memory(name)) {
        return false;
    }
    if (error != 0) {
        return fail(std::generic_category().message(error));
    }
    agent_.hold(name, to->get());
    note_moved(name);
    return true;
}

bool PartPool::give_up(const wire::PartName& name) {
    return get_if_in_memory(name) && drop_one(name, true);
}

}  // namespace ddl::state
