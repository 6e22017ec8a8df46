// Finds files of the source tree, such as test data, wherever a test is started.
//
// Only source_path.cpp is compiled with the tree's path. In a test's own flags, the path would keep ccache from
// sharing the test's objects between clones.
#pragma once

#include <string>

namespace ddl {

// The absolute path of a file that is named from the top of the tree.
std::string source_path(const char* relative_path);

}  // namespace ddl
