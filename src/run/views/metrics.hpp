// A job's status in Prometheus's text format, version 0.0.4.
//
// Pure; served by WebViews. docs/reference/outputs.md lists the metrics. No series comes twice, even if nodes share a
// name.
#pragma once

#include <string>

#include "wire/job_status.hpp"

namespace ddl::run {

[[nodiscard]] std::string metrics_text(const wire::JobStatus& status);

}  // namespace ddl::run
