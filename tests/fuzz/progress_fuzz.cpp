// Arbitrary bytes as the memory of a worker: what is read of it is bounded, and so is what follows from it.
#include <algorithm>
#include <cstring>
#include <memory>

#include "core/agent/progress_judge.hpp"
#include "fuzz_target.hpp"
#include "wire/rank_status.hpp"

using namespace ddl;

extern "C" int LLVMFuzzerTestOneInput(const std::uint8_t* data, std::size_t size) {
    const auto page = std::make_unique<wire::ProgressPage>();
    std::memcpy(static_cast<void*>(page.get()), data, std::min(size, sizeof *page));
    const wire::Progress progress = wire::read_progress(*page);
    fuzz::promise(progress.open.size() < wire::kMostThreads * wire::kDeepestSection, "there is a deepest section");
    for (const wire::OpenSection& section : progress.open) {
        const auto escapes = static_cast<std::size_t>(std::count(section.name.begin(), section.name.end(), '\\'));
        fuzz::promise(section.name.size() <= wire::kSectionNameBytes + 3 * escapes,  // one byte may become "\x01"
                      "a name has a limit");
        fuzz::promise(section.times.size() <= wire::kSectionTimes, "there are so many times");
    }
    for (const wire::SectionTime& time : wire::read_section_times(*page, 1'000'000)) {
        fuzz::promise(time.mean >= Duration::zero() && time.deviation >= Duration::zero(), "times are not negative");
    }
    fuzz::promise(wire::read_steps_per_second(*page, 1'000'000).value_or(0) >= 0, "a rate is a number");
    const core::NodeProgress node{{{7, wire::read_step_count(*page)}}, {{0, 7, progress}}, 1'000'000, [](int) {
                                      return false;
                                  }};
    core::ProgressJudge judge(Duration::zero());
    judge.begin_round({}, Instant());
    const Instant now = judge.next_look();
    for (const core::Hung& hung : judge.look(node, now).hung) {
        fuzz::promise(now - hung.ago >= Instant(), "not before the round");
    }
    fuzz::promise(judge.next_look() > now, "nothing is looked at without a pause");
    return 0;
}
