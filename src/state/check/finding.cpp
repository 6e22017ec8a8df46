#include "state/check/finding.hpp"

#include <algorithm>
#include <map>
#include <set>
#include <utility>

#include "base/concat.hpp"
#include "state/check/comparison.hpp"
#include "state/check/float_format.hpp"

namespace ddl::state {
namespace {

std::string joined_clauses(const std::string& first, std::string_view separator, const std::string& second) {
    return concat({first, first.empty() || second.empty() ? "" : separator, second});
}

// Compares all samples of one rank's repeated steps with those of the earlier run, and sums the results up as a
// Finding.
class RepeatedSteps {
public:
    explicit RepeatedSteps(const ResumeEvidence& evidence) : evidence_(evidence) {
        pair_samples();
        for (const Moment moment : {Moment::kFirstUpdate, Moment::kFirstStep, Moment::kSecondStep}) {
            compare_state_at(moment);
        }
        for (const Moment moment : {Moment::kFirstInputs, Moment::kSecondInputs}) {
            for (const SamplePair& pair : pairs_[moment]) {
                compare_input(pair, moment);
            }
        }
        find_unloaded_tensor();
        for (const std::string& doubt : evidence.doubts) {
            doubts_ = joined_clauses(doubts_, ", and ", doubt);
        }
    }

    [[nodiscard]] Finding finding() const {
        const Finding::Kind kind = kind_of_steps();
        const bool do_steps_agree = kind == Finding::Kind::kExact || kind == Finding::Kind::kRounding;
        const std::string lost = joined_clauses(doubts_, ", and ", unloaded_);
        // The verdict mentions a changed LATENT value, such as the random state, only if no state is known to be lost.
        // Otherwise the lost state has probably caused that change, and is the more useful thing to report.
        return {
            .kind = kind,
            .steps = describe(kind),
            .cause = kind == Finding::Kind::kDifferent ? cause() : "",
            .doubts = lost.empty() && do_steps_agree ? latent_ : lost,
            .has_lost_replica = is_unloaded_replicated_ && (!has_compared_state_ || kind == Finding::Kind::kDifferent)};
    }

private:
    [[nodiscard]] Finding::Kind kind_of_steps() const {
        const Agreement worst = std::max(state_.agreement, observed_.agreement);
        const bool is_explained = hint_.agreement == Agreement::kDifferent || !unloaded_.empty();
        if (worst == Agreement::kDifferent || (state_.agreement >= Agreement::kNoise && is_explained)) {
            return Finding::Kind::kDifferent;
        }
        // If the state is noisy, observed values such as the loss are noisy too, so an unclear one changes nothing.
        if (state_.agreement == Agreement::kNoise) {
            return Finding::Kind::kNoise;
        }
        if (worst == Agreement::kUnclear) {
            return Finding::Kind::kUndecided;
        }
        if (!has_state_changed_) {
            return Finding::Kind::kNoEvidence;
        }
        return worst == Agreement::kSameBits ? Finding::Kind::kExact : Finding::Kind::kRounding;
    }

    [[nodiscard]] std::string describe(Finding::Kind kind) const {
        const std::string_view steps = steps_ == 2   ? "two repeated steps"
                                       : steps_ == 1 ? "one repeated step"
                                                     : "one update";
        const std::string agreement = concat({"a spot check of ", steps, " found the same results as before"});
        switch (kind) {
            case Finding::Kind::kNoEvidence:
                return obstacle();
            case Finding::Kind::kExact:
                return agreement;
            case Finding::Kind::kRounding:
                return concat({agreement, ", to within about ", percent_text(state_.deviation)});
            case Finding::Kind::kNoise:
            case Finding::Kind::kUndecided:
                if (kind == Finding::Kind::kNoise && doubts_.empty()) {
                    return concat({"the results deviate, probably only because the network amplifies rounding errors (",
                                   symptom(), ")"});
                }
                return symptom() + ", which may be noise or lost state";
            default:
                return symptom();
        }
    }

    void pair_samples() {
        for (const Sample& sample : evidence_.earlier) {
            earlier_[sample.moment].emplace(sample.id, &sample);
        }
        const auto find = [this](Moment moment, std::uint64_t id) {
            const auto found = earlier_[moment].find(id);
            return found == earlier_[moment].end() ? nullptr : found->second;
        };
        const auto bytes_at = [&find](Moment moment, const Sample& tensor) {
            const Sample* const found = find(moment, tensor.id);
            return found != nullptr && found->tensor_bytes == tensor.tensor_bytes ? found->bytes : std::string_view();
        };
        for (const Sample& sample : evidence_.repeated) {
            if (const Sample* const earlier = find(sample.moment, sample.id)) {
                const bool is_first = sample.moment == Moment::kFirstUpdate || sample.moment == Moment::kFirstStep;
                pairs_[sample.moment].push_back({earlier, &sample, bytes_at(Moment::kSnapshot, *earlier),
                                                 is_first ? bytes_at(Moment::kSecondStep, *earlier) : ""});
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
        const bool follows_rounding_errors = steps_ == 2 && state_.has_rounding_errors;
        add_comparison(state_, compare_state(pairs, follows_rounding_errors), moment);
        if (pairs.size() < earlier_[moment].size()) {
            add_comparison(state_, {Agreement::kUnclear, "a tensor is missing or has another type"}, moment);
        }
        for (const SamplePair& pair : pairs) {
            const bool is_new = pair.start.empty() && !pair.earlier->bytes.empty();
            has_state_changed_ = has_state_changed_ || is_new || !have_same_prefix(pair.start, pair.earlier->bytes);
        }
    }

    void compare_input(const SamplePair& pair, Moment moment) {
        const TensorLabel& label = pair.repeated->label;
        if (label.type != kLatentType) {
            add_comparison(label.type == kHintType ? hint_ : observed_, compare_observed(pair), moment);
        } else if (!have_same_bits(pair)) {
            latent_ = label.name + " is not what it was, so later steps may differ";
        }
    }

    void add_comparison(Comparison& kept, Comparison other, Moment moment) const {
        const char* const step = moment < Moment::kSecondInputs ? "first" : "second";
        other.clause = concat({other.clause, " in the ", step, " repeated step", evidence_.place});
        keep_worse(kept, std::move(other));
    }

    void find_unloaded_tensor() {
        const std::vector<SamplePair>& pairs = pairs_[Moment::kSnapshot];
        if (const auto found = std::ranges::find_if_not(pairs, have_same_bits); found != pairs.end()) {
            const TensorLabel& label = found->repeated->label;
            is_unloaded_replicated_ = label.is_replicated;
            unloaded_ = concat({"`", label.name, "` ",
                                label.is_replicated ? "is named as replicated, but was not equal on all ranks"
                                                    : "did not come back as it was saved"});
        }
    }

    [[nodiscard]] std::string symptom() const {
        return state_.agreement >= Agreement::kNoise ? state_.clause : observed_.clause;
    }

    // Returns the likely cause of a difference, for the user. It guesses only if the evidence shows no cause, which
    // means that no state is known to be lost, and that the batch and the random state are the same as before.
    [[nodiscard]] std::string cause() const {
        const bool has_other_input =
            state_.agreement >= Agreement::kNoise && observed_.agreement >= Agreement::kUnclear;
        const bool has_other_hint = hint_.agreement == Agreement::kDifferent;
        const std::string seen = has_other_input ? observed_.clause : has_other_hint ? hint_.clause : "";
        if (!doubts_.empty() || !unloaded_.empty() || has_other_hint) {
            return seen;
        }
        if (has_other_input) {
            return joined_clauses(seen, ", perhaps because ", evidence_.suggested_cause);
        }
        const std::string_view guess =
            state_.cause.empty() ? "the snapshot lacks something that the training uses, or the code has changed"
                                 : state_.cause;
        return joined_clauses(evidence_.suggested_cause, "; otherwise, ", std::string(guess));
    }

    [[nodiscard]] std::string obstacle() const {
        if (has_compared_state_) {
            return "the repeated steps changed nothing in the sample of the saved state";
        }
        return evidence_.obstacle.empty()
                   ? "the earlier run recorded no tensors of a later step to compare with, which is normal"
                   : evidence_.obstacle;
    }

    const ResumeEvidence& evidence_;
    // The samples of the earlier run, indexed by moment and by the tensor's id.
    std::map<Moment, std::map<std::uint64_t, const Sample*>> earlier_;
    std::map<Moment, std::vector<SamplePair>> pairs_;
    // `state_`, `observed_` and `hint_` hold the worst comparison among the saved tensors, among the observed values
    // (such as the loss), and among the hints (values that can only explain a difference).
    Comparison state_;
    Comparison observed_;
    Comparison hint_;
    // The verdict's clause about a value of type kLatentType that differs after the resume. It is empty if none does.
    std::string latent_;
    // Describes the first tensor that differed from its saved value right after the load. It is empty if none did.
    std::string unloaded_;
    // The clauses of the doubts, joined into one text.
    std::string doubts_;
    // The number of whole steps that were compared.
    int steps_ = 0;
    bool is_unloaded_replicated_ = false;
    bool has_compared_state_ = false;
    bool has_state_changed_ = false;
};

// Whether the runs agree once their counters and lists are left out, and have changed some weights. A counter is a
// single integer, and a list is a tensor whose size differs between the runs.
bool do_weights_agree(ResumeEvidence evidence) {
    std::map<std::pair<Moment, std::uint64_t>, std::uint64_t> earlier_sizes;
    for (const Sample& sample : evidence.earlier) {
        earlier_sizes[{sample.moment, sample.id}] = sample.tensor_bytes;
    }
    std::set<std::uint64_t> left_out;
    bool has_weights = false;
    for (const Sample& sample : evidence.repeated) {
        if (sample.moment == Moment::kFirstInputs || sample.moment == Moment::kSecondInputs) {
            continue;
        }
        const auto earlier = earlier_sizes.find({sample.moment, sample.id});
        const bool is_single = sample.tensor_bytes <= sizeof(std::uint64_t);
        if ((is_single && sample.label.type.find_first_of("IU") == 0) ||
            (earlier != earlier_sizes.end() && earlier->second != sample.tensor_bytes)) {
            left_out.insert(sample.id);
        } else {
            has_weights = has_weights || (!is_single && FloatFormat::of(sample.label.type));
        }
    }
    for (std::vector<Sample>* const samples : {&evidence.earlier, &evidence.repeated}) {
        std::erase_if(*samples, [&left_out](const Sample& sample) { return left_out.contains(sample.id); });
    }
    const Finding::Kind kind = RepeatedSteps(evidence).finding().kind;
    return has_weights && (kind == Finding::Kind::kExact || kind == Finding::Kind::kRounding);
}

}  // namespace

Finding judge_resume(const ResumeEvidence& evidence) {
    Finding finding = RepeatedSteps(evidence).finding();
    finding.is_harmless = finding.kind == Finding::Kind::kDifferent && do_weights_agree(evidence);
    finding.has_lost_replica = finding.has_lost_replica && !finding.is_harmless;
    return finding;
}

bool do_resumes_agree(std::vector<Sample> first, std::vector<Sample> second) {
    const ResumeEvidence evidence{std::move(first), std::move(second)};
    return RepeatedSteps(evidence).finding().kind <= Finding::Kind::kRounding || do_weights_agree(evidence);
}

std::string remedy_of(Finding::Kind kind) {
    const bool may_be_noise = kind == Finding::Kind::kNoise || kind == Finding::Kind::kUndecided;
    return may_be_noise ? "for an exact check, use deterministic kernels and turn off cudnn.benchmark" : "";
}

std::string predicate_of(const Finding& finding) {
    using Kind = Finding::Kind;
    if (finding.kind == Kind::kDifferent) {
        return concat({"differs from the run before it: ", finding.steps,
                       "; likely cause: ", joined_clauses(finding.doubts, ", and ", finding.cause)});
    }
    if (finding.kind != Kind::kExact && finding.kind != Kind::kRounding) {
        return "could not be checked: " + joined_clauses(finding.steps, "; besides, ", finding.doubts);
    }
    if (!finding.doubts.empty()) {
        return concat({"is only partly confirmed: ", finding.steps, ", but ", finding.doubts});
    }
    return (finding.kind == Kind::kExact ? "was exact: " : "was equal up to rounding: ") + finding.steps;
}

}  // namespace ddl::state
