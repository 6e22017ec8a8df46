find_package(nlohmann_json REQUIRED)

ddl_layer(wire LINKS ddl_base)
target_link_libraries(ddl_wire PRIVATE nlohmann_json::nlohmann_json)
# A coordinator parses several messages from every node in each round.
ddl_fast_batch(ddl_wire json_parser ${CMAKE_CURRENT_SOURCE_DIR}/json_text.cpp)
