// A job's status for a terminal: the table of `ddlaunch status`, and the text of the live line.
//
// Reads no clock and no terminal; times of day are in this machine's zone. Users' text cannot affect the terminal.
#pragma once

#include <cstddef>
#include <string>

#include "wire/job_status.hpp"

namespace ddl::run {

struct TableStyle {
    bool colour = false;
    std::size_t width = 0;   // text wraps, and the table leaves out columns that do not fit; 0: no limit
    std::size_t height = 0;  // if a row per rank does not fit: a row per node, troubled ones first; 0: no limit
    bool places = false;     // show where each rank was sampled
};

[[nodiscard]] std::string status_table(const wire::JobStatus& status, const TableStyle& style = {});

[[nodiscard]] std::string status_line(const wire::JobStatus& status);

}  // namespace ddl::run
