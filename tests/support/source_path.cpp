#include "source_path.hpp"

namespace ddl {

std::string source_path(const char* relative_path) {
    return std::string(DDLAUNCH_SOURCE_DIR "/") + relative_path;
}

}  // namespace ddl
