// The worker's side of wire/progress_page.hpp.

#include "ddlaunch/progress.hpp"

#include <pthread.h>
#include <sys/syscall.h>
#include <unistd.h>

#include <ctime>

#include <algorithm>
#include <string_view>
#include <utility>

#include "ddlaunch/ddlaunch.h"
#include "worker/agent_link.hpp"
#include "worker/rounds.hpp"

namespace ddlaunch {
namespace {

using ddl::wire::kDeepestSection;
using ddl::wire::kMostThreads;
using ddl::wire::OpenSections;
using ddl::wire::ProgressPage;
using ddl::wire::SectionRecord;
using std::memory_order_acquire;
using std::memory_order_relaxed;
using std::memory_order_release;

constexpr std::size_t kHeartbeats = 0;  // the place of the time between heartbeats
constexpr std::size_t kNoSlot = kMostThreads;

// A thread has one from its first call until it ends.
struct Slot {
    std::atomic<bool> taken{false};
    std::atomic<bool> expects_heartbeats{false};
    std::atomic<std::size_t> record{0};  // of its heartbeats
    std::atomic<std::int64_t> limit_outside_rounds{0};
};

struct ThisThread {
    std::size_t slot = kNoSlot;
    std::size_t depth = 0;  // of its sections
    std::size_t beats_for = kNoSlot;
};

std::array<Slot, kMostThreads> slots;
thread_local ThisThread this_thread;
std::atomic<bool> in_round{false};
// Of a thread that expects heartbeats and has sent none itself: it may have left the training to another thread.
std::atomic<std::size_t> delegated{kNoSlot};

// The coarse clock costs a tenth of the fine one, and its 4 ms matter to no limit.
std::uint64_t now() noexcept {
    timespec time{};
    ::clock_gettime(CLOCK_MONOTONIC_COARSE, &time);
    return static_cast<std::uint64_t>(time.tv_sec) * 1000 + static_cast<std::uint64_t>(time.tv_nsec) / 1'000'000;
}

bool is_called(const SectionRecord& record, std::string_view name) noexcept {
    std::size_t at = 0;
    while (at < name.size() && record.name[at].load(memory_order_acquire) == name[at]) {
        ++at;
    }
    return at == name.size() && (at == record.name.size() || record.name[at].load(memory_order_relaxed) == '\0');
}

// The first byte comes last, so that no other thread takes half a name for its own.
bool name_if_free(SectionRecord& record, std::string_view name) noexcept {
    char first = record.name[0].load(memory_order_relaxed);
    if (first != '\0' || !record.name[0].compare_exchange_strong(first, '\1')) {
        return false;
    }
    for (std::size_t i = name.size(); i-- > 0;) {
        record.name[i].store(name[i], memory_order_release);
    }
    return true;
}

// The record of that name; the last one is for all names for which there is no room.
std::size_t record_of(ProgressPage& page, std::string_view name) noexcept {
    name = name.substr(0, ddl::wire::kSectionNameBytes - 1);
    for (std::size_t index = 1; index < page.sections.size() - 1; ++index) {
        if (is_called(page.sections[index], name) || name_if_free(page.sections[index], name)) {
            return index;
        }
    }
    name_if_free(page.sections.back(), "(one of many)");
    return page.sections.size() - 1;
}

void set_limit(ProgressPage& page, std::size_t index, std::chrono::milliseconds limit) noexcept {
    const std::uint64_t wanted = limit == kLearnedLimit
                                     ? ddl::wire::kLearnedLimit
                                     : static_cast<std::uint64_t>(std::max<std::int64_t>(limit.count(), 0));
    std::atomic<std::uint64_t>& known = page.sections[index].limit;
    const std::uint64_t before = known.load(memory_order_relaxed);
    if (before == wanted) {
        return;
    }
    known.store(wanted, memory_order_release);
    if (wanted != 0 && (before == 0 || wanted < before || wanted == ddl::wire::kLearnedLimit)) {
        ddl::worker::tell_of_limit(page);
    }
}

void begin(std::atomic<std::uint64_t>& place, std::size_t index) noexcept {
    place.store(ddl::wire::open_section(index, now()), memory_order_release);
}

// Notes what a section, or the time since its last heartbeat, has taken.
void note(ProgressPage& page, std::uint64_t open) noexcept {
    if (open == 0) {
        return;
    }
    SectionRecord& record = page.sections[ddl::wire::record_of_open(open)];
    const std::uint64_t count = record.count.load(memory_order_relaxed);
    const std::uint64_t end = now();
    const std::uint64_t taken = end - ddl::wire::since_of_open(open);
    record.times[count % record.times.size()].store(static_cast<std::uint32_t>(taken), memory_order_relaxed);
    record.count.store(count + 1, memory_order_relaxed);
    page.ends[ddl::wire::record_of_open(open)].note(count + 1, end);
}

// Record 0 is for the heartbeats of slot 0. Those of other slots take one of the names.
void set_heartbeat_limit(ProgressPage& page, std::size_t slot, std::chrono::milliseconds limit) noexcept {
    const bool expects = limit.count() != 0;
    if (expects && slot != 0) {
        const std::array<char, 2> name{'\2', static_cast<char>('0' + slot)};
        slots[slot].record = record_of(page, {name.data(), name.size()});
    }
    if (slots[slot].expects_heartbeats.exchange(expects) || expects) {
        set_limit(page, slots[slot].record, limit);
    }
    if (!expects) {
        delegated.compare_exchange_strong(slot, kNoSlot);
    }
}

// All but the outermost `kept`.
void close_sections(OpenSections& open, std::size_t kept) noexcept {
    for (std::size_t place = kept + 1; place < open.size(); ++place) {
        open[place].store(0, memory_order_release);
    }
}

void free_slot(void* /*key's value*/) noexcept {
    const std::size_t slot = std::exchange(this_thread, {}).slot;
    ProgressPage& page = ddl::worker::progress_page();
    page.open_in(slot)[kHeartbeats] = 0;
    close_sections(page.open_in(slot), 0);
    set_heartbeat_limit(page, slot, {});
    std::int32_t id = page.thread_ids[slot];
    page.thread.compare_exchange_strong(id, 0);
    slots[slot].limit_outside_rounds = 0;
    slots[slot].taken = false;
}

// The last slot is kept for the main thread. It frees none in exit(), where it may hang as well as anywhere.
void take_slot(ProgressPage& page, ThisThread& thread) noexcept {
    static pthread_key_t key;
    static const bool has_key = ::pthread_key_create(&key, free_slot) == 0;
    const auto id = static_cast<pid_t>(::syscall(SYS_gettid));
    const std::size_t usable = id == ::getpid() ? kMostThreads : kMostThreads - 1;
    for (std::size_t slot = 0; has_key && slot < usable; ++slot) {
        if (!slots[slot].taken.exchange(true)) {
            thread.slot = slot;
            page.thread_ids[slot] = id;
            if (page.thread == 0 || id == ::getpid()) {
                page.thread = id;
            }
            ::pthread_setspecific(key, &thread);
            return;
        }
    }
}

bool has_slot(ProgressPage& page, ThisThread& thread) noexcept {
    if (thread.slot == kNoSlot && thread.depth == 0) {
        take_slot(page, thread);
    }
    return thread.slot != kNoSlot;
}

bool stands_in(const ThisThread& thread) noexcept {
    return thread.beats_for != kNoSlot && thread.beats_for == delegated.load(memory_order_relaxed);
}

void await_heartbeat(ProgressPage& page, std::size_t slot) noexcept {
    if (slot == 0 || slots[slot].expects_heartbeats) {
        begin(page.open_in(slot)[kHeartbeats], slots[slot].record);
    }
}

void enter(const char* name, std::chrono::milliseconds limit) noexcept {
    ProgressPage& page = ddl::worker::progress_page();
    ThisThread& thread = this_thread;
    const bool watched = has_slot(page, thread);
    if (++thread.depth >= kDeepestSection || !watched) {
        return;
    }
    const std::size_t index = record_of(page, name == nullptr || *name == '\0' ? "(no name)" : name);
    set_limit(page, index, limit);
    begin(page.open_in(thread.slot)[thread.depth], index);
    if (stands_in(thread)) {
        page.open_in(thread.beats_for)[kHeartbeats].store(0, memory_order_release);
    }
}

void leave() noexcept {
    ThisThread& thread = this_thread;
    if (thread.depth == 0) {
        return;
    }
    const std::size_t place = thread.depth--;
    if (place >= kDeepestSection || thread.slot == kNoSlot) {
        return;
    }
    ProgressPage& page = ddl::worker::progress_page();
    OpenSections& open = page.open_in(thread.slot);
    // Before the section ends, or the agent could see the heartbeat from before it.
    if (place == 1 && stands_in(thread)) {
        await_heartbeat(page, thread.beats_for);
    } else if (place == 1 && open[kHeartbeats].load(memory_order_relaxed) != 0) {
        await_heartbeat(page, thread.slot);
    }
    note(page, open[place].load(memory_order_relaxed));
    open[place].store(0, memory_order_release);
}

}  // namespace

void heartbeat() noexcept {
    ProgressPage& page = ddl::worker::progress_page();
    ThisThread& thread = this_thread;
    if (!has_slot(page, thread)) {
        return;
    }
    if (std::size_t slot = thread.slot; slot == delegated.load(memory_order_relaxed)) {
        delegated.compare_exchange_strong(slot, kNoSlot);
    }
    if (thread.depth > 0) {
        std::atomic<std::uint64_t>& place = page.open_in(thread.slot)[std::min(thread.depth, kDeepestSection - 1)];
        if (const std::uint64_t open = place.load(memory_order_relaxed); open != 0) {
            note(page, open);
            begin(place, ddl::wire::record_of_open(open));
        }
        return;
    }
    thread.beats_for = slots[thread.slot].expects_heartbeats ? kNoSlot : delegated.load(memory_order_relaxed);
    const std::size_t slot = thread.beats_for == kNoSlot ? thread.slot : thread.beats_for;
    note(page, page.open_in(slot)[kHeartbeats].load(memory_order_relaxed));
    await_heartbeat(page, slot);
}

void expect_heartbeats(std::chrono::milliseconds within) noexcept {
    ProgressPage& page = ddl::worker::progress_page();
    ThisThread& thread = this_thread;
    if (!has_slot(page, thread)) {
        return;
    }
    const std::size_t slot = stands_in(thread) ? thread.beats_for : thread.slot;
    if (within.count() != 0 && !slots[slot].expects_heartbeats) {
        std::size_t nobody = kNoSlot;
        delegated.compare_exchange_strong(nobody, slot);
    }
    if (!in_round || within.count() == 0) {
        slots[slot].limit_outside_rounds = within.count();
    }
    page.open_in(slot)[kHeartbeats].store(0, memory_order_release);
    set_heartbeat_limit(page, slot, within);
    if (within.count() != 0) {
        await_heartbeat(page, slot);
    }
}

Section::Section(const char* name, std::chrono::milliseconds limit) noexcept {
    enter(name, limit);
}

Section::~Section() {
    leave();
}

}  // namespace ddlaunch

namespace ddl::worker {

RoundLimits::RoundLimits() noexcept : outer_sections_(ddlaunch::this_thread.depth) {
    ddlaunch::in_round = true;
}

RoundLimits::~RoundLimits() {
    using namespace ddlaunch;
    in_round = false;
    this_thread.depth = std::min(this_thread.depth, outer_sections_);
    ProgressPage& page = progress_page();
    for (std::size_t slot = 0; slot < kMostThreads; ++slot) {
        const std::chrono::milliseconds limit(slots[slot].limit_outside_rounds.load());
        if (done_ && limit.count() != 0) {
            await_heartbeat(page, slot);
        } else {
            page.open_in(slot)[kHeartbeats] = 0;
        }
        set_heartbeat_limit(page, slot, limit);
        if (slot == this_thread.slot || !done_) {
            close_sections(page.open_in(slot), slot == this_thread.slot ? this_thread.depth : 0);
        }
    }
}

}  // namespace ddl::worker

extern "C" {

void ddl_heartbeat(void) {
    ddlaunch::heartbeat();
}

void ddl_expect_heartbeats(int64_t within_ms) {
    ddlaunch::expect_heartbeats(std::chrono::milliseconds(within_ms));
}

void ddl_section_enter(const char* name, int64_t limit_ms) {
    ddlaunch::enter(name, std::chrono::milliseconds(limit_ms));
}

void ddl_section_leave(void) {
    ddlaunch::leave();
}

}  // extern "C"
