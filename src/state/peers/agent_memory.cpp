#include "state/peers/agent_memory.hpp"

#include <poll.h>

#include <cerrno>
#include <filesystem>
#include <system_error>
#include <utility>

#include "base/text.hpp"
#include "ddlaunch/report.hpp"
#include "ddlaunch/state.hpp"
#include "ddlaunch/version.hpp"
#include "state/format/checksum.hpp"
#include "worker/agent_notes.hpp"

namespace ddl::state {
namespace {

// Returns the text of the note with this key, which is empty if the agent has no such note. Returns nullopt if no agent
// can be reached.
std::optional<std::string> text_of_note(std::string key, const WaitLimit& limit) {
    errno = 0;
    const os::Fd agent = worker::send_note_request({wire::NoteRequest::Action::kList, {std::move(key)}});
    if (!agent && (errno == EMFILE || errno == ENFILE)) {
        throw_with_errno("socket");
    }
    if (!agent) {
        return std::nullopt;
    }
    os::Fd unused;
    const auto answer = wire::decode_fields<wire::NoteAnswer>(receive_agent_answer(agent.get(), unused, limit));
    return answer && !answer->notes.empty() ? answer->notes.front().text : "";
}

// The process waits for its agent to stop it, so that the launcher's line is the only message, however many ranks there
// are. A signal that the program handles ends the wait.
[[noreturn]] void refuse_agent(std::string_view release) {
    constexpr int kWaitForStopMs = 10'000;
    const std::string error = wire::library_refusal(ddlaunch::version(), printable(release));
    if (ddlaunch::do_not_retry(error)) {
        ::poll(nullptr, 0, kWaitForStopMs);
    }
    throw ddlaunch::CheckpointError(error);
}

std::optional<wire::AgentFacts> facts_of_own_agent() {
    const std::optional<std::string> text = text_of_note(std::string(wire::kAgentFactsKey), WaitLimit());
    if (!text) {
        return std::nullopt;
    }
    std::optional<wire::AgentFacts> facts = wire::decode_fields<wire::AgentFacts>(*text);
    if (!facts || facts->release != ddlaunch::version()) {
        refuse_agent(facts ? std::string_view(facts->release) : wire::kUnnamedRelease);
    }
    return facts;
}

}  // namespace

AgentMemory::AgentMemory(std::string name) : name_(std::move(name)), agent_(facts_of_own_agent()) {
}

void AgentMemory::set_name(std::string name) {
    name_ = std::move(name);
}

wire::CheckpointMark AgentMemory::get_mark(const WaitLimit& limit) const {
    const auto text = agent_ ? text_of_note(wire::key_of_mark(name_within_job()), limit) : std::nullopt;
    return wire::decode_mark(text.value_or("")).value_or(wire::CheckpointMark());
}

void AgentMemory::put_mark(const wire::CheckpointMark& mark) const {
    if (agent_) {
        worker::send_note_request({wire::NoteRequest::Action::kPut, wire::note_of_mark(name_within_job(), mark)});
    }
}

// The name of a relative directory includes the working directory only if the program has changed that. Nodes may be
// launched in different directories, and must still arrive at the same name.
std::uint64_t AgentMemory::name_within_job() const {
    std::error_code ignored;
    const bool is_relative = !name_.empty() && name_.front() != '/';
    const std::string here = is_relative ? std::filesystem::current_path(ignored).string() : "";
    return checksum_of(here.empty() || here == agent_->working_directory ? name_ : here + '\0' + name_);
}

}  // namespace ddl::state
