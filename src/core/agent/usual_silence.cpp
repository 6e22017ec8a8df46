#include "core/agent/usual_silence.hpp"

#include <algorithm>

namespace ddl::core {
namespace {

// Nobody wonders before.
constexpr Duration kShortest = std::chrono::seconds(60);
constexpr int kTimesTheLongest = 3;
// Who writes only while it starts says nothing about later: the gaps count once they cover this many limits.
constexpr int kLimitsSeen = 3;
constexpr int kGapsSeen = 10;

}  // namespace

void UsualSilence::begin_round(Instant now) {
    *this = UsualSilence();
    look_at_ = now + kShortest;
}

bool UsualSilence::heard(Instant now) {
    if (!look_at_ || now <= last_) {
        return false;
    }
    const Duration gap = now - last_;
    last_ = now;
    if (gaps_++ == 0) {
        began_ = now;
        return false;
    }
    longest_ = std::max(longest_, gap);
    if (!since_ || lasted_) {
        return false;
    }
    lasted_ = gap;
    look_at_ = now;
    return true;
}

Duration UsualSilence::limit() const {
    return std::max<Duration>(kShortest, kTimesTheLongest * longest_);
}

std::optional<UsualSilence::News> UsualSilence::look(Instant now) {
    if (lasted_) {
        const News news{true, *lasted_, {}};
        lasted_.reset();
        since_.reset();
        look_at_ = last_ + limit();
        return news;
    }
    const bool known = gaps_ > kGapsSeen && last_ - began_ >= kLimitsSeen * limit();
    const Duration silent = now - last_;
    if (since_ || !known || silent < limit()) {
        look_at_ = known && !since_ ? last_ + limit() : now + kShortest;
        return std::nullopt;
    }
    since_ = last_;
    look_at_ = now + kShortest;
    return News{false, silent, longest_};
}

}  // namespace ddl::core
