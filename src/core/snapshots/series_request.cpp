#include "core/snapshots/series_request.hpp"

#include <algorithm>
#include <chrono>

#include "base/text.hpp"

namespace ddl::core {
namespace {

using wire::PartAction;

std::string_view text_after_first_line(std::string_view text) {
    const std::size_t end = text.find('\n');
    return end == std::string_view::npos ? std::string_view() : text.substr(end + 1);
}

request::KeepOnDisk decode_keep_on_disk(const wire::PartRequest& sent, const wire::SnapshotId& newest) {
    request::KeepOnDisk keep{newest, {}, std::chrono::seconds(std::min<std::uint64_t>(sent.number, INT32_MAX))};
    for (const std::string_view line : split(text_after_first_line(sent.name), '\n')) {
        if (const auto id = wire::snapshot_in_name(line)) {
            keep.older.push_back(*id);
        }
    }
    return keep;
}

request::Own decode_own(const wire::PartRequest& sent, bool has_lock) {
    const bool is_own_file = wire::training_in_name(sent.name) == sent.key && sent.name.find('/') == std::string::npos;
    return {has_lock && is_own_file ? sent.name : ""};
}

SeriesRequest::Action decode_part_action(const wire::PartRequest& sent, std::optional<std::uint64_t> file_bytes) {
    const std::optional<wire::PartName> part = wire::parse_part_name(sent.name);
    if (part && sent.action == PartAction::kGet) {
        return request::Get{*part};
    }
    if (part && sent.action == PartAction::kDrop) {
        return request::Drop{*part, sent.number == wire::kForcedDrop};
    }
    if (part && file_bytes) {
        return request::Hold{*part, *file_bytes};
    }
    return request::Damaged{};
}

SeriesRequest::Action decode_action(const wire::PartRequest& sent, std::optional<std::uint64_t> file_bytes) {
    const std::optional<wire::SnapshotId> named = wire::snapshot_in_name(sent.name);
    const wire::SnapshotId id = named.value_or(wire::SnapshotId());
    switch (sent.action) {
        case PartAction::kRoom:
            return request::Poll{};
        case PartAction::kOpen:
            return request::Open{wire::SeriesId{sent.number}};
        case PartAction::kOwn:
            return decode_own(sent, file_bytes.has_value());
        case PartAction::kList:
            return request::List{};
        case PartAction::kHold:
        case PartAction::kGet:
        case PartAction::kDrop:
            return decode_part_action(sent, file_bytes);
        case PartAction::kLoading:
            return request::Loading{id, sent.number};
        case PartAction::kLoaded:
            return request::Loaded{id, sent.number == wire::kFetchFailed};
        case PartAction::kDisk:
            return decode_keep_on_disk(sent, id);
        case PartAction::kOutlook:
            return request::Outlook{};
        case PartAction::kCommit:
            return request::Commit{id, wire::commit_terms_of(sent.number)};
        case PartAction::kReject:
            return request::Reject{id};
        case PartAction::kPreserve:
            return request::Preserve{id, sent.number == wire::kLastFinite};
        case PartAction::kFinish:
            return request::Finish{id, sent.number == 0 ? std::nullopt : std::optional(sent.number - 1)};
        case PartAction::kEndedWell:
            return request::EndedWell{};
        case PartAction::kObserve:
            if (!named) {
                return request::Damaged{wire::PartAnswer::Code::kDone};
            }
            return request::Observe{{id, sent.number}};
        case PartAction::kObserved:
            return request::Observed{{id, sent.number}};
    }
    return request::Damaged{};
}

}  // namespace

SeriesRequest decode_series_request(const wire::PartRequest& sent, std::optional<std::uint64_t> file_bytes) {
    return {{sent.directory, sent.key}, decode_action(sent, file_bytes), sent.sender};
}

}  // namespace ddl::core
