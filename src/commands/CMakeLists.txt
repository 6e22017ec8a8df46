ddl_layer(commands COLD LINKS ddl_run)

# `ddlaunch replace-torchrun` needs no installed Python package. Since src/python copies the hook, a change of it
# runs CMake again.
set_property(DIRECTORY APPEND PROPERTY CMAKE_CONFIGURE_DEPENDS replace_torchrun.py)
file(READ replace_torchrun.py installer)
file(READ ${PROJECT_SOURCE_DIR}/src/python/ddlaunch/_torchrun.py hook)
file(CONFIGURE OUTPUT replace_torchrun_source.cpp @ONLY CONTENT [[
#include <string_view>
namespace ddl::commands {
extern constexpr std::string_view kReplaceTorchrunSource = R"python(@installer@)python";
extern constexpr std::string_view kTorchrunHookSource = R"python(@hook@)python";
}
]])
target_sources(ddl_commands PRIVATE ${CMAKE_CURRENT_BINARY_DIR}/replace_torchrun_source.cpp)
