#include "wire/snapshot_name.hpp"

#include <algorithm>
#include <array>
#include <charconv>

namespace ddl::wire {
namespace {

// Calls `visit` with the label, the value and the base of each field in a snapshot's name.
template <class Id, class Visit>
void visit_name_fields(Id& id, const Visit& visit) {
    visit("run", id.run, 10);
    visit("-gen", id.generation, 10);
    visit("-step", id.step, 10);
    visit("-of", id.world_size, 10);
    visit("-", id.layout, 10);
    visit("-", id.key, 16);
    visit("-", id.lineage, 16);
    visit("-", id.nonce, 16);
}

// Works like take_field(), but rejects leading zeros and capital hex digits, so that each snapshot has only one name.
bool take_exact_field(std::string_view& text, std::string_view label, std::uint64_t& number, int base) {
    const std::string_view before = text;
    if (!take_field(text, label, number, base)) {
        return false;
    }
    const std::string_view digits = before.substr(label.size(), before.size() - label.size() - text.size());
    return (digits.size() == 1 || digits.front() != '0') &&
           std::ranges::none_of(digits, [](char c) { return c >= 'A' && c <= 'F'; });
}

std::optional<SnapshotId> take_snapshot_id(std::string_view& name) {
    SnapshotId id;
    bool is_whole = true;
    visit_name_fields(id, [&name, &is_whole]<class Field>(std::string_view label, Field& field, int base) {
        std::uint64_t number = 0;
        is_whole = is_whole && take_exact_field(name, label, number, base);
        field = Field{number};
    });
    const bool is_possible = id && id.run < UINT64_MAX && id.world_size > 0 && id.world_size <= kMaxSnapshotRanks;
    return is_whole && is_possible ? std::optional(id) : std::nullopt;
}

}  // namespace

bool take_field(std::string_view& text, std::string_view label, std::uint64_t& number, int base) {
    if (!text.starts_with(label)) {
        return false;
    }
    const auto [end, error] = std::from_chars(text.data() + label.size(), text.data() + text.size(), number, base);
    text.remove_prefix(static_cast<std::size_t>(end - text.data()));
    return error == std::errc();
}

std::string to_text(const SnapshotId& id) {
    std::string text;
    visit_name_fields(id, [&text](std::string_view label, std::uint64_t number, int base) {
        std::array<char, 20> digits{};
        const char* const end = std::to_chars(digits.data(), digits.data() + digits.size(), number, base).ptr;
        text.append(label).append(digits.data(), static_cast<std::size_t>(end - digits.data()));
    });
    return text;
}

std::string to_text(const PartName& part) {
    const bool is_replicated = part.index == part.snapshot.replicated_index();
    return to_text(part.snapshot) + (is_replicated ? ".replicated" : ".rank" + std::to_string(part.index));
}

std::optional<SnapshotId> snapshot_in_name(std::string_view name) {
    return take_snapshot_id(name);
}

std::optional<PartName> parse_part_name(std::string_view name) {
    const std::optional<SnapshotId> id = take_snapshot_id(name);
    if (!id) {
        return std::nullopt;
    }
    PartName part{*id, id->replicated_index()};
    const bool is_part = name == ".replicated" || (take_exact_field(name, ".rank", part.index, 10) && name.empty() &&
                                                   part.index < id->world_size);
    return is_part ? std::optional(part) : std::nullopt;
}

std::string failed_loads_name(const SnapshotId& id, std::uint64_t count) {
    return to_text(id) + ".failed" + std::to_string(count);
}

std::uint64_t failed_loads_in_name(std::string_view name) {
    const SnapshotId id = snapshot_in_name(name).value_or(SnapshotId());
    for (std::uint64_t count = 1; id && count <= kMaxFailedLoads; ++count) {
        if (name == failed_loads_name(id, count)) {
            return count;
        }
    }
    return 0;
}

std::string observations_name(const PartName& part) {
    return to_text(part.snapshot) + ".check" + std::to_string(part.index);
}

std::string preserved_mark_name(const SnapshotId& id) {
    return to_text(id) + ".preserved";
}

std::string last_finite_mark_name(const SnapshotId& id) {
    return to_text(id) + ".finite";
}

std::string training_name(TrainingKey key) {
    std::string name = "training-";
    for (int shift = 60; shift >= 0; shift -= 4) {
        name += "0123456789abcdef"[(key >> shift) & 15U];
    }
    return name;
}

std::optional<TrainingKey> training_in_name(std::string_view name) {
    std::string_view rest = name;
    std::uint64_t key = 0;
    return take_field(rest, "training-", key, 16) && name.starts_with(training_name(TrainingKey{key}))
               ? std::optional(TrainingKey{key})
               : std::nullopt;
}

}  // namespace ddl::wire
