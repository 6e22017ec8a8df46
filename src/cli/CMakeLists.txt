find_package(CLI11 REQUIRED)
ddl_layer(cli COLD LINKS ddl_plan)
target_link_libraries(ddl_cli PRIVATE CLI11::CLI11)
target_compile_definitions(ddl_cli PRIVATE DDLAUNCH_VERSION="${PROJECT_VERSION}")
set_source_files_properties(options.cpp PROPERTIES SKIP_UNITY_BUILD_INCLUSION ON)

# Written now for tools that only configure, and again at each build.
set(commit_header ${CMAKE_CURRENT_BINARY_DIR}/ddlaunch_commit.h)
set(write_commit ${CMAKE_COMMAND} -DOUTPUT=${commit_header} -P ${PROJECT_SOURCE_DIR}/cmake/Commit.cmake)
execute_process(COMMAND ${write_commit} COMMAND_ERROR_IS_FATAL ANY)
add_custom_target(ddl_commit COMMAND ${write_commit} BYPRODUCTS ${commit_header} COMMENT "Reading the commit")
add_dependencies(ddl_cli ddl_commit)
set_source_files_properties(version.cpp PROPERTIES
  SKIP_UNITY_BUILD_INCLUSION ON INCLUDE_DIRECTORIES ${CMAKE_CURRENT_BINARY_DIR})
