// Explains each flag whose rule does not fit into its line in plan::flag_table().
//
// `ddlaunch help FLAG` and the man page show these paragraphs, and the manual refers to them. A paragraph has 50 to 130
// words in whole sentences, with code in backticks. It has no line breaks, because its readers wrap it.
#pragma once

#include <span>
#include <string_view>

namespace ddl::cli {

struct FlagDetails {
    std::string_view flag_name;  // The flag's name without leading dashes.
    std::string_view paragraph;
};

[[nodiscard]] std::span<const FlagDetails> flag_details();

// Returns an empty text if the flag has no paragraph.
[[nodiscard]] std::string_view paragraph_of(std::string_view flag_name);

}  // namespace ddl::cli
