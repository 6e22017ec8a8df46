// Formats a job's status in Prometheus's text format, version 0.0.4.
//
// This code does no I/O; WebViews serves the text. docs/reference/outputs.md lists the metrics. No time series appears
// twice, even if nodes share a name.
#pragma once

#include <string>

#include "wire/job_status.hpp"

namespace ddl::run {

[[nodiscard]] std::string metrics_text(const wire::JobStatus& status);

}  // namespace ddl::run
