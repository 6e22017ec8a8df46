find_package(nlohmann_json REQUIRED)

ddl_unit_test(worker_test
  SOURCES collectives_test.cpp group_test.cpp result_checks_test.cpp route_test.cpp store_limits_test.cpp
          store_recorded_test.cpp store_test.cpp stream_test.cpp
  LINKS ddlaunch::worker_static ddl_core Threads::Threads nlohmann_json::nlohmann_json)

# The other tests change the environment or the library's global state, or need options of their own.
ddl_unit_test(world_test SOURCES world_test.cpp LINKS ddlaunch::worker_static)
ddl_unit_test(elastic_test SOURCES elastic_test.cpp LINKS ddlaunch::worker_static ddl_wire Threads::Threads)
ddl_unit_test(progress_calls_test SOURCES progress_test.cpp LINKS ddlaunch::worker_static ddl_wire Threads::Threads)
ddl_unit_test(c_api_test ALONE SOURCES c_api_test.cpp LINKS ddlaunch::worker_static ddl_core Threads::Threads)
ddl_unit_test(traffic_test SOURCES traffic_test.cpp LINKS ddlaunch::worker_static ddl_core Threads::Threads)
target_link_options(traffic_test PRIVATE LINKER:--wrap=opendir,--wrap=unlink)
ddl_unit_test(nccl_test ALONE SOURCES nccl_test.cpp root_listener_test.cpp LINKS ddlaunch::worker_static Threads::Threads)
target_include_directories(nccl_test PRIVATE ${PROJECT_SOURCE_DIR} ${PROJECT_SOURCE_DIR}/src)
ddl_unit_test(meeting_test ALONE SOURCES meeting_test.cpp LINKS ddlaunch::worker_static ddl_core Threads::Threads)
target_include_directories(meeting_test PRIVATE ${PROJECT_SOURCE_DIR})
ddl_unit_test(store_host_test
  SOURCES store_host_test.cpp store_service_test.cpp
  LINKS ddlaunch::worker_static ddl_core Threads::Threads)
ddl_unit_test(report_test SOURCES report_test.cpp LINKS ddlaunch::worker_static)
ddl_unit_test(checkpoint_test SOURCES checkpoint_test.cpp LINKS ddlaunch::worker_static ddl_wire Threads::Threads)
target_include_directories(checkpoint_test PRIVATE ${PROJECT_SOURCE_DIR}/src)
foreach(form borrows keeps)
  ddl_unit_test(gloo_${form}_store_test SOURCES gloo_forms_test.cpp LINKS ddlaunch::worker_static ddl_core Threads::Threads)
  target_include_directories(gloo_${form}_store_test BEFORE PRIVATE ${PROJECT_SOURCE_DIR}/tests/support/stand_in_gloo)
endforeach()
target_compile_definitions(gloo_keeps_store_test PRIVATE STAND_IN_GLOO_KEEPS_STORE)
