// Formats a job's status for a terminal: the table of `ddlaunch status`, and the one-line status of LiveLine.
//
// This code reads no clock and no terminal. Times of day are in this machine's time zone. Control characters in text
// from users are escaped, so they cannot affect the terminal.
#pragma once

#include <cstddef>
#include <string>

#include "wire/job_status.hpp"

namespace ddl::run {

struct TableStyle {
    bool colour = false;
    // The terminal's width, or 0 for no limit. Text is wrapped, and the table leaves out columns that do not fit.
    std::size_t width = 0;
    // The terminal's height, or 0 for no limit. If a row per rank does not fit, the table has a row per node, with the
    // nodes that have problems first.
    std::size_t height = 0;
    bool places = false;  // Whether to show, below each rank, the stacks in which it was sampled.
};

[[nodiscard]] std::string status_table(const wire::JobStatus& status, const TableStyle& style = {});

[[nodiscard]] std::string status_line(const wire::JobStatus& status);

}  // namespace ddl::run
