find_package(nlohmann_json REQUIRED)
find_package(spdlog REQUIRED)
ddl_layer(run COLD LINKS ddl_base ddl_os ddl_wire ddl_plan ddl_core ddl_net ddl_stacks ddlaunch_worker)
target_link_libraries(ddl_run PRIVATE nlohmann_json::nlohmann_json)
# The headers alone: linked libraries would cost every start a search.
target_include_directories(ddl_run SYSTEM PRIVATE
  $<TARGET_PROPERTY:spdlog::spdlog_header_only,INTERFACE_INCLUDE_DIRECTORIES>)
set_source_files_properties(output/console.cpp PROPERTIES SKIP_UNITY_BUILD_INCLUSION ON)
target_compile_definitions(ddl_run PRIVATE DDLAUNCH_PYTHON_PATH="${ddl_python_path}")

file(READ views/status_page.html page)
set_property(DIRECTORY APPEND PROPERTY CMAKE_CONFIGURE_DEPENDS views/status_page.html)
file(CONFIGURE OUTPUT status_page.cpp @ONLY CONTENT [[
#include <string_view>
namespace ddl::run {
extern constexpr std::string_view kStatusPage = R"page(@page@)page";
}
]])
target_sources(ddl_run PRIVATE ${CMAKE_CURRENT_BINARY_DIR}/status_page.cpp)

# The agent writes the preloader's files into a folder that it puts in PYTHONPATH. Only sitecustomize may be found
# there, so the others get another suffix.
file(GLOB modules CONFIGURE_DEPENDS ${PROJECT_SOURCE_DIR}/src/python/preload/*.py)
set_property(DIRECTORY APPEND PROPERTY CMAKE_CONFIGURE_DEPENDS ${modules})
set(texts "")
foreach(module ${modules})
  file(READ ${module} text)
  cmake_path(GET module STEM name)
  set(suffix txt)
  if(name STREQUAL sitecustomize)
    set(suffix py)
  endif()
  string(APPEND texts "\"${name}.${suffix}\\0\" R\"python(${text})python\" \"\\0\"\n")
endforeach()
file(CONFIGURE OUTPUT preloader_source.cpp @ONLY CONTENT [[
#include <string_view>
namespace ddl::run {
#pragma GCC diagnostic push
#pragma GCC diagnostic ignored "-Woverlength-strings"
constexpr char kPreloaderBytes[] = @texts@;
#pragma GCC diagnostic pop
extern constexpr std::string_view kPreloaderFiles(kPreloaderBytes, sizeof kPreloaderBytes - 1);
}
]])
target_sources(ddl_run PRIVATE ${CMAKE_CURRENT_BINARY_DIR}/preloader_source.cpp)
set_source_files_properties(${CMAKE_CURRENT_BINARY_DIR}/preloader_source.cpp PROPERTIES SKIP_UNITY_BUILD_INCLUSION ON)
