find_package(nlohmann_json REQUIRED)

file(GLOB sources CONFIGURE_DEPENDS *_test.cpp)
ddl_unit_test(wire_test SOURCES ${sources} LINKS ddl_wire nlohmann_json::nlohmann_json)
