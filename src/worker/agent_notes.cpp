#include "worker/agent_notes.hpp"

#include <poll.h>

#include <cerrno>
#include <cstdio>
#include <cstdlib>
#include <optional>
#include <utility>

#include "base/concat.hpp"
#include "base/text.hpp"
#include "os/unix_socket.hpp"
#include "wire/worker_message.hpp"
#include "worker/agent_link.hpp"
#include "worker/stream.hpp"

namespace ddl::worker {
namespace {

using NoteAction = wire::NoteRequest::Action;

constexpr std::chrono::seconds kNoteAnswerTimeout(5);
// This timeout is very long, so that a slow agent is not mistaken for one that has no notes.
constexpr std::chrono::hours kNoteListTimeout(24);

std::optional<wire::NoteAnswer> receive_note_answer(const os::Fd& agent, const Deadline& deadline) {
    std::string answer;
    std::vector<char> piece(std::size_t{64} << 10U);
    while (!deadline.passed()) {
        pollfd readable{agent.get(), POLLIN, 0};
        ::poll(&readable, 1, static_cast<int>(deadline.left().count()));
        os::Fd unused;
        const ssize_t count = os::receive(agent.get(), piece.data(), piece.size(), unused);
        if (count > 0) {
            answer.append(piece.data(), static_cast<std::size_t>(count));
        } else if (count == 0 || (errno != EAGAIN && errno != EINTR)) {
            break;
        }
    }
    return wire::decode_fields<wire::NoteAnswer>(answer);
}

std::optional<wire::NoteAnswer> exchange_note_request(wire::NoteRequest request) {
    const Deadline deadline(request.action == NoteAction::kList ? kNoteListTimeout : kNoteAnswerTimeout);
    const os::Fd agent = send_note_request(std::move(request));
    return agent ? receive_note_answer(agent, deadline) : std::nullopt;
}

std::string first_text(const std::vector<wire::JobNote>& notes) {
    return notes.empty() ? "" : notes.front().text;
}

}  // namespace

os::Fd send_note_request(wire::NoteRequest request) {
    const char* const path = std::getenv(wire::kAgentSocketVariable);
    os::Fd agent = path != nullptr && *path != '\0' ? connect_to_agent(path) : os::Fd();
    if (!agent || !os::send_whole(agent.get(), concat({wire::kNoteMagic, wire::encode_fields(std::move(request))}))) {
        return {};
    }
    return agent;
}

void tell_user(LogLevel level, const UserMessage& message) {
    const NoteAction action = level >= LogLevel::kWarning ? NoteAction::kWarn : NoteAction::kInform;
    const std::string line = message.line();
    const std::size_t remedy_bytes = line.size() <= wire::kMaxNoteTextBytes ? message.remedy.size() : 0;
    if (!exchange_note_request({action, {.text = line.substr(0, wire::kMaxNoteTextBytes)}, remedy_bytes})) {
        std::fprintf(stderr, "ddlaunch: %s\n", printable(line).c_str());
    }
}

void tell_user(LogLevel level, std::string_view line) {
    tell_user(level, UserMessage{std::string(line)});
}

void report_finding(wire::FindingNote finding) {
    // The cut texts fit into one request together. The topic and the subject are only compared.
    const auto cut = [](const std::string& text, std::size_t bytes) {
        return text.substr(0, bytes);
    };
    finding = {finding.kind,
               digest(finding.topic),
               digest(finding.subject),
               cut(finding.text, 1000),
               cut(finding.place, 300),
               cut(finding.remedy, 2400),
               finding.percent,
               finding.lost_ms};
    const wire::JobNote note{std::string(wire::kFindingNoteKey), wire::encode_fields(finding)};
    if (!exchange_note_request({NoteAction::kPut, note}) && !finding.text.empty()) {
        const wire::Finding shown{finding.kind, finding.text, finding.place, finding.remedy};
        std::fprintf(stderr, "ddlaunch: %s\n", printable(shown.message().line()).c_str());
    }
}

void put_note(std::uint64_t generation, std::string key, std::string text) {
    if (key.size() + text.size() <= wire::kMaxNoteTextBytes) {
        static_cast<void>(exchange_note_request({NoteAction::kPut, {std::move(key), std::move(text), generation}}));
    }
}

std::vector<wire::JobNote> notes_with_prefix(std::string_view prefix) {
    return exchange_note_request({NoteAction::kList, {std::string(prefix)}}).value_or(wire::NoteAnswer()).notes;
}

std::string note_text(std::string_view prefix) {
    return first_text(notes_with_prefix(prefix));
}

std::optional<std::string> note_text(std::string_view prefix, const Deadline& deadline) {
    const os::Fd agent = send_note_request({NoteAction::kList, {std::string(prefix)}});
    if (!agent) {
        return "";
    }
    if (!wait_ready(agent.get(), POLLIN, deadline)) {
        return std::nullopt;
    }
    return first_text(receive_note_answer(agent, Deadline(kNoteAnswerTimeout)).value_or(wire::NoteAnswer()).notes);
}

}  // namespace ddl::worker
