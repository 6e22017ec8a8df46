#include "net/http_module.hpp"

#include "os/module.hpp"

namespace ddl::net {
namespace {

constexpr os::ModuleNeed kNeed{"ddlaunch-etcd.so", kDdlHttpEntry, kDdlHttpVersion,       "rendezvous by etcd",
                               "libcurl",          "libcurl4",    "libcurl4-openssl-dev"};

}  // namespace

Result<const DdlHttpModule*> load_http_module(const std::vector<std::string>& folders) {
    return os::load_module<DdlHttpModule>(kNeed, folders);
}

Result<const DdlHttpModule*> load_http_module() {
    return load_http_module(os::module_folders());
}

}  // namespace ddl::net
