find_package(CLI11 REQUIRED)
ddl_layer(cli LINKS ddl_plan)
target_link_libraries(ddl_cli PRIVATE CLI11::CLI11)
target_compile_definitions(ddl_cli PRIVATE DDLAUNCH_VERSION="${PROJECT_VERSION}")
