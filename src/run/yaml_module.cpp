#include "os/module.hpp"
#include "run/launch.hpp"

namespace ddl::run {

Result<const DdlYamlModule*> yaml_module() {
    const os::ModuleNeed need{"ddlaunch-yaml.so", kDdlYamlEntry,    kDdlYamlVersion,  "reading YAML",
                              "libyaml-cpp",      "libyaml-cpp0.7", "libyaml-cpp-dev"};
    return os::load_module<DdlYamlModule>(need);
}

}  // namespace ddl::run
