#include "run/output/file_troubles.hpp"

#include <array>

namespace ddl::run {

std::string readable_size(std::uint64_t bytes) {
    constexpr std::array<const char*, 5> kUnits{" bytes", " KB", " MB", " GB", " TB"};
    constexpr std::uint64_t kStep = 1000;
    std::uint64_t tenths = 0;
    std::size_t unit = 0;
    for (; bytes >= kStep && unit + 1 < kUnits.size(); ++unit) {
        tenths = bytes % kStep / (kStep / 10);
        bytes /= kStep;
    }
    const bool is_exact_enough = bytes >= 10 || tenths == 0;
    return std::to_string(bytes) + (is_exact_enough ? "" : "." + std::to_string(tenths)) + kUnits[unit];
}

std::optional<std::string> FileTroubles::begins(std::uint32_t file, const std::string& subject, const std::string& why,
                                                std::optional<std::uint64_t> free_bytes, Instant now) {
    Subject& state = subjects_[subject];
    state.files += files_.emplace(file, subject).second ? 1 : 0;
    const auto [told, is_new] = told_at_.try_emplace({subject, why}, now);
    if (!is_new && now - told->second < kQuiet) {
        return std::nullopt;
    }
    told->second = now;
    state.told = true;
    return subject + ": " + why + (free_bytes ? " (" + readable_size(*free_bytes) + " free)" : "") +
           "; the job goes on, and gaps will be marked in the file";
}

std::optional<std::string> FileTroubles::ends(std::uint32_t file, std::uint64_t missing) {
    const auto found = files_.find(file);
    if (found == files_.end()) {
        return std::nullopt;
    }
    const std::string subject = found->second;
    files_.erase(found);
    Subject& state = subjects_[subject];
    state.missing += missing;
    if (--state.files > 0) {
        return std::nullopt;
    }
    const Subject over = std::exchange(state, {});
    if (!over.told) {
        return std::nullopt;
    }
    return subject + ": resumed; " + (over.missing == 0 ? "nothing" : readable_size(over.missing)) +
           (over.missing == 0 ? " is missing" : " are missing");
}

}  // namespace ddl::run
