#include "run/views/web_views.hpp"

#include <utility>

#include "base/text.hpp"
#include "os/clock.hpp"
#include "run/views/metrics.hpp"
#include "run/views/view_text.hpp"

namespace ddl::run {
namespace {

constexpr auto kStatusLifetime = std::chrono::seconds(1);
constexpr Duration kPageWindow = std::chrono::seconds(10);

net::WebServer::Answer web_answer(std::string_view type, std::string body, std::string_view status = "200 OK") {
    return std::make_shared<const wire::HttpAnswer>(wire::HttpAnswer{status, type, std::move(body)});
}

}  // namespace

WebViews::WebViews(net::Loop& loop, const plan::ViewPlan& plan, Source source, const Console& console)
    : source_(std::move(source)),
      expiry_(loop),
      metrics_server_(loop, [this](const std::string& path) { return answer(path, false); }),
      page_server_(loop, [this](const std::string& path) { return answer(path, true); }) {
    const auto open = [&console](net::WebServer& server, const plan::Endpoint& at, const char* flag, const char* note) {
        const std::string address = at.host.empty() ? "127.0.0.1" : at.host;
        if (const Result<std::uint16_t> port = server.listen(address, at.port)) {
            console.note(filled(note, {host_and_port(address, *port)}));
        } else {
            console.warn(filled("{}: {}; the job continues without serving this port", {flag, port.error().message}));
        }
    };
    if (plan.page) {
        open(page_server_, *plan.page, "--status-page", "status page: http://{}/");
    }
    if (plan.metrics && (plan.metrics != plan.page || plan.metrics->port == 0)) {
        open(metrics_server_, *plan.metrics, "--metrics-port", "metrics: http://{}/metrics");
    }
}

WebViews::Answer WebViews::answer(const std::string& path, bool with_page) {
    if (with_page && path == "/") {
        return web_answer("text/html; charset=utf-8", std::string(kStatusPage));
    }
    // The health check asks no other node, so that a liveness probe never kills this pod for another pod's trouble.
    if (path == "/healthz") {
        return web_answer("text/plain", "ok\n");
    }
    const bool is_json = with_page && path == "/status.json";
    if (!is_json && path != "/metrics") {
        return web_answer("text/plain", with_page ? "try /, /status.json or /metrics\n" : "try /metrics\n",
                          "404 Not Found");
    }
    if (is_json) {
        page_seen_at_ = os::now();
    }
    if (!status_) {
        if (!std::exchange(asking_, true)) {
            // Sample stacks only while the status page is open. A metrics scraper polls all day and must not cause
            // sampling.
            const bool samples = page_seen_at_ && os::now() - *page_seen_at_ < kPageWindow;
            source_([this](const wire::JobStatus& status) { take(status); }, samples ? kPageWindow : Duration::zero());
        }
        return nullptr;
    }
    Answer& kept = is_json ? json_ : metrics_;
    if (!kept) {
        kept = is_json ? web_answer("application/json", wire::status_json(*status_))
                       : web_answer("text/plain; version=0.0.4; charset=utf-8", metrics_text(*status_));
    }
    return kept;
}

void WebViews::take(const wire::JobStatus& status) {
    asking_ = false;
    status_.emplace(status);
    metrics_server_.answer_waiting();
    page_server_.answer_waiting();
    expiry_.start(kStatusLifetime, [this] {
        status_.reset();
        metrics_.reset();
        json_.reset();
    });
}

}  // namespace ddl::run
