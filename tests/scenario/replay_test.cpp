#include "scenario/replay.hpp"

#include <gmock/gmock.h>
#include <gtest/gtest.h>

#include "base/unicode.hpp"
#include "scenario/recorded.hpp"

namespace ddl::scenario {
namespace {

using namespace std::chrono_literals;
using core::EventRecord;
using core::record_line;
using core::StartRecord;
using ::testing::HasSubstr;
using ::testing::StartsWith;

core::NodeSettings settings_with_everything() {
    core::NodeSettings settings;
    settings.agent.terms.job_id = "a \"quoted\"\nid\\ \x01";
    settings.agent.terms.max_nodes = 0;
    settings.agent.node.requested_rank = 0;
    settings.agent.node.role = "";
    settings.agent.ends_at = Instant(12345678901ns);
    settings.coordinator.node_names = {"x", "y, z]"};
    settings.endpoints = {{"n0", "i", "10.0.0.1", 5}, {}};
    settings.coordinator.terms.restart_backoff = -1500ms;
    settings.coordinator.terms.scale_up = ScaleUp::kNever;
    settings.shares_ports = true;
    return settings;
}

TEST(Record, SettingsComeBackAsTheyWere) {
    for (const core::NodeSettings& settings : {core::NodeSettings{}, settings_with_everything()}) {
        const std::string text = record_line(StartRecord{2, "r", Instant(1s), settings});
        const auto back = recorded<StartRecord>(text);
        ASSERT_TRUE(back) << back.error().message << "\n" << text;
        EXPECT_EQ(record_line(*back), text);
        EXPECT_EQ(back->settings.agent.terms, settings.agent.terms);
        EXPECT_EQ(back->settings.agent.node, settings.agent.node);
        EXPECT_EQ(back->settings.agent.ends_at, settings.agent.ends_at);
        EXPECT_EQ(back->settings.endpoints, settings.endpoints);
        EXPECT_EQ(back->settings.coordinator.node_names, settings.coordinator.node_names);
        EXPECT_EQ(back->settings.coordinator.terms, settings.coordinator.terms);
    }
}

template <std::size_t... I>
std::vector<core::NodeEvent> one_of_each(std::index_sequence<I...> /*all*/) {
    return {core::NodeEvent(std::variant_alternative_t<I, core::NodeEvent::Variant>())...};
}

template <std::size_t... I>
std::vector<core::AgentEvent> one_of_each_agents(std::index_sequence<I...> /*all*/) {
    return {core::AgentEvent(std::variant_alternative_t<I, core::AgentEvent::Variant>())...};
}

TEST(Record, EveryKindOfEventComesBack) {
    auto events = one_of_each(std::make_index_sequence<std::variant_size_v<core::NodeEvent::Variant>>{});
    for (auto& event : one_of_each_agents(std::make_index_sequence<std::variant_size_v<core::AgentEvent::Variant>>{})) {
        events.emplace_back(std::move(event));
    }
    wire::Death death;
    death.rank = 0;
    death.stderr_tail = {"", "x"};
    events.emplace_back(core::PortSaid{PeerId{3}, wire::Failed{{0, 1}, death}});
    events.emplace_back(core::AgentEvent(core::WorkerEnded{1, true, 9, false, true, "m", {"a", "b"}, "f", "l", 1ns}));
    for (const core::NodeEvent& event : events) {
        const std::string text = record_line(EventRecord{{}, event});
        const auto back = recorded<EventRecord>(text);
        ASSERT_TRUE(back) << text << ": " << back.error().message;
        EXPECT_EQ(back->event.index(), event.index()) << text;
        EXPECT_EQ(record_line(*back), text);
    }
}

TEST(Record, IsALineOfJsonThatNamesTheEvent) {
    EXPECT_EQ(record_line(EventRecord{Instant(61s), core::PortGone{PeerId{3}, "gr\u00FCn\n"}}),
              "{\"time_ns\":61000000000,\"event\":{\"PortGone\":{\"peer\":3,\"why\":\"gr\u00FCn\\n\"}}}\n");
}

TEST(Record, BytesThatAreNotUtf8Survive) {
    for (const std::string& bytes : {std::string("caf\xE9"), std::string("\0\xFF\n", 3), std::string("caf\\xe9")}) {
        const std::string text = record_line(EventRecord{{}, core::LinkDown{bytes}});
        EXPECT_TRUE(is_utf8(text)) << text;
        const auto back = recorded<EventRecord>(text);
        ASSERT_TRUE(back) << back.error().message;
        EXPECT_EQ(std::get<core::LinkDown>(back->event).why, bytes);
    }
}

TEST(Record, NumbersAreExact) {
    for (const Instant time : {Instant::min(), Instant(-1ns), Instant::max()}) {
        const auto back =
            recorded<EventRecord>(record_line(EventRecord{time, core::AgentEvent(core::WorkerWroteCheckpoint{~0ULL})}));
        ASSERT_TRUE(back) << back.error().message;
        EXPECT_EQ(back->time, time);
        EXPECT_EQ(std::get<core::WorkerWroteCheckpoint>(std::get<core::AgentEvent>(back->event)).generation, ~0ULL);
    }
}

TEST(Record, WhatIsNoRecordIsNamed) {
    for (const auto& [rest, error] : std::vector<std::pair<std::string, std::string>>{
             {R"(1,"event":{"NodeTime":)", "the line is not"},
             {R"(9223372036854775808,"event":{"NodeTime":{}}})", "field time_ns"},
             {R"(1,"event":{"Nothing":{}}})", "field event"},
             {R"(1,"event":{"LinkDown":{}}})", "field why"},
             {R"(1,"event":{"LinkDown":{"why":[256]}}})", "field why"}}) {
        const auto record = recorded<EventRecord>(R"({"time_ns":)" + rest);
        EXPECT_THAT(record ? "" : record.error().message, StartsWith(error)) << rest;
    }
}

// A node of its own: one worker, which ends well.
std::string record_of_a_job() {
    core::NodeSettings settings;
    settings.agent.terms.max_nodes = 1;
    settings.agent.node.name = "n0";
    settings.agent.node.incarnation = "i";
    settings.agent.hosts = true;
    settings.coordinator.terms = settings.agent.terms;
    Instant now(5s);
    core::Node node(settings, now);
    std::string text = record_line(StartRecord{2, "r", now, settings});
    const std::vector<core::AgentEvent> events = {core::StorePrepared{4711}, core::WorkerStarted{0, 17},
                                                  core::WorkerEnded{}, core::Swept{0, true, ""}};
    const auto step = [&](const core::NodeEvent& event) {
        now += 1ms;
        text += record_line(EventRecord{now, event});
        for (const core::NodeEffect& effect : node.step(event, now)) {
            text += record_line(core::EffectRecord{effect});
        }
    };
    step(core::OwnsEndpoint{});
    for (const core::AgentEvent& event : events) {
        step(event);
    }
    return text;
}

TEST(Replay, TheFirstDifferenceIsNamed) {
    const std::string start_workers = R"({"effect":{"StartWorkers":)";
    const std::string text = record_of_a_job();
    ASSERT_THAT(text, HasSubstr(start_workers));
    ASSERT_THAT(text, HasSubstr(R"({"effect":{"Finish":{"exit_code":0}}})"));
    EXPECT_TRUE(is_record(text));
    EXPECT_EQ(replay(text), std::nullopt);
    EXPECT_EQ(replay(text + R"({"time_ns":51)"), std::nullopt) << "the agent was killed";

    std::string changed = text;
    changed.replace(changed.find("\"world_size\":1"), 14, "\"world_size\":2");
    const auto difference = replay(changed);
    ASSERT_TRUE(difference);
    EXPECT_THAT(*difference, HasSubstr("\nnow: " + start_workers));

    std::string shorter = text;
    const std::size_t effect = shorter.find(start_workers);
    shorter.erase(effect, shorter.find('\n', effect) + 1 - effect);
    EXPECT_THAT(replay(shorter).value_or(""), HasSubstr("now also: " + start_workers));
    const std::string extra = record_line(core::EffectRecord{core::MayLeave{}});
    EXPECT_THAT(replay(text + extra).value_or(""), HasSubstr(extra + "now: nothing"));
    EXPECT_THAT(replay(text.substr(text.find('\n') + 1)).value_or(""), StartsWith("1: "));
}

}  // namespace
}  // namespace ddl::scenario
