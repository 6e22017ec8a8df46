#include "state/peers/agent_parts.hpp"

#include <sys/mman.h>

#include <utility>

#include "base/slurm_step.hpp"
#include "os/shared_memory.hpp"
#include "os/unix_socket.hpp"
#include "os/write_all.hpp"
#include "state/io/io.hpp"
#include "wire/word_codec.hpp"
#include "wire/worker_message.hpp"
#include "worker/agent_link.hpp"
#include "worker/world_variables.hpp"

namespace ddl::state {

AgentParts::AgentParts(std::uint64_t generation, std::string directory, wire::TrainingKey key)
    : request_{.generation = generation, .key = key, .directory = std::move(directory)} {
    const std::string own_agent = worker::text_of(wire::kAgentSocketVariable);
    socket_ = own_agent.empty() ? "" : worker::variable(kSnapshotSocketVariable).value_or(own_agent);
    staging_directory_ = os::staging_directory_of(own_agent);
}

std::optional<AgentParts::Answer> AgentParts::exchange(const wire::PartRequest& request, int passed) const {
    const os::Fd agent = socket_.empty() ? os::Fd() : worker::connect_to_agent(socket_);
    if (!agent || !os::send_whole(agent.get(), wire::encode_part_request(request), passed)) {
        return std::nullopt;
    }
    os::Fd file;
    const std::string bytes = receive_agent_answer(agent.get(), file, WaitLimit());
    std::optional<wire::PartAnswer> answer = wire::decode_part_answer(bytes);
    return answer ? std::optional(Answer{std::move(*answer), std::move(file)}) : std::nullopt;
}

bool AgentParts::is_served() const {
    return exchange(request_, -1).has_value();
}

std::uint64_t AgentParts::memory_room() const {
    const std::optional<Answer> answer = exchange(request_, -1);
    return answer && answer->code == wire::PartAnswer::Code::kDone ? answer->value : UINT64_MAX / 2;
}

wire::MemoryAdvice AgentParts::memory_advice() const {
    const std::optional<Answer> answer = exchange(request_, -1);
    if (!answer || answer->code != wire::PartAnswer::Code::kDone) {
        return {};
    }
    return wire::decode_memory_advice(answer->text).value_or(wire::MemoryAdvice());
}

AgentParts::Answer AgentParts::ask(wire::PartAction action, const std::string& name, int passed,
                                   std::uint64_t number) const {
    const wire::PartRequest request = request_for(action, name, number);
    std::optional<Answer> answer = exchange(request, passed);
    if (!answer || answer->code == wire::PartAnswer::Code::kRefused) {
        throw_checkpoint_error(answer ? "the agent cannot hold another part" : "the agent does not answer");
    }
    if (answer->code == wire::PartAnswer::Code::kOtherRound) {
        throw ddlaunch::RoundBroken("snapshots: generation " + std::to_string(request.generation) +
                                    " is over: create a new Snapshots object in each round");
    }
    return std::move(*answer);
}

void AgentParts::hold(const wire::PartName& name, int file) const {
    ask(wire::PartAction::kHold, wire::to_text(name), file);
}

os::Fd AgentParts::get(const wire::PartName& name) const {
    return ask(wire::PartAction::kGet, wire::to_text(name)).passed;
}

AgentParts::Answer AgentParts::open_series(wire::SeriesId series) const {
    return ask(wire::PartAction::kOpen, {}, -1, series);
}

void AgentParts::commit(const wire::SnapshotId& id, const wire::CommitTerms& terms) const {
    ask(wire::PartAction::kCommit, wire::to_text(id), -1, wire::to_number(terms));
}

std::optional<wire::SnapshotId> AgentParts::preserve(const wire::SnapshotId& id, std::uint64_t number) const {
    const auto answer = exchange(request_for(wire::PartAction::kPreserve, wire::to_text(id), number), -1);
    if (!answer || answer->code != wire::PartAnswer::Code::kDone) {
        return std::nullopt;
    }
    return wire::snapshot_in_name(answer->text).value_or(wire::SnapshotId());
}

wire::StopOutlook AgentParts::outlook() const {
    return wire::decode_fields<wire::StopOutlook>(ask(wire::PartAction::kOutlook).text).value_or(wire::StopOutlook());
}

// The note is passed in a memory file, and the call does not wait for an answer.
void AgentParts::observe(const wire::PartName& part, const std::string& note) const {
    const os::Fd file(::memfd_create("ddlaunch-check", MFD_CLOEXEC));
    const os::Fd agent = file && os::write_all(file.get(), note) == 0 ? worker::connect_to_agent(socket_) : os::Fd();
    if (agent) {
        const auto request = request_for(wire::PartAction::kObserve, wire::to_text(part.snapshot), part.index);
        static_cast<void>(os::send_whole(agent.get(), wire::encode_part_request(request), file.get()));
    }
}

std::string AgentParts::observed(const wire::PartName& part) const {
    const os::Fd file(::memfd_create("ddlaunch-check", MFD_CLOEXEC));
    const auto answer =
        exchange(request_for(wire::PartAction::kObserved, wire::to_text(part.snapshot), part.index), file.get());
    return answer ? os::contents_of_memory_file(file.get(), wire::kMaxObservedBytes) : "";
}

wire::PartRequest AgentParts::request_for(wire::PartAction action, std::string name, std::uint64_t number) const {
    wire::PartRequest request = request_;
    request.action = action;
    request.name = std::move(name);
    request.number = number;
    return request;
}

}  // namespace ddl::state
