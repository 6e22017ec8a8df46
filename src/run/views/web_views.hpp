// Serves the job's status over HTTP, for --metrics-port and --status-page.
//
// Driver owns this object if either option is given. The status is collected only when a client waits for it, and at
// most once a second, however many clients there are. No request can change the job. If a port cannot be opened, the
// job continues with a warning.
#pragma once

#include <optional>
#include <string>
#include <string_view>

#include "net/web_server.hpp"
#include "plan/launch_plan.hpp"
#include "run/output/console.hpp"
#include "wire/job_status.hpp"

namespace ddl::run {

extern const std::string_view kStatusPage;  // The contents of status_page.html.

class WebViews {
public:
    // Collects the job's status, including the ranks' resource use, and passes it to `done`, as a wire::StatusSource
    // does. Unless `window` is zero, the status also has stack samples over that time.
    using Source = std::function<void(std::function<void(const wire::JobStatus&)> done, Duration window)>;

    WebViews(net::Loop& loop, const plan::ViewPlan& plan, Source source, const Console& console);

private:
    using Answer = net::WebServer::Answer;

    [[nodiscard]] Answer answer(const std::string& path, bool with_page);
    void take(const wire::JobStatus& status);

    Source source_;
    std::optional<Instant> page_seen_at_;
    bool asking_ = false;
    std::optional<wire::JobStatus> status_;  // The cached status. It is cleared after a second.
    Answer metrics_;                         // The answer to /metrics, built from status_ on the first request.
    Answer json_;                            // The answer to /status.json, built from status_ on the first request.
    net::Timer expiry_;
    net::WebServer metrics_server_;
    net::WebServer page_server_;
};

}  // namespace ddl::run
