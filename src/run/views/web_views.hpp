// --metrics-port and --status-page: the job's status over HTTP.
//
// Owned by Driver, if one of them is asked for. The job is asked only when a client waits, and once a second at most,
// however many clients there are. Nothing here can change the job; a port that cannot be had is a warning.
#pragma once

#include <optional>
#include <string>
#include <string_view>

#include "net/web_server.hpp"
#include "plan/launch_plan.hpp"
#include "run/output/console.hpp"
#include "wire/job_status.hpp"

namespace ddl::run {

extern const std::string_view kStatusPage;  // status_page.html

class WebViews {
public:
    // A wire::StatusSource with the ranks' figures, and with stack samples of that window unless it is zero.
    using Source = std::function<void(std::function<void(const wire::JobStatus&)> done, Duration window)>;

    WebViews(net::Loop& loop, const plan::ViewPlan& plan, Source source, const Console& console);

private:
    using Answer = net::WebServer::Answer;

    [[nodiscard]] Answer answer(const std::string& path, bool with_page);
    void take(const wire::JobStatus& status);

    Source source_;
    std::optional<Instant> page_seen_at_;
    bool asking_ = false;
    std::optional<wire::JobStatus> status_;  // while it is fresh
    Answer metrics_;                         // of status_, once somebody has wanted it
    Answer json_;                            // likewise
    net::Timer expiry_;
    net::WebServer metrics_server_;
    net::WebServer page_server_;
};

}  // namespace ddl::run
