#include "run/workers/secret_filter.hpp"

#include <algorithm>
#include <optional>
#include <vector>

#include "base/secrets.hpp"
#include "os/host.hpp"
#include "wire/finding.hpp"
#include "wire/job_note.hpp"

namespace ddl::run {
namespace {

// Collects the node's secrets when the first text needs them. Most events have no text, and the plan's keys can change
// while the job runs.
class SecretFilter {
public:
    explicit SecretFilter(const plan::LaunchPlan& plan) : plan_(plan) {
    }

    void hide(std::string& text) {
        if (!text.empty()) {
            text = text_without_secrets(text, secrets());
        }
    }

    void hide(std::vector<std::string>& lines) {
        for (std::string& line : lines) {
            hide(line);
        }
    }

    // The last `remedy_bytes` of the message are its remedy, before and afterwards.
    void hide(std::string& message, std::uint64_t& remedy_bytes) {
        std::string remedy = message.substr(message.size() - std::min<std::size_t>(remedy_bytes, message.size()));
        message.resize(message.size() - remedy.size());
        hide(message);
        hide(remedy);
        message += remedy;
        remedy_bytes = remedy.size();
    }

private:
    const std::vector<std::string>& secrets() {
        if (!secrets_) {
            std::vector<std::string> words = os::environment();
            for (const auto* const variables : {&plan_.inherited_environment, &plan_.fixed_environment}) {
                for (const plan::Variable& variable : *variables) {
                    words.push_back(variable.name + "=" + variable.value);
                }
            }
            words.push_back("token=" + plan_.rendezvous.token);
            words.push_back("password=" + plan_.rendezvous.etcd.password);
            words.insert(words.end(), plan_.program.argv.begin(), plan_.program.argv.end());
            secrets_ = secrets_among(words);
        }
        return *secrets_;
    }

    const plan::LaunchPlan& plan_;
    std::optional<std::vector<std::string>> secrets_;
};

}  // namespace

std::string without_node_secrets(const plan::LaunchPlan& plan, std::string_view text) {
    std::string shown(text);
    SecretFilter(plan).hide(shown);
    return shown;
}

// The frames of a stack hold only names and lines of code, so they stay.
void hide_node_secrets(const plan::LaunchPlan& plan, core::AgentEvent& event) {
    SecretFilter filter(plan);
    if (auto* const ended = std::get_if<core::WorkerEnded>(&event)) {
        filter.hide(ended->message);
        filter.hide(ended->stderr_tail);
        filter.hide(ended->stdout_tail);
        filter.hide(ended->core_dump);
    } else if (auto* const released = std::get_if<core::WorkerReleased>(&event)) {
        filter.hide(released->doubt);
    } else if (auto* const judged = std::get_if<core::WorkerJudged>(&event)) {
        filter.hide(judged->verdict.why);
    } else if (auto* const check = std::get_if<core::NodeCheckFailed>(&event)) {
        filter.hide(check->why);
    } else if (auto* const start = std::get_if<core::StartFailed>(&event)) {
        filter.hide(start->what);
    }
}

std::string note_without_node_secrets(const plan::LaunchPlan& plan, std::string_view request) {
    using Action = wire::NoteRequest::Action;
    auto decoded = wire::decode_fields<wire::NoteRequest>(request);
    if (!decoded) {
        return "";
    }
    wire::JobNote& note = decoded->note;
    if (decoded->action == Action::kInform || decoded->action == Action::kWarn) {
        SecretFilter(plan).hide(note.text, decoded->remedy_bytes);
    } else if (note.key.starts_with(wire::kResumeNotePrefix)) {
        if (auto resume = wire::decode_fields<wire::ResumeNote>(note.text)) {
            SecretFilter(plan).hide(resume->detail, resume->remedy_bytes);
            note.text = wire::encode_fields(*resume);
        }
    } else if (note.key == wire::kFindingNoteKey) {
        wire::FindingNote finding = wire::decode_fields<wire::FindingNote>(note.text).value_or(wire::FindingNote());
        SecretFilter filter(plan);
        filter.hide(finding.text);
        filter.hide(finding.remedy);
        note.text = wire::encode_fields(finding);
    }
    return wire::encode_fields(*decoded);
}

}  // namespace ddl::run
