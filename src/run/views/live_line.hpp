// Shows a one-line status on the terminal when nothing else has been printed for two seconds.
//
// Driver owns this object if it runs in a terminal's foreground. The line is drawn to the right of the cursor without
// moving it, and is erased before the next output. That works only while all output passes through this process, so the
// line is hidden while workers have the terminal as their stdout. It is also hidden after an unfinished line, and while
// a program reads the terminal or has set it to raw mode. Output that moves the cursor turns it off permanently. This
// class never blocks.
#pragma once

#include <functional>
#include <string>
#include <string_view>

#include "net/timer.hpp"
#include "os/fd.hpp"
#include "plan/launch_plan.hpp"
#include "run/output/console_output.hpp"
#include "wire/job_status.hpp"

namespace ddl::run {

class LiveLine {
public:
    [[nodiscard]] static bool is_wanted(const plan::LaunchPlan& plan);

    LiveLine(net::Loop& loop, ConsoleOutputs outputs, wire::StatusSource source,
             std::function<bool()> workers_have_stdout);
    ~LiveLine();
    LiveLine(const LiveLine&) = delete;
    LiveLine& operator=(const LiveLine&) = delete;

    void workers_start();  // Erases the line. Call this before workers are started.
    void wake();           // Resumes drawing if that is allowed again. Call this when workers may have ended.

private:
    [[nodiscard]] std::string make_way_for(std::string_view output);
    [[nodiscard]] bool is_barred() const;
    [[nodiscard]] bool may_draw();
    void look_in(Duration wait);
    void draw(const wire::JobStatus& status);
    void erase();

    ConsoleOutputs outputs_;
    wire::StatusSource source_;
    std::function<bool()> workers_have_stdout_;
    net::Timer timer_;
    os::Fd terminal_;     // A non-blocking descriptor of /dev/tty, opened when the line is first drawn.
    std::string eraser_;  // The bytes that erase the line. Empty while the line is not shown.
    Instant last_output_;
    bool in_line_ = false;
    bool in_escape_ = false;
    bool asleep_ = false;
    bool given_up_ = false;
};

}  // namespace ddl::run
