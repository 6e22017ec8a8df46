// What --print-compatibility prints is complete.
#include "plan/flags/compatibility.hpp"

#include <gmock/gmock.h>
#include <gtest/gtest.h>

#include "plan/flags/flag_table.hpp"

namespace ddl::plan {
namespace {

using ::testing::HasSubstr;
using ::testing::Not;

TEST(Compatibility, NamesEveryFlagAndItsVariable) {
    const std::string text = compatibility_document();
    for (const FlagInfo& entry : flag_table()) {
        if (entry.flag == Flag::kPrintCompatibility) {
            continue;
        }
        EXPECT_THAT(text, HasSubstr(spelling(entry.flag)));
        if (const std::string variable = variable_name(entry.flag); !variable.empty()) {
            EXPECT_THAT(text, HasSubstr("`" + variable + "`"));
        }
    }
}

TEST(Compatibility, TableCellsAreEscaped) {
    const std::string text = compatibility_document();
    EXPECT_THAT(text, HasSubstr("| `--nnodes N\\|MIN:MAX` | `PET_NNODES` | used |"));
    EXPECT_THAT(text, HasSubstr("| `-r`, `--redirects SPEC` |"));
    EXPECT_THAT(text, HasSubstr("| `--start-method METHOD` | `PET_START_METHOD` | ignored |"));
    EXPECT_THAT(text, HasSubstr("| `--logs-specs NAME` |  | refused |"));
    EXPECT_THAT(text, HasSubstr("| `join_timeout` | used |"));
    EXPECT_THAT(text, Not(HasSubstr("| `--print-compatibility`")));
}

}  // namespace
}  // namespace ddl::plan
