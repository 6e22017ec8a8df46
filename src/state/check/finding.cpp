#include "state/check/finding.hpp"

#include <algorithm>
#include <map>
#include <utility>

#include "base/concat.hpp"
#include "state/check/comparison.hpp"

namespace ddl::state {
namespace {

// The outcome of all comparisons of one rank.
class RepeatedSteps {
public:
    explicit RepeatedSteps(const ResumeEvidence& evidence) : evidence_(evidence) {
        pair_samples();
        for (const Moment moment : {Moment::kFirstUpdate, Moment::kFirstStep, Moment::kSecondStep}) {
            compare_state_at(moment);
        }
        for (const Moment moment : {Moment::kFirstInputs, Moment::kSecondInputs}) {
            for (const SamplePair& pair : pairs_[moment]) {
                add_comparison(pair.repeated->label.type == kHintType ? hint_ : observed_, compare_observed(pair),
                               moment);
            }
        }
        find_unloaded_tensor();
        for (const Doubt& doubt : evidence.doubts) {
            if (doubt.settling_steps == 0 || doubt.settling_steps > steps_) {
                doubts_ += concat({doubts_.empty() ? "" : ", and ", doubt.clause});
            }
        }
    }

    [[nodiscard]] Finding finding() const {
        const Agreement worst = std::max(state_.agreement, observed_.agreement);
        const bool is_explained = hint_.agreement == Agreement::kDifferent || !unloaded_.empty();
        if (worst == Agreement::kDifferent || (state_.agreement == Agreement::kUnclear && is_explained)) {
            return {Finding::Kind::kDifferent, "differs from the run before it: " + symptom() + "; " + cause(), true};
        }
        if (worst == Agreement::kUnclear) {
            const std::string rest = doubts_.empty() ? "" : "; " + doubts_;
            return unchecked(Finding::Kind::kUndecided, symptom() + ", which may be noise or lost state" + rest);
        }
        if (!doubts_.empty()) {
            const std::string rest = "; the named state is off by about " + percent_of_change(state_.deviation);
            return unchecked(Finding::Kind::kUndecided, doubts_ + (state_.deviation > kFloat32Deviation ? rest : ""));
        }
        if (!unloaded_.empty()) {
            return unchecked(Finding::Kind::kUndecided, unloaded_);
        }
        if (!has_state_changed_) {
            return unchecked(Finding::Kind::kNoEvidence, obstacle());
        }
        const std::string subject = steps_ == 2   ? "two repeated steps"
                                    : steps_ == 1 ? "one repeated step"
                                                  : "one update";
        if (worst == Agreement::kSameBits) {
            return {Finding::Kind::kExact, "was exact: " + subject + " changed the named state as before"};
        }
        return {Finding::Kind::kRounding,
                concat({"was equal up to rounding: after ", subject, ", the named state is as before to about ",
                        percent_of_change(state_.deviation)}),
                std::max(state_.deviation, observed_.deviation) > kFloat32Deviation};
    }

private:
    static Finding unchecked(Finding::Kind kind, const std::string& reason) {
        return {kind, "could not be checked: " + reason};
    }

    void pair_samples() {
        for (const Sample& sample : evidence_.earlier) {
            earlier_[sample.moment].emplace(sample.id, &sample);
        }
        const auto find = [this](Moment moment, std::uint64_t id) {
            const auto found = earlier_[moment].find(id);
            return found == earlier_[moment].end() ? nullptr : found->second;
        };
        for (const Sample& sample : evidence_.repeated) {
            if (const Sample* const earlier = find(sample.moment, sample.id)) {
                const Sample* const start = find(Moment::kSnapshot, sample.id);
                const bool has_start = start != nullptr && start->tensor_bytes == earlier->tensor_bytes;
                pairs_[sample.moment].push_back({earlier, &sample, has_start ? start->bytes : std::string_view()});
            }
        }
    }

    void compare_state_at(Moment moment) {
        const std::vector<SamplePair>& pairs = pairs_[moment];
        if (pairs.empty()) {
            return;
        }
        has_compared_state_ = true;
        steps_ = moment == Moment::kSecondStep ? 2 : moment == Moment::kFirstStep ? 1 : 0;
        add_comparison(state_, compare_state(pairs), moment);
        if (pairs.size() < earlier_[moment].size()) {
            add_comparison(state_, {Agreement::kUnclear, "a tensor is missing or has another type"}, moment);
        }
        for (const SamplePair& pair : pairs) {
            const bool is_new = pair.start.empty() && !pair.earlier->bytes.empty();
            has_state_changed_ = has_state_changed_ || is_new || !have_same_prefix(pair.start, pair.earlier->bytes);
        }
    }

    void add_comparison(Comparison& kept, Comparison other, Moment moment) const {
        const char* const step = moment < Moment::kSecondInputs ? "first" : "second";
        other.clause = concat({other.clause, " in the ", step, " step", evidence_.place});
        keep_worse(kept, std::move(other));
    }

    void find_unloaded_tensor() {
        const std::vector<SamplePair>& pairs = pairs_[Moment::kSnapshot];
        if (const auto found = std::ranges::find_if_not(pairs, have_same_bits); found != pairs.end()) {
            const TensorLabel& label = found->repeated->label;
            unloaded_ = concat({"`", label.name, "` ",
                                label.is_replicated ? "is named as replicated, but was not equal on all ranks"
                                                    : "did not come back as it was saved"});
        }
    }

    [[nodiscard]] std::string symptom() const {
        return state_.agreement >= Agreement::kUnclear ? state_.clause : observed_.clause;
    }

    // What is known comes before what the values merely suggest.
    [[nodiscard]] std::string cause() const {
        const bool observed_explains_state = std::min(state_.agreement, observed_.agreement) >= Agreement::kUnclear;
        std::string known = doubts_;
        for (const std::string& clause : {unloaded_, observed_explains_state ? observed_.clause : hint_.clause}) {
            known += concat({known.empty() || clause.empty() ? "" : ", and ", clause});
        }
        if (known.empty()) {
            known =
                state_.cause.empty() ? "the program has state that no snapshot holds, or has changed" : state_.cause;
        }
        return "likely cause: " + known;
    }

    [[nodiscard]] std::string obstacle() const {
        if (has_compared_state_) {
            return "the repeated steps changed nothing in the sample of the named state";
        }
        return evidence_.obstacle.empty() ? "no step after its snapshot is on record" : evidence_.obstacle;
    }

    const ResumeEvidence& evidence_;
    std::map<Moment, std::map<std::uint64_t, const Sample*>> earlier_;  // by moment and id
    std::map<Moment, std::vector<SamplePair>> pairs_;
    Comparison state_;  // each of these three is the worst comparison of its kind
    Comparison observed_;
    Comparison hint_;
    std::string unloaded_;  // describes the first tensor that was not as saved right after the load
    std::string doubts_;    // those that the steps have not settled
    int steps_ = 0;         // the whole steps that were compared
    bool has_compared_state_ = false;
    bool has_state_changed_ = false;
};

}  // namespace

Finding judge_resume(const ResumeEvidence& evidence) {
    return RepeatedSteps(evidence).finding();
}

}  // namespace ddl::state
