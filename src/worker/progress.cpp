// The worker's side of wire/progress_page.hpp.

#include "ddlaunch/progress.hpp"

#include <sys/syscall.h>
#include <unistd.h>

#include <ctime>

#include <algorithm>
#include <string_view>

#include "ddlaunch/ddlaunch.h"
#include "worker/agent_link.hpp"

namespace ddlaunch {
namespace {

using ddl::wire::ProgressPage;
using ddl::wire::SectionRecord;
using std::memory_order_acquire;
using std::memory_order_relaxed;
using std::memory_order_release;

constexpr std::size_t kHeartbeats = 0;  // the record and the place of the time between heartbeats

thread_local pid_t this_thread = 0;              // its address tells threads apart; once in sections, its number
std::atomic<const pid_t*> in_sections{nullptr};  // the thread that is; null: none
std::size_t depth = 0;                           // its sections

// The coarse clock costs a tenth of the fine one, and its 4 ms matter to no limit.
std::uint64_t now() noexcept {
    timespec time{};
    ::clock_gettime(CLOCK_MONOTONIC_COARSE, &time);
    return static_cast<std::uint64_t>(time.tv_sec) * 1000 + static_cast<std::uint64_t>(time.tv_nsec) / 1'000'000;
}

bool is_called(const SectionRecord& record, std::string_view name) noexcept {
    std::size_t at = 0;
    while (at < name.size() && record.name[at].load(memory_order_relaxed) == name[at]) {
        ++at;
    }
    return at == name.size() && (at == record.name.size() || record.name[at].load(memory_order_relaxed) == '\0');
}

// The record of that name; the last one is for all names for which there is no room.
std::size_t record_of(ProgressPage& page, std::string_view name) noexcept {
    name = name.substr(0, ddl::wire::kSectionNameBytes - 1);
    std::size_t index = kHeartbeats + 1;
    while (index < page.sections.size() - 1 && page.sections[index].name[0].load(memory_order_relaxed) != '\0') {
        if (is_called(page.sections[index], name)) {
            return index;
        }
        ++index;
    }
    SectionRecord& record = page.sections[index];
    const std::string_view text = index < page.sections.size() - 1 ? name : "(one of many)";
    for (std::size_t i = 0; i < text.size(); ++i) {
        record.name[i].store(text[i], memory_order_relaxed);
    }
    return index;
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

void begin(ProgressPage& page, std::size_t place, std::size_t index) noexcept {
    page.open[place].store(ddl::wire::open_section(index, now()), memory_order_release);
}

// Notes what a section, or the time since its last heartbeat, has taken.
void note(ProgressPage& page, std::uint64_t open) noexcept {
    SectionRecord& record = page.sections[ddl::wire::record_of_open(open)];
    const std::uint64_t count = record.count.load(memory_order_relaxed);
    const std::uint64_t taken = now() - ddl::wire::since_of_open(open);
    record.times[count % record.times.size()].store(static_cast<std::uint32_t>(taken), memory_order_relaxed);
    record.count.store(count + 1, memory_order_relaxed);
}

void enter(const char* name, std::chrono::milliseconds limit) noexcept {
    const pid_t* nobody = nullptr;
    if (!in_sections.compare_exchange_strong(nobody, &this_thread, memory_order_acquire) && nobody != &this_thread) {
        return;
    }
    ProgressPage& page = ddl::worker::progress_page();
    if (this_thread == 0) {
        this_thread = static_cast<pid_t>(::syscall(SYS_gettid));
    }
    page.thread.store(this_thread, memory_order_relaxed);
    const std::size_t index = record_of(page, name == nullptr || *name == '\0' ? "(no name)" : name);
    set_limit(page, index, limit);
    if (++depth < page.open.size()) {
        begin(page, depth, index);
    }
}

void leave() noexcept {
    if (in_sections.load(memory_order_relaxed) != &this_thread) {
        return;
    }
    ProgressPage& page = ddl::worker::progress_page();
    if (depth < page.open.size()) {
        note(page, page.open[depth].load(memory_order_relaxed));
        page.open[depth].store(0, memory_order_release);
    }
    if (--depth > 0) {
        return;
    }
    if (page.open[kHeartbeats].load(memory_order_relaxed) != 0) {
        begin(page, kHeartbeats, kHeartbeats);
    }
    in_sections.store(nullptr, memory_order_release);
}

}  // namespace

void heartbeat() noexcept {
    const pid_t* const owner = in_sections.load(memory_order_relaxed);
    if (owner != nullptr && owner != &this_thread) {
        return;
    }
    ProgressPage& page = ddl::worker::progress_page();
    const std::size_t place = owner == nullptr ? kHeartbeats : std::min(depth, page.open.size() - 1);
    const std::uint64_t open = page.open[place].load(memory_order_relaxed);
    if (open != 0) {
        note(page, open);
    }
    begin(page, place, open == 0 ? kHeartbeats : ddl::wire::record_of_open(open));
}

void expect_heartbeats(std::chrono::milliseconds within) noexcept {
    ProgressPage& page = ddl::worker::progress_page();
    if (within.count() != 0) {
        begin(page, kHeartbeats, kHeartbeats);
    } else {
        page.open[kHeartbeats].store(0, memory_order_release);
    }
    set_limit(page, kHeartbeats, within);
}

Section::Section(const char* name, std::chrono::milliseconds limit) noexcept {
    enter(name, limit);
}

Section::~Section() {
    leave();
}

}  // namespace ddlaunch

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
