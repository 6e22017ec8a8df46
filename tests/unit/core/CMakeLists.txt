find_package(nlohmann_json REQUIRED)

file(GLOB sources CONFIGURE_DEPENDS *_test.cpp)
ddl_unit_test(core_test SOURCES ${sources} LINKS ddl_core nlohmann_json::nlohmann_json Threads::Threads)
