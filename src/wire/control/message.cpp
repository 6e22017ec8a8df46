#include "wire/control/message.hpp"

#include <unordered_map>

#include "wire/control/columns.hpp"

namespace ddl::wire::control {

// The names of these kinds and of their fields are part of the wire format, and must never change.
constexpr auto kind_names(const Command& /*tag*/) {
    return std::to_array<std::string_view>(
        {"", "identify", "get_status", "stop", "drain", "resize", "restart", "get_resumes"});
}
constexpr auto kind_names(const Body& /*tag*/) {
    return std::to_array<std::string_view>(
        {"",      "request",  "status",       "done",         "refusal",        "report_ranks",         "report",
         "leave", "set_size", "event",        "check_client", "client_checked", "import_record_wanted", "import_record",
         "notes", "resumes",  "witness_work", "work_stopped", "stop_confirmed", "pace_changed"});
}

DDL_FIELDS(GetStatus, window, stacks)
DDL_FIELDS(DrainNode, node)
DDL_FIELDS(ResizeJob, nodes)
DDL_FIELDS(GetResumes, after, is_last, drain)
DDL_FIELDS(Request, command, by, job_id)
DDL_FIELDS(Done, summary, generation, drain)
DDL_FIELDS(Resumes, notes, generation, takes_snapshots, exit_code, drain_outcome)
DDL_FIELDS(Refusal, reason)
DDL_FIELDS(ReportRanks, window, stack_bytes, inspects, checks_pace)
DDL_FIELDS(NodeReport, generation, store, pid, logs, ranks, snapshot, written_step, at_risk, written_ranks)
DDL_FIELDS(WitnessWork, generation)
DDL_FIELDS(WorkStopped, generation)
DDL_FIELDS(PaceChanged, generation)
DDL_FIELDS(Leave, reason, job_stops, drain)
DDL_FIELDS(SetSize, nodes, reason)
DDL_FIELDS(EventLine, line)
DDL_FIELDS(Notes, encoded, launch)
DDL_FIELDS(ImportRecordWanted, known)
DDL_FIELDS(ImportRecord, encoded)
DDL_FIELDS(CheckClient, client_address, client_port, store_address, store_port, asker)
DDL_FIELDS(ClientChecked, asker, objection)

namespace {

// This mark begins each column. It cannot occur in a value, because a "%" there is always followed by hex digits.
constexpr std::string_view kColumnMark = "%!";

std::string encode_columns(Message& message) {
    std::unordered_map<std::string, std::string> columns;
    ColumnArchive<std::string> archive([&columns](const std::string& path) { return &columns[path]; });
    archive("id", message.id);
    archive("body", message.body);
    std::string text;
    for (const auto& [path, values] : columns) {
        text.append(kColumnMark).append(path).append("=").append(values);
    }
    return text;
}

// Decodes a message from named columns. `text` must begin with kColumnMark.
std::optional<Message> decode_columns(std::string_view text) {
    std::unordered_map<std::string_view, std::string_view> columns;
    for (std::string_view rest = text; !rest.empty();) {
        rest.remove_prefix(kColumnMark.size());
        const std::string_view column = rest.substr(0, rest.find(kColumnMark));
        columns[column.substr(0, column.find('='))] = column.substr(column.find('=') + 1);
        rest.remove_prefix(column.size());
    }
    const auto find = [&columns](const std::string& path) {
        const auto found = columns.find(path);
        return found == columns.end() ? nullptr : &found->second;
    };
    ColumnArchive<std::string_view> archive(find, text.size());
    Message message;
    archive("id", message.id);
    archive("body", message.body);
    return archive.is_intact() ? std::optional(std::move(message)) : std::nullopt;
}

}  // namespace

std::vector<ControlChunk> chunks_of(Message message) {
    constexpr std::size_t kChunkBytes = kMaxMessageBytes / 2;
    const std::string text = encode_columns(message);
    std::vector<ControlChunk> chunks;
    for (std::size_t at = 0; at < text.size(); at += kChunkBytes) {
        chunks.push_back({text.substr(at, kChunkBytes), at + kChunkBytes < text.size()});
    }
    return chunks;
}

Result<std::optional<Message>> Reader::take(const ControlChunk& chunk) {
    constexpr std::size_t kMaxTextBytes = 16U << 20U;
    if (text_.append(chunk.piece).size() <= kMaxTextBytes && chunk.more) {
        return std::nullopt;
    }
    const std::string text = std::exchange(text_, {});
    const std::size_t columns = text.find(kColumnMark);
    auto message = columns == std::string::npos ? std::nullopt : decode_columns(std::string_view(text).substr(columns));
    if (chunk.more || !message) {
        return fail("the message is damaged, or comes from another version of ddlaunch");
    }
    return message;
}

}  // namespace ddl::wire::control
