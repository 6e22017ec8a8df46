#include "worker/descriptors.hpp"

#include <dirent.h>

#include <memory>

#include "base/text.hpp"

namespace ddl::worker {

std::vector<int> open_descriptors() {
    std::vector<int> descriptors;
    const std::unique_ptr<DIR, int (*)(DIR*)> folder(::opendir("/proc/self/fd"), ::closedir);
    while (const dirent* entry = folder ? ::readdir(folder.get()) : nullptr) {
        if (const auto number = parse_integer(entry->d_name)) {
            descriptors.push_back(static_cast<int>(*number));
        }
    }
    return descriptors;
}

}  // namespace ddl::worker
