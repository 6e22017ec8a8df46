// How a worker and its agent agree on the step that the worker stops after, by a few words that both see.
//
// The worker asks before each step; the agent may have an order for it: a step that is proposed (whoever gets there
// waits for what becomes of it) or agreed on. All functions are a few instructions and may run at the same time in both
// processes. What makes it safe is that each side first writes its own word and then reads the other's: either the
// worker sees the proposal, or the agent sees that the worker is there already and refuses it.
//
// Steps are up to 2^60. A worker need not ask about every step: it stops at the first one that is not before the
// order's, and so do all others that ask about the same steps.
//
// Each training of a program counts its steps anew. So an order names a *position*, which puts all steps of a later
// training behind those of an earlier one. If a training ends before the agreed step, the next stops at its first step.
#pragma once

#include <algorithm>
#include <atomic>
#include <cstdint>

namespace ddl::wire {

struct StepWords {
    std::atomic<std::uint64_t> asked;     // the worker's: the last step that it has asked about, plus 1; 0: none
    std::atomic<std::uint64_t> order;     // the agent's: a step, and below it kProposed or kAgreed; 0: none
    std::atomic<std::uint64_t> stop_by;   // the agent's: until when the worker may take its time; set before the order
    std::atomic<std::uint32_t> answered;  // the worker's: a StepAnswer; the agent clears it with a new order
    std::atomic<std::uint32_t> opened;    // the worker's: the number of trainings that it has opened in this round
    std::atomic<std::uint64_t> first;     // as `asked`, for the job's account; the agent clears it with a new round
    // The agent sets this before the order. If it is not 0, ranks make two more steps after their snapshot, so that the
    // resume has steps to repeat and compare.
    std::atomic<std::uint32_t> is_rehearsal;
    // The value that `opened` had when the worker last asked about a step. The agent clears both with a new round.
    std::atomic<std::uint32_t> training;
};

enum class StepAnswer : std::uint32_t { kNone, kStopped, kWentOn };
enum class StepWord { kGoOn, kWait, kStop };

namespace detail {
constexpr std::uint64_t kProposed = 1;
constexpr std::uint64_t kAgreed = 2;
constexpr unsigned kKindBits = 2;
}  // namespace detail

// Returns the position of a step of the training that the worker has asked about last.
[[nodiscard]] inline std::uint64_t position_of(const StepWords& words, std::uint64_t step) {
    constexpr unsigned kStepBits = 44;
    constexpr std::uint32_t kMaxTrainings = 1U << 16U;
    const std::uint64_t earlier_trainings = std::clamp(words.training.load(), 1U, kMaxTrainings) - 1;
    return (earlier_trainings << kStepBits) + step;
}

// Returns the position of the last step that the worker has asked about, or 0 if it has not asked. `training` is read
// before `asked` and written after it, so a race can only make the result too low, which costs a further proposal.
[[nodiscard]] inline std::uint64_t last_position(const StepWords& words) {
    const std::uint64_t first = position_of(words, 0);
    return first + std::max<std::uint64_t>(words.asked.load(), 1) - 1;
}

// ---- the worker -------------------------------------------------------------------------------------------------

// What holds for that step now.
[[nodiscard]] inline StepWord word_about(const StepWords& words, std::uint64_t step) {
    const std::uint64_t order = words.order.load(std::memory_order_seq_cst);
    if (order == 0 || position_of(words, step) < (order >> detail::kKindBits)) {
        return StepWord::kGoOn;
    }
    return (order & detail::kAgreed) != 0 ? StepWord::kStop : StepWord::kWait;
}

[[nodiscard]] inline StepWord ask_about(StepWords& words, std::uint64_t step) {
    words.asked.store(step + 1, std::memory_order_seq_cst);
    if (const std::uint32_t opened = words.opened.load(); opened != words.training.load()) {
        words.training.store(opened);
    }
    if (words.first.load(std::memory_order_relaxed) == 0) {
        words.first.store(step + 1, std::memory_order_release);
    }
    return word_about(words, step);
}

// ---- the agent --------------------------------------------------------------------------------------------------

// False: the worker is there or beyond already, or has never asked.
[[nodiscard]] inline bool propose_step(StepWords& words, std::uint64_t step) {
    words.answered.store(static_cast<std::uint32_t>(StepAnswer::kNone), std::memory_order_relaxed);
    words.order.store((step << detail::kKindBits) | detail::kProposed, std::memory_order_seq_cst);
    return words.asked.load(std::memory_order_seq_cst) != 0 && last_position(words) < step;
}

inline void agree_on_step(StepWords& words, std::uint64_t step, std::uint64_t stop_by) {
    words.stop_by.store(stop_by, std::memory_order_relaxed);
    words.order.store((step << detail::kKindBits) | detail::kAgreed, std::memory_order_seq_cst);
}

inline void withdraw_step(StepWords& words) {
    words.order.store(0, std::memory_order_seq_cst);
}

}  // namespace ddl::wire
