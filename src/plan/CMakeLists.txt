ddl_layer(plan COLD LINKS ddl_base)

find_package(nlohmann_json REQUIRED)
target_link_libraries(ddl_plan PRIVATE nlohmann_json::nlohmann_json)
