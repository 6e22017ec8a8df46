// The text of a training's record, and the arguments that go into it.
#include <gmock/gmock.h>

#include "base/text.hpp"
#include "state/format/record.hpp"
#include "state/training/arguments.hpp"
#include "state/training/launch_facts.hpp"

namespace ddl::state {
namespace {

TrainingRecord sample_record() {
    return {{.named_by = NamedBy::kCommand,
             .arguments = {"train.py", "", "two\nlines\r", "back\\n", "checksum=1"},
             .files = {{"a b.py", "__main__", "17"}, {"c.yaml"}}},
            {.key = wire::TrainingKey{UINT64_MAX}, .has_ended = true},
            "{\"notes\": \"\xff\"}"};
}

TEST(TrainingRecord, ComesBackFromItsTextAlsoWithWindowsLineEnds) {
    const std::string text = encode_training_record(sample_record());
    EXPECT_EQ(decode_training_record(text).value(), sample_record());
    std::string copied;
    for (const char c : text) {
        copied += c == '\n' ? std::string("\r\n") : std::string(1, c);
    }
    EXPECT_EQ(decode_training_record(copied).value(), sample_record());
}

// Written by release 0.4.0. Every later release must read it.
constexpr std::string_view kStoredRecord = R"(ddlaunch training record, format 1
named_by=1
identity=seed 1
model=
call=0
checkpoint=
arguments=3
arguments=steps.py
arguments=--lr
arguments=0.1
files=0
outputs=0
job=
requeues=0
array_task=
key=14618339358832287749
launch=3749429367073511789
used_at=1798733182345
has_twin=0
has_ended=0
has_successor=0
abandoned_run=0
went_back_run=0
went_back_to=0
resumed_step=0
resumes=0
remarks=
checksum=05f140b60131b6e4
)";

TEST(TrainingRecord, OfFormat1StillOpens) {
    const Result<TrainingRecord> record = decode_training_record(kStoredRecord);
    ASSERT_TRUE(record) << record.error().message;
    EXPECT_EQ(record->description.identity, "seed 1");
    EXPECT_THAT(record->description.arguments, ::testing::ElementsAre("steps.py", "--lr", "0.1"));
    EXPECT_EQ(record->history.key, 14618339358832287749U);
    EXPECT_TRUE(is_before_0_8(record->profile));
}

TEST(TrainingRecord, OfAnEarlierReleaseStillShowsWhetherItHasSiblings) {
    const auto profile_with = [](const std::string& lines) {
        const std::string body = "ddlaunch training record, format 1\n" + lines;
        return decode_training_record(body + "checksum=" + digest(body) + "\n").value().profile;
    };
    EXPECT_EQ(profile_with("call=0\ntraits=7\ndistinctions=0\n"), Profile());
    EXPECT_EQ(profile_with("call=1\n"), Profile{.has_siblings = true});
    EXPECT_EQ(profile_with("traits=9\ndistinctions=1\n"), (Profile{.has_siblings = true, .keeps_seed = true}));
}

TEST(TrainingRecord, AnyCutOrChangedByteIsNoticed) {
    const std::string text = encode_training_record(sample_record());
    for (std::size_t at = 0; at + 1 < text.size(); ++at) {
        std::string changed = text;
        changed[at] = static_cast<char>(changed[at] ^ 1);
        EXPECT_FALSE(decode_training_record(changed)) << at;
        EXPECT_FALSE(decode_training_record(text.substr(0, at))) << at;
    }
    EXPECT_THAT(decode_training_record("ddlaunch training record, format 2\n").error().message,
                ::testing::HasSubstr("later release"));
}

TEST(TrainingRecord, ArgumentsForPlacementAndSecretsStayOut) {
    EXPECT_THAT(
        comparable_arguments(
            {"t.py", "--local-rank=0", "--world_size", "8", "--rank", "4", "--num-nodes=5", "--resume", "a.pt"}, {"8"}),
        ::testing::ElementsAre("t.py", "--rank", "4", "--num-nodes=5", "--resume", "a.pt"));
    const auto hidden = comparable_arguments({"--hub_token", "hf_abc", "db.password=hunter2", "--max-tokens=5"}, {"8"});
    EXPECT_THAT(command_text(hidden), ::testing::MatchesRegex(R"(--hub_token \*+ db.password=\*+ --max-tokens=5)"));
    EXPECT_NE(comparable_arguments({"--pad-token=a"}, {"8"}), comparable_arguments({"--pad-token=b"}, {"8"}));
}

TEST(TrainingRecord, HiddenArgumentsAreComparedLikeOthers) {
    const auto launch = [](const std::string& value) {
        return Description{.arguments = comparable_arguments({"t.py", "--cache_key", value}, {})};
    };
    const Description first = launch("a-20260101-120000");
    EXPECT_THAT(first.arguments.back(), ::testing::StartsWith("***"));
    EXPECT_EQ(recorded_description(first), first);
    const TrainingRecord record{.description = first, .profile = {.command_digest = 1}};
    EXPECT_TRUE(are_same_arguments(record, launch("a-20260101-120000")));
    EXPECT_FALSE(are_same_arguments(record, launch("a-20260102-130000")));
}

}  // namespace
}  // namespace ddl::state
