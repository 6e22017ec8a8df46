// Bytes on their way into a file that may take none for a while: what is kept, what is left out, and the mark that says
// so in the file itself.
//
// Used at both ends of the way: by FileStream in the agent and by copy_to_file in the file process. Pure. A gap begins
// and ends between two lines, so no line is torn; only one without an end (64 KiB) is cut. The caller decides when a
// gap begins and ends, and bounds what is kept outside of one.
#pragma once

#include <cstdint>
#include <optional>
#include <string>
#include <string_view>

#include "os/wall_clock.hpp"

namespace ddl::run {

enum class MarkStyle : std::uint8_t { kText, kJson };

// "[ddlaunch 18:05:21: 12345 bytes are missing here: No space left on device]" with a newline; kJson: an event.
[[nodiscard]] std::string gap_mark(MarkStyle style, os::WallTime when, std::uint64_t bytes, const std::string& why);

class GapQueue {
public:
    static constexpr std::size_t kMaxLine = 64 * 1024;

    explicit GapQueue(MarkStyle style = MarkStyle::kText) : style_(style) {
    }

    void add(std::string_view bytes);
    // Nothing waits, not even a gap for its mark: bytes may be written without coming here, if note_written() hears of
    // them.
    [[nodiscard]] bool idle() const {
        return waiting_.empty() && !gap_;
    }
    void note_written(std::string_view bytes);

    [[nodiscard]] std::string_view waiting() const {
        return std::string_view(waiting_).substr(taken_);
    }
    void take(std::size_t count);

    // From the next line on bytes are counted instead of kept. Within a gap: it goes on.
    void begin_gap(os::WallTime when, const std::string& why);
    // The mark comes as soon as a line begins.
    void end_gap();
    // Nothing comes any more: the mark comes now.
    void finish();
    // So many bytes that were taken already have not arrived.
    void lose(std::uint64_t bytes, os::WallTime when, const std::string& why);

    [[nodiscard]] bool in_gap() const {
        return gap_ && !gap_->ending;
    }
    [[nodiscard]] std::uint64_t missing() const {  // of all gaps
        return missing_;
    }

private:
    struct Gap {
        os::WallTime when;
        std::string why;
        std::uint64_t bytes = 0;
        std::size_t rest = 0;  // of the line that had begun before, or of the one in which the gap ends
        char last = '\n';
        bool ending = false;
    };

    void keep(std::string_view bytes);
    void leave_out(std::string_view bytes);
    void put_mark();

    MarkStyle style_;
    std::string waiting_;
    std::size_t taken_ = 0;  // of `waiting_`
    char last_ = '\n';       // of all that was kept
    std::optional<Gap> gap_;
    std::uint64_t missing_ = 0;
};

}  // namespace ddl::run
