// Samples, notes and findings. test_generated_native_resumes.py tries the comparison on whole trainings.
#include <gmock/gmock.h>

#include <cmath>
#include <numeric>

#include "state/check/finding.hpp"
#include "state/check/float_format.hpp"

namespace resume_check_test {

using namespace ddl::state;
using testing::HasSubstr;
using testing::Not;
using Kind = Finding::Kind;
using Floats = std::vector<float>;

Sample sample_of(const Floats& values, Moment moment, const TensorLabel& label, std::size_t tensors = 1) {
    const std::string_view bytes(reinterpret_cast<const char*>(values.data()), values.size() * sizeof(float));
    DeviceMemory memory;
    Sample sample = take_samples(std::vector(tensors, CheckedTensor{label, bytes}), memory).front();
    sample.moment = moment;
    return sample;
}

// Adds a tensor that begins as zeros.
void add(ResumeEvidence& evidence, const std::string& name, const Floats& earlier, const Floats& repeated,
         const std::string& type = "F32", Moment moment = Moment::kFirstStep) {
    evidence.earlier.push_back(sample_of(Floats(earlier.size()), Moment::kSnapshot, {name, name, type}));
    evidence.earlier.push_back(sample_of(earlier, moment, {name, name, type}));
    evidence.repeated.push_back(sample_of(repeated, moment, {name, name, type}));
}

ResumeEvidence with_weights(const Floats& repeated = {1, -2, 3}) {
    ResumeEvidence evidence;
    add(evidence, "weights", {1, -2, 3}, repeated);
    return evidence;
}

std::string line_of(const ResumeEvidence& evidence) {
    return predicate_of(judge_resume(evidence));
}

// Each tensor of the model is off by the given share of its change, with signs that follow no trend.
void add_model(ResumeEvidence& evidence, const Floats& deviations, float step_size = 1,
               Moment moment = Moment::kFirstStep) {
    for (std::size_t tensor = 0; tensor < deviations.size(); ++tensor) {
        Floats earlier;
        Floats repeated;
        for (int index = 0; index < 32; ++index) {
            earlier.push_back(index % 2 == 0 ? 1.0F : -1.0F);
            const float size = deviations[tensor] > 0.1F && index % 8 < 6 ? step_size : 1;
            repeated.push_back(earlier.back() * size * (1 + (index % 4 < 2 ? 1.0F : -1.0F) * deviations[tensor]));
        }
        const TensorLabel label{"model", "layer" + std::to_string(tensor), "F32"};
        evidence.earlier.push_back(sample_of(Floats(earlier.size()), Moment::kSnapshot, label));
        evidence.earlier.push_back(sample_of(earlier, moment, label));
        evidence.repeated.push_back(sample_of(repeated, moment, label));
    }
}

ResumeEvidence with_model(const Floats& deviations, float step_size = 1) {
    ResumeEvidence evidence;
    add_model(evidence, deviations, step_size);
    return evidence;
}

TEST(CheckFinding, ACounterOrAListIsHarmlessOnlyIfTheWeightsAgree) {
    for (const bool do_weights_agree : {true, false}) {
        ResumeEvidence evidence = do_weights_agree ? with_weights() : with_weights({5, 5, 5});
        add(evidence, "counter", {1}, {2}, "I32");
        add(evidence, "losses", {1, 2, 3, 4}, {4});
        const Finding finding = judge_resume(evidence);
        EXPECT_EQ(finding.kind, Kind::kDifferent);
        EXPECT_EQ(finding.is_harmless, do_weights_agree);
        EXPECT_EQ(do_resumes_agree(evidence.earlier, evidence.repeated), do_weights_agree);
    }
}

TEST(CheckFinding, AReplicaThatDifferedIsLostUnlessTheStepsShowNoEffect) {
    const TensorLabel label{"rate", "rate", "F32", true};
    for (const auto& [evidence, is_lost] :
         {std::pair(ResumeEvidence(), true), {with_weights({5, 5, 5}), true}, {with_weights(), false}}) {
        ResumeEvidence with_replica = evidence;
        with_replica.earlier.push_back(sample_of({1, 1, 1}, Moment::kSnapshot, label));
        with_replica.repeated.push_back(sample_of({2, 2, 2}, Moment::kSnapshot, label));
        EXPECT_EQ(judge_resume(with_replica).has_lost_replica, is_lost);
    }
}

TEST(CheckSample, HasEachElementOfASmallTensorAndABoundedPartOfALargeOne) {
    for (std::size_t size = 0; size < 2049; size += 1 + size / 16) {
        Floats values(size);
        std::iota(values.begin(), values.end(), 1.0F);
        const std::string bytes = sample_of(values, {}, {}).bytes;
        double sum = 0;
        for (std::size_t index = 0; index < bytes.size() / 4; ++index) {
            sum += FloatFormat::of("F32")->element(bytes, index);
        }
        EXPECT_EQ(sum, std::accumulate(values.begin(), values.end(), 0.0)) << size;
        EXPECT_TRUE(bytes.starts_with(sample_of(values, {}, {}, 200).bytes)) << size;
    }
    EXPECT_EQ(sample_of(Floats(1 << 20), {}, {}).bytes.size(), 8192U);
}

TEST(CheckSample, OnlyWholeNotesAreRead) {
    const std::string note = encode_note(with_weights().earlier);
    EXPECT_EQ(decode_notes("{\"step\": 0}\n" + note + "\n" + note).size(), 4U);
    for (std::size_t at = 0; at < note.size(); ++at) {
        std::string damaged = note + "\n";
        damaged[at] ^= 1;
        EXPECT_TRUE(decode_notes(damaged).empty() && decode_notes(note.substr(0, at)).empty()) << at;
    }
}

TEST(FloatFormat, ReadsTheLimitsOfTheNarrowTypes) {
    EXPECT_EQ(FloatFormat::of("F16")->element("\xff\x7b", 0), 65504);
    EXPECT_EQ(FloatFormat::of("BF16")->element("\x80\xbf", 0), -1);
    EXPECT_EQ(FloatFormat::of("BF16")->ulp(1), 1.0 / 128);
    EXPECT_EQ(FloatFormat::of("F8_E4M3")->element("\x7e", 0), 448);
    EXPECT_EQ(FloatFormat::of("F8_E4M3")->element("\x01", 0), 1.0 / 512);
    EXPECT_TRUE(std::isinf(FloatFormat::of("F8_E5M2")->element("\x7c", 0)));
}

TEST(Finding, FollowsTheSizeOfTheDeviation) {
    EXPECT_EQ(judge_resume(with_weights()).kind, Kind::kExact);
    EXPECT_EQ(judge_resume(with_weights({1.01F, -2, 3})).kind, Kind::kRounding);
    EXPECT_EQ(judge_resume(with_weights({1.2F, -2, 3})).kind, Kind::kUndecided);
    EXPECT_EQ(judge_resume(with_weights({2, -2, 3})).kind, Kind::kDifferent);
    EXPECT_THAT(line_of(with_weights({1, NAN, 3})), HasSubstr("before it: `weights` has NaN"));
}

TEST(Finding, IsNeverExactWithoutAChangeOrBesideADoubt) {
    ResumeEvidence unchanged;
    add(unchanged, "weights", {0, 0}, {0, 0});
    EXPECT_EQ(judge_resume(unchanged).kind, Kind::kNoEvidence);
    ResumeEvidence evidence = with_weights();
    EXPECT_TRUE(line_of(evidence).starts_with("was exact"));
    evidence.doubts = {"something is lost"};
    EXPECT_FALSE(line_of(evidence).starts_with("was exact"));
}

TEST(Finding, SaysWhatTheStepsShowedAndWhatIsLost) {
    const auto line_with_loss = [](ResumeEvidence evidence) {
        evidence.doubts = {"`history` is lost"};
        return line_of(evidence);
    };
    EXPECT_EQ(line_with_loss(with_weights()),
              "is only partly confirmed: a spot check of one repeated step found the same results as before, but "
              "`history` is lost");
    EXPECT_THAT(line_with_loss(with_weights({1.01F, -2, 3})), HasSubstr("%, but `history` is lost"));
    EXPECT_THAT(line_with_loss(with_weights({1.2F, -2, 3})), HasSubstr("or lost state; besides, `history` is lost"));
    EXPECT_THAT(line_with_loss(with_weights({2, -2, 3})),
                HasSubstr("first repeated step; likely cause: `history` is lost"));
    EXPECT_THAT(line_with_loss({.obstacle = "no step"}), HasSubstr("no step; besides, `history` is lost"));
}

TEST(Finding, ShowsASuggestedCauseOnlyIfNothingKnownExplainsTheDifference) {
    ResumeEvidence right = with_weights();
    ResumeEvidence wrong = with_weights({2, -2, 3});
    right.suggested_cause = wrong.suggested_cause = "the index";
    EXPECT_THAT(line_of(right), Not(HasSubstr("the index")));
    EXPECT_THAT(line_of(wrong), HasSubstr("likely cause: the index"));
    add(wrong, "the random state", {1}, {2}, "HINT", Moment::kFirstInputs);
    EXPECT_THAT(line_of(wrong), Not(HasSubstr("the index")));
}

TEST(Finding, TakesAWideDeviationForNoiseOnlyIfItGrowsFromRounding) {
    const Floats amplified{0.0001F, 0.001F, 0.6F, 0.6F, 0.6F, 0.6F};
    EXPECT_EQ(judge_resume(with_model(amplified)).kind, Kind::kNoise);
    EXPECT_THAT(line_of(with_model(amplified)), HasSubstr("amplifies rounding errors"));
    EXPECT_THAT(remedy_of(Kind::kNoise), HasSubstr("cudnn.benchmark"));
    EXPECT_EQ(judge_resume(with_model({0.02F, 0.02F, 0.6F, 0.6F, 0.6F, 0.6F})).kind, Kind::kDifferent);  // a batch
    EXPECT_EQ(judge_resume(with_model(amplified, 3)).kind, Kind::kDifferent);  // a lost optimiser
    ResumeEvidence explained = with_model(amplified);
    add(explained, "the random state", {1}, {2}, "HINT", Moment::kFirstInputs);
    EXPECT_EQ(judge_resume(explained).kind, Kind::kDifferent);
}

TEST(Finding, TheSecondStepMayAmplifyTheRoundingOfTheFirst) {
    for (const float first : {0.0F, 0.0001F}) {
        ResumeEvidence evidence = with_model({first, first});
        add_model(evidence, {0.6F, 0.6F}, 1, Moment::kSecondStep);
        EXPECT_EQ(judge_resume(evidence).kind, first == 0 ? Kind::kDifferent : Kind::kNoise);
    }
}

TEST(Finding, ATimeOrARoundedStructIsNoDifference) {
    ResumeEvidence evidence = with_weights();
    add(evidence, "seconds", {1}, {5});
    add(evidence, "meter", {1, 2}, {1.001F, 2}, "BYTES8");
    EXPECT_EQ(judge_resume(evidence).kind, Kind::kUndecided);
    add(evidence, "counter", {1}, {1.001F}, "I32");
    EXPECT_EQ(judge_resume(evidence).kind, Kind::kDifferent);
}

TEST(Finding, AnObservedValueMayRoundAndExplainsADifference) {
    ResumeEvidence right = with_weights();
    add(right, "the loss", {1}, {1.0001F}, "F32", Moment::kFirstInputs);
    add(right, "the random state", {1}, {2}, "HINT", Moment::kFirstInputs);
    EXPECT_EQ(judge_resume(right).kind, Kind::kRounding);
    ResumeEvidence wrong = with_weights({1.2F, -2, 3});
    add(wrong, "the batch", {1}, {2}, "I32", Moment::kFirstInputs);
    EXPECT_THAT(line_of(wrong), HasSubstr("likely cause: the batch is not what it was"));
}

TEST(Finding, AChangedLatentValueLeavesAgreeingStepsInDoubt) {
    ResumeEvidence evidence = with_weights();
    add(evidence, "the seed", {1}, {1}, "LATENT", Moment::kFirstInputs);
    EXPECT_EQ(judge_resume(evidence).doubts, "");
    add(evidence, "the seed", {1}, {2}, "LATENT", Moment::kSecondInputs);
    EXPECT_THAT(line_of(evidence), HasSubstr("is only partly confirmed"));
    EXPECT_EQ(judge_resume(evidence).doubts, "the seed is not what it was, so later steps may differ");
    evidence.doubts.emplace_back("the sampler is not named");
    EXPECT_EQ(judge_resume(evidence).doubts, "the sampler is not named");
}

}  // namespace resume_check_test
