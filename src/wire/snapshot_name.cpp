#include "wire/snapshot_name.hpp"

#include <array>
#include <charconv>

namespace ddl::wire {
namespace {

struct NameField {
    std::string_view label;
    std::uint64_t SnapshotId::*member;
    int base;
};

constexpr std::array<NameField, 8> kNameFields{{{"run", &SnapshotId::run, 10},
                                                {"-gen", &SnapshotId::generation, 10},
                                                {"-step", &SnapshotId::step, 10},
                                                {"-of", &SnapshotId::world_size, 10},
                                                {"-", &SnapshotId::layout, 10},
                                                {"-", &SnapshotId::identity, 16},
                                                {"-", &SnapshotId::training, 16},
                                                {"-", &SnapshotId::nonce, 16}}};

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
    for (const auto& [label, member, base] : kNameFields) {
        std::array<char, 20> digits{};
        const char* const end = std::to_chars(digits.data(), digits.data() + digits.size(), id.*member, base).ptr;
        text.append(label).append(digits.data(), static_cast<std::size_t>(end - digits.data()));
    }
    return text;
}

std::string to_text(const PartName& part) {
    const bool is_replicated = part.index == part.snapshot.replicated_index();
    return to_text(part.snapshot) + (is_replicated ? ".replicated" : ".rank" + std::to_string(part.index));
}

std::optional<SnapshotId> snapshot_in_name(std::string_view name) {
    SnapshotId id;
    std::string_view rest = name;
    for (const auto& [label, member, base] : kNameFields) {
        if (!take_field(rest, label, id.*member, base)) {
            return std::nullopt;
        }
    }
    const bool is_possible = id && id.run < UINT64_MAX && id.world_size > 0 && id.world_size <= kMaxSnapshotRanks;
    return is_possible && name.starts_with(to_text(id)) ? std::optional(id) : std::nullopt;
}

std::optional<PartName> parse_part_name(std::string_view name) {
    const std::optional<SnapshotId> id = snapshot_in_name(name);
    if (!id) {
        return std::nullopt;
    }
    PartName part{*id, id->replicated_index()};
    std::string_view rest = name.substr(to_text(*id).size());
    static_cast<void>(take_field(rest, ".rank", part.index));
    return part.index <= id->replicated_index() && to_text(part) == name ? std::optional(part) : std::nullopt;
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

std::string training_name(std::uint64_t key) {
    std::string name = "training-";
    for (int shift = 60; shift >= 0; shift -= 4) {
        name += "0123456789abcdef"[(key >> shift) & 15U];
    }
    return name;
}

std::optional<std::uint64_t> training_in_name(std::string_view name) {
    std::string_view rest = name;
    std::uint64_t key = 0;
    return take_field(rest, "training-", key, 16) && name.starts_with(training_name(key)) ? std::optional(key)
                                                                                          : std::nullopt;
}

}  // namespace ddl::wire
