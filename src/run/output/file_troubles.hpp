// What the user is told of files that cannot be written: once when it begins, once when it is over.
//
// Owned by FileProcess. Pure. A subject is what the user named ("log files below /logs", "--events FILE"): sixteen
// files on one full disk are one line. The same trouble is told again after ten minutes at the earliest.
#pragma once

#include <cstdint>
#include <map>
#include <optional>
#include <string>
#include <utility>

#include "base/time.hpp"

namespace ddl::run {

class FileTroubles {
public:
    static constexpr Duration kQuiet = std::chrono::minutes(10);

    // `file`: any number that tells files apart. `free_bytes`: of the file system; nullopt: not known. Returns the line
    // for the user; nullopt: he has heard it.
    [[nodiscard]] std::optional<std::string> begins(std::uint32_t file, const std::string& subject,
                                                    const std::string& why, std::optional<std::uint64_t> free_bytes,
                                                    Instant now);

    // `missing`: bytes of that file. A file that was in no trouble: nullopt.
    [[nodiscard]] std::optional<std::string> ends(std::uint32_t file, std::uint64_t missing);

private:
    struct Subject {
        int files = 0;              // in trouble now
        std::uint64_t missing = 0;  // of those that were
        bool told = false;
    };

    std::map<std::uint32_t, std::string> files_;  // in trouble, with their subjects
    std::map<std::string, Subject> subjects_;
    std::map<std::pair<std::string, std::string>, Instant> told_at_;  // subject and reason
};

// "0 bytes", "340 KB", "1.2 GB".
[[nodiscard]] std::string readable_size(std::uint64_t bytes);

}  // namespace ddl::run
