#include "base/job_settings.hpp"

#include "base/cpu_list.hpp"

namespace ddl {
namespace {

struct ValueText {
    const JobSettings& job;

    std::string operator()(int JobSettings::*count) const {
        const bool is_automatic = count == &JobSettings::node_failure_limit && job.auto_failure_limit;
        return is_automatic ? "automatic" : std::to_string(job.*count);
    }
    std::string operator()(bool JobSettings::*is_on) const {
        if (is_on == &JobSettings::auto_backoff) {
            return (*this)(&JobSettings::restart_backoff);
        }
        if (is_on == &JobSettings::auto_hang_timeout) {
            return (*this)(&JobSettings::hang_timeout);
        }
        if (is_on == &JobSettings::auto_failure_limit) {
            return (*this)(&JobSettings::node_failure_limit);
        }
        const char* const on = is_on == &JobSettings::takeover ? "majority" : "on";
        return job.*is_on ? on : "off";
    }
    std::string operator()(Duration JobSettings::*time) const {
        if (time == &JobSettings::hang_timeout && job.auto_hang_timeout) {
            return job.*time > Duration::zero() ? "auto," + exact_seconds(job.*time) : "auto";
        }
        // The default crash-loop window is shown as "automatic", because it allows more rounds than a window of the
        // same length that the user has set.
        const bool is_window = time == &JobSettings::crash_loop_window && job.*time > Duration::zero();
        const bool is_automatic = job.auto_backoff && (is_window || time == &JobSettings::restart_backoff);
        return is_automatic ? "automatic" : exact_seconds(job.*time);
    }
    std::string operator()(std::optional<Duration> JobSettings::*member) const {
        const std::optional<Duration>& window = job.*member;
        return std::to_string(job.max_restarts) + (window ? " per " + exact_seconds(*window) : " for the whole job");
    }
    std::string operator()(std::vector<int> JobSettings::*numbers) const {
        return (job.*numbers).empty() ? "none" : cpu_list_text(job.*numbers);
    }
    std::string operator()(ScaleUp JobSettings::*choice) const {
        return std::string(kScaleUpNames.at(static_cast<std::size_t>(job.*choice)));
    }
};

}  // namespace

std::vector<SettingText> setting_texts(const JobSettings& settings) {
    std::vector<SettingText> texts;
    for_each_setting([&](auto member, const SettingInfo& info) {
        texts.push_back({info, ValueText{settings}(member)});
    });
    return texts;
}

std::string exact_seconds(Duration time) {
    std::string text = std::to_string(seconds(time));
    text.erase(text.find_last_not_of('0') + 1);
    return (text.ends_with('.') ? text.substr(0, text.size() - 1) : text) + " s";
}

}  // namespace ddl
