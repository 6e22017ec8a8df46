# The target `ddlaunch` of a parent project that has not set DDLAUNCH_LAUNCHER.
#
# The launcher's packages must not be searched in the parent's own run of CMake, where they would replace the parent's
# choices. So this target builds a dummy program. A post-build step builds the real launcher in a separate folder, and
# copies it over the dummy.
if(TARGET ddlaunch)
  return()
endif()
set(folder ${PROJECT_BINARY_DIR}/launcher)
set(settings "")
foreach(name CMAKE_C_COMPILER CMAKE_CXX_COMPILER CMAKE_CXX_COMPILER_LAUNCHER CMAKE_MAKE_PROGRAM CMAKE_PREFIX_PATH
             CMAKE_TOOLCHAIN_FILE CLI11_DIR fmt_DIR nlohmann_json_DIR spdlog_DIR OPENSSL_ROOT_DIR)
  if(${name})
    string(APPEND settings "set(${name} [[${${name}}]] CACHE STRING \"\" FORCE)\n")
  endif()
endforeach()
file(CONFIGURE OUTPUT ${folder}/settings.cmake CONTENT "${settings}" @ONLY)
file(CONFIGURE OUTPUT ${folder}/placeholder.cpp CONTENT "int main() { return 1; }\n")

add_executable(ddlaunch EXCLUDE_FROM_ALL ${folder}/placeholder.cpp)
file(GLOB_RECURSE launcher_sources ${PROJECT_SOURCE_DIR}/src/*.?pp)
set_target_properties(ddlaunch PROPERTIES RUNTIME_OUTPUT_DIRECTORY ${PROJECT_BINARY_DIR}
  LINK_DEPENDS "${launcher_sources}" SKIP_BUILD_RPATH ON INSTALL_RPATH "")
add_custom_command(TARGET ddlaunch POST_BUILD VERBATIM USES_TERMINAL
  COMMAND ${CMAKE_COMMAND} -E rm $<TARGET_FILE:ddlaunch>
  COMMAND ${CMAKE_COMMAND} -S ${PROJECT_SOURCE_DIR} -B ${folder} -G ${CMAKE_GENERATOR} -C ${folder}/settings.cmake
          -DDDLAUNCH_TESTS=OFF -DDDLAUNCH_EXAMPLES=OFF -DDDLAUNCH_NCCL=OFF
          -DCMAKE_RUNTIME_OUTPUT_DIRECTORY_RELEASE=${folder} -DCMAKE_LIBRARY_OUTPUT_DIRECTORY_RELEASE=${folder}
  COMMAND ${CMAKE_COMMAND} --build ${folder} --config Release --target ddlaunch
  COMMAND sh -c [[cp "$0"/ddlaunch "$0"/ddlaunch-*.so "$1"]] ${folder} $<TARGET_FILE_DIR:ddlaunch>)
