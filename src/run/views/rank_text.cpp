#include "run/views/rank_text.hpp"

#include <array>
#include <cstdio>

#include "base/text.hpp"
#include "run/views/view_text.hpp"

namespace ddl::run {

std::string percent_cell(std::optional<std::int64_t> percent) {
    return percent ? filled("{}%", {*percent}) : "";
}

std::string memory_cell(std::optional<std::int64_t> bytes) {
    if (!bytes) {
        return "";
    }
    const std::int64_t mib = *bytes / (1 << 20);
    return mib < 1024 ? filled("{}M", {mib}) : filled("{}.{}G", {mib / 1024, mib % 1024 * 10 / 1024});
}

std::string rate_cell(std::optional<double> per_second) {
    std::array<char, 32> text{};
    if (per_second) {
        std::snprintf(text.data(), text.size(), *per_second < 100 ? "%.3g" : "%.0f", *per_second);
    }
    return text.data();
}

std::string sample_share_cell(const wire::Profile& profile, int samples) {
    return profile.has_stacks() ? percent_cell((std::int64_t{100} * samples + profile.samples / 2) / profile.samples)
                                : "";
}

std::string section_means_cell(const wire::RankStatus& rank) {
    std::vector<std::string> parts;
    for (const wire::SectionTime& section : rank.sections) {
        const std::int64_t ms = section.mean / std::chrono::milliseconds(1);
        parts.push_back(section.name + " " + (ms < 10'000 ? filled("{}ms", {ms}) : span_text(ms)));
    }
    return join(parts, ", ");
}

}  // namespace ddl::run
