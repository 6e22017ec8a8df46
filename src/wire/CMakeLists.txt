find_package(nlohmann_json REQUIRED)

ddl_layer(wire LINKS ddl_base)
target_link_libraries(ddl_wire PRIVATE nlohmann_json::nlohmann_json)
