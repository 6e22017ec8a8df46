// One line of status on a terminal where nothing else has been printed for two seconds.
//
// Owned by Driver, if it runs in a terminal's foreground. The line lies to the right of the cursor, which stays where
// it is, and is erased in front of the next output. So it is shown only while all output passes through this process:
// not while workers have the terminal as their stdout. It also keeps away from an unfinished line, from a terminal
// that somebody reads or has set to raw mode, and for good from output that moves the cursor. Never blocks.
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

    void workers_start();  // before they do
    void wake();           // workers may have ended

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
    os::Fd terminal_;     // non-blocking, opened for the first line
    std::string eraser_;  // what takes the line away; empty: it is not there
    Instant last_output_;
    bool in_line_ = false;
    bool in_escape_ = false;
    bool asleep_ = false;
    bool given_up_ = false;
};

}  // namespace ddl::run
