// Every job-wide setting reaches the hello, the comparison and the debug log.
#include <gmock/gmock.h>

#include "core/rounds/admission.hpp"
#include "job_fixture.hpp"
#include "scenario/recorded.hpp"

namespace ddl::core {
namespace {

// Each differs from `job` in one setting.
std::vector<std::pair<SettingInfo, JobSettings>> variations_of(const JobSettings& job) {
    const Cases change{[](int& count) { ++count; },
                       [](bool& is_on) { is_on = !is_on; },
                       [](Duration& time) { time += std::chrono::milliseconds(1); },
                       [](std::optional<Duration>& window) { window = std::chrono::hours(1); },
                       [](std::vector<int>& codes) { codes.push_back(3); },
                       [](ScaleUp& when) {
                           when = ScaleUp::kNever;
                       }};
    std::vector<std::pair<SettingInfo, JobSettings>> all;
    for_each_setting([&](auto member, const SettingInfo& info) { change(all.emplace_back(info, job).second.*member); });
    return all;
}

wire::Notice notice_in(const CoordinatorEffect& effect) {
    return std::get<wire::Notice>(std::get<SendTo>(effect).message);
}

TEST(JobSettings, EachCrossesTheWireAndTheDebugLog) {
    for (const auto& [info, settings] : variations_of({})) {
        wire::Hello hello;
        hello.terms.adopt(settings);
        wire::MessageReader reader;
        reader.feed(wire::encode(hello));
        EXPECT_TRUE(std::get<wire::Hello>(reader.next()->value_or(wire::Beat())) == hello) << info.key;
        NodeSettings node;
        node.coordinator.terms = hello.terms;
        const auto back = scenario::recorded<StartRecord>(record_line(StartRecord{0, "", {}, node}));
        EXPECT_TRUE(back && back->settings.coordinator.terms == hello.terms) << info.key;
    }
}

TEST(JobSettings, EachDifferenceIsNamedAndOnlyAFewRefuseANode) {
    std::vector<std::string_view> refusing;
    for (const auto& [info, settings] : variations_of(job_of(2).settings.terms)) {
        Job job = job_of(2);
        wire::Hello hello;
        hello.terms = job.settings.terms;
        hello.terms.adopt(settings);
        std::string text = Admission().objection(job, hello).line();
        if (text.empty()) {
            Admission().correct_settings(job, PeerId{1}, settings);
            const wire::Notice notice = notice_in(job.effects.at(0));
            EXPECT_TRUE(notice.warning && notice.settings == JobSettings(job.settings.terms)) << info.key;
            text = notice.message.line();
        } else {
            refusing.push_back(info.key);
        }
        EXPECT_THAT(text, ::testing::HasSubstr(std::string(info.name)));
    }
    EXPECT_THAT(refusing, ::testing::ElementsAre("max_restarts", "hang_timeout_ns", "auto_hang_timeout",
                                                 "node_multiple", "snapshots", "lease_ns", "takeover"));
}

TEST(JobSettings, ANewHostTakesThoseOfTheSurvivors) {
    Job job = job_of(2);
    JobSettings first = job.settings.terms;
    Admission().adopt_settings(job, PeerId{1}, first);
    EXPECT_TRUE(job.effects.empty());
    first.no_restart_codes = {3, 4, 5};
    Admission().adopt_settings(job, PeerId{1}, first);
    EXPECT_EQ(job.settings.terms.no_restart_codes, first.no_restart_codes);
    ASSERT_EQ(job.effects.size(), 1U);
    EXPECT_EQ(
        notice_in(job.effects[0]).message.line(),
        "node n0 was started with other settings; the job keeps its own: --no-restart-exit-codes is 3-5, not none");
}

}  // namespace
}  // namespace ddl::core
