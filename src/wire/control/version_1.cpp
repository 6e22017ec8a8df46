// Encodes and decodes requests and replies in the format of releases 0.1.0 and 0.2.0. This lets the commands of those
// releases control our jobs, and our commands control their jobs.
//
// That format has no field names. The values of 0.1.0 are listed in one column, and those that 0.2.0 added in a second.
// The format must never change. Messages between agents are not needed here, because agents with different protocol
// versions refuse each other.
#include <unordered_map>

#include "base/concat.hpp"
#include "base/text.hpp"
#include "wire/control/columns.hpp"

namespace ddl::wire::control {
namespace {

constexpr std::string_view kSecondColumn = "%;";

enum class Kind : std::uint8_t { kIdentify, kStatus, kStacks, kStop, kDrain, kResize, kAnswer, kRefusal };

struct Head {
    int version = 1;
    Kind kind = Kind::kRefusal;
    std::uint64_t id = 0;
    std::string text{};
    int number = 0;
    std::string job_id{};
    std::string by{};
    std::string token{};
};
DDL_FIELDS(Head, version, kind, id, text, number, job_id, by, token)

struct Released {
    std::string_view parent;
    std::size_t column;
    std::string_view names;
};
constexpr auto kReleased = std::to_array<Released>({
    {"head", 0, "version kind id text number job_id by token"},
    {"user", 0, "name uid"},
    {"job", 0, "job_id endpoint program state waiting store generation world_size restart_count max_restarts"},
    {"job", 0, "min_nodes max_nodes resized_to began_ms time_ms nodes rounds history"},
    {"job", 1, "account restart_window_s restarts_in_window"},
    {"job.nodes", 0, "name address state answered coordinator group_rank base_rank workers pid logs ranks"},
    {"job.nodes.ranks", 0, "rank local_rank pid state exit_code silent_for_s stdout_seen section section_for_s"},
    {"job.nodes.ranks", 0, "step stack"},
    {"job.nodes.ranks", 1, "usage steps_per_second sections profile"},
    {"job.nodes.ranks.usage", 1, "cpu_time_s cpu_percent memory_bytes gpu_percent gpu_memory_bytes measuring"},
    {"job.nodes.ranks.sections", 1, "name count mean_s deviation_s ended_ago_s"},
    {"job.nodes.ranks.profile", 1, "samples with_stack waiting running sampled_for_s still_for_s places"},
    {"job.nodes.ranks.profile.places", 1, "id samples waits stack"},
    {"job.rounds", 0, "generation restart_count nodes world_size began_ms ended_ms outcome why"},
    {"job.rounds", 1, "round"},
    {"job.history", 0, "event text host rank cause status generation time_ms"},
    {"job.history", 1, "round"},
    {"job.account", 1, "rounds failures total_s training_s detecting_s stopping_s waiting_s starting_s repeating_s"},
    {"job.account", 1, "repeated_steps nodes same_error_rounds program_fault_rank"},
    {"job.account.nodes", 1, "name failures in_a_row excluded"},
    {"job.diagnosis", 1, "pace ranks text section stack"},
});

template <class Column>
FindColumn<Column> released_columns(Column* first, Column* second) {
    std::unordered_map<std::string, Column*> columns;
    for (const Released& group : kReleased) {
        for (const std::string_view name : split(group.names, ' ')) {
            columns[concat({".", group.parent, ".", name})] = group.column == 0 ? first : second;
        }
    }
    return [columns](const std::string& path) mutable {
        return columns[path];
    };
}

// Extracts the user from a request's `by` text, which is the only place where 0.1.0 names the user. The text looks like
// "ann on login1", "ann@login1" or "user 1000 on login1".
User user_in(std::string_view by) {
    constexpr std::string_view kNameless = "user ";
    const std::string_view who = by.substr(0, by.find(by.find(" on ") == std::string_view::npos ? "@" : " on "));
    const auto uid = who.starts_with(kNameless) ? parse_integer(who.substr(kNameless.size())) : std::nullopt;
    return {uid ? "" : std::string(who), uid};
}

// Stores the command in `head`. A command that version 1 lacks keeps the kind kRefusal, so old agents do not act on it.
void describe_command(const Command& command, Head& head) {
    if (const auto* status = std::get_if<GetStatus>(&command)) {
        head.kind = status->stacks ? Kind::kStacks : Kind::kStatus;
        head.text = status->window ? std::to_string(*status->window / std::chrono::milliseconds(1)) : "";
    } else if (const auto* drain = std::get_if<DrainNode>(&command)) {
        head.kind = Kind::kDrain;
        head.text = drain->node;
    } else if (const auto* resize = std::get_if<ResizeJob>(&command)) {
        head.kind = Kind::kResize;
        head.number = resize->nodes;
    } else if (std::holds_alternative<StopJob>(command)) {
        head.kind = Kind::kStop;
    } else if (std::holds_alternative<Identify>(command)) {
        head.kind = Kind::kIdentify;
    }
}

Command command_of(const Head& head) {
    GetStatus status{.stacks = head.kind == Kind::kStacks};
    if (const auto milliseconds = parse_integer(head.text)) {
        status.window = std::chrono::milliseconds(std::clamp<std::int64_t>(*milliseconds, 0, INT32_MAX));
    }
    const auto by_kind =
        std::to_array<Command>({Identify{}, status, status, StopJob{}, DrainNode{head.text}, ResizeJob{head.number}});
    return by_kind.at(static_cast<std::size_t>(head.kind));
}

}  // namespace

std::string encode_version_1(Message message) {
    std::string first;
    std::string second;
    ColumnArchive archive(released_columns(&first, &second), true);
    Head head{.id = message.id};
    if (auto* request = std::get_if<Request>(&message.body)) {
        head = {.id = message.id, .job_id = request->job_id, .by = request->by, .token = request->token};
        describe_command(request->command, head);
        archive("head", head);
        archive("user", request->user);
    } else if (const auto* refusal = std::get_if<Refusal>(&message.body)) {
        head.text = refusal->reason;
        archive("head", head);
    } else {
        const auto* done = std::get_if<Done>(&message.body);
        head = {.kind = Kind::kAnswer, .id = message.id, .text = done != nullptr ? done->summary : ""};
        auto* status = std::get_if<JobStatus>(&message.body);
        archive("head", head);
        archive("job", status != nullptr ? *status : message.body.emplace<JobStatus>());
    }
    return concat({first, kSecondColumn, second});
}

std::optional<Message> decode_version_1(std::string_view text) {
    std::string_view first = text.substr(0, text.find(kSecondColumn));
    std::string_view second = text.substr(std::min(text.size(), first.size() + kSecondColumn.size()));
    ColumnArchive archive(released_columns(&first, second.empty() ? nullptr : &second), true, text.size());
    Head head;
    archive("head", head);
    Message message{Refusal{head.text}, head.id, true};
    if (head.kind < Kind::kAnswer) {
        User user;
        if (!first.empty()) {
            archive("user", user);
        }
        message.body =
            Request{command_of(head), head.by, user.is_known() ? user : user_in(head.by), head.job_id, head.token};
    } else if (head.kind == Kind::kAnswer && head.text.empty()) {
        archive("job", message.body.emplace<JobStatus>());
    } else if (head.kind == Kind::kAnswer) {
        message.body = Done{head.text};
    }
    const bool is_valid = archive.is_intact() && head.version == 1 && head.kind <= Kind::kRefusal;
    return is_valid ? std::optional(std::move(message)) : std::nullopt;
}

}  // namespace ddl::wire::control
