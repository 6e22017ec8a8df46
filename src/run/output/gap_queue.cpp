#include "run/output/gap_queue.hpp"

#include <algorithm>

namespace ddl::run {
namespace {

// Up to the first line's end, which is included; all of it if there is none.
std::size_t rest_of_line(std::string_view bytes) {
    const std::size_t newline = bytes.find('\n');
    return newline == std::string_view::npos ? bytes.size() : newline + 1;
}

}  // namespace

std::string gap_mark(MarkStyle style, os::WallTime when, std::uint64_t bytes, const std::string& why) {
    const std::string count = std::to_string(bytes);
    if (style == MarkStyle::kJson) {
        return R"({"event":"events_missing","time":")" + os::iso_time(when) + R"(","level":"warning","bytes":)" +
               count + R"(,"why":")" + why + "\"}\n";
    }
    return "[ddlaunch " + os::time_of_day(when) + ": " + count + " bytes are missing here: " + why + "]\n";
}

void GapQueue::add(std::string_view bytes) {
    if (gap_ && gap_->bytes == 0 && last_ != '\n' && gap_->rest < kMaxLine) {  // the line that had begun stays whole
        const std::string_view rest = bytes.substr(0, std::min(rest_of_line(bytes), kMaxLine - gap_->rest));
        gap_->rest += rest.size();
        keep(rest);
        bytes.remove_prefix(rest.size());
    }
    if (gap_ && gap_->ending && !bytes.empty()) {
        const std::string_view rest = bytes.substr(0, rest_of_line(bytes));
        leave_out(rest);
        gap_->rest += rest.size();
        bytes.remove_prefix(rest.size());
        if (gap_->last == '\n' || gap_->rest >= kMaxLine) {
            put_mark();
        }
    }
    if (gap_) {
        leave_out(bytes);
    } else {
        keep(bytes);
    }
}

void GapQueue::note_written(std::string_view bytes) {
    last_ = bytes.empty() ? last_ : bytes.back();
}

void GapQueue::take(std::size_t count) {
    taken_ += count;
    if (taken_ == waiting_.size()) {
        waiting_.clear();
        taken_ = 0;
    }
}

void GapQueue::begin_gap(os::WallTime when, const std::string& why) {
    if (!gap_) {
        gap_ = Gap{when, why, 0, 0, '\n', false};
    }
    gap_->ending = false;
}

void GapQueue::end_gap() {
    if (!gap_) {
        return;
    }
    if (gap_->bytes == 0) {
        gap_.reset();
    } else if (gap_->last == '\n') {
        put_mark();
    } else {
        gap_->ending = true;
        gap_->rest = 0;
    }
}

void GapQueue::finish() {
    if (gap_ && gap_->bytes > 0) {
        put_mark();
    }
    gap_.reset();
}

void GapQueue::lose(std::uint64_t bytes, os::WallTime when, const std::string& why) {
    if (bytes > 0) {
        begin_gap(when, why);
        gap_->bytes += bytes;
        missing_ += bytes;
        end_gap();
    }
}

void GapQueue::keep(std::string_view bytes) {
    if (!bytes.empty()) {
        waiting_ += bytes;
        last_ = bytes.back();
    }
}

void GapQueue::leave_out(std::string_view bytes) {
    if (!bytes.empty()) {
        gap_->bytes += bytes.size();
        gap_->last = bytes.back();
        missing_ += bytes.size();
    }
}

void GapQueue::put_mark() {
    const Gap gap = *gap_;
    gap_.reset();
    keep(last_ == '\n' ? "" : "\n");
    keep(gap_mark(style_, gap.when, gap.bytes, gap.why));
}

}  // namespace ddl::run
