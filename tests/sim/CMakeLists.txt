# Random histories by seed: of a job in memory (the pretended cluster of tests/scenario), and of whole nodes on a faulty
# network, of snapshots at real sizes, of programs with trainings, and of rounds that fail.
add_executable(random_job_test random_job_test.cpp)
target_link_libraries(random_job_test PRIVATE ddl_scenario GTest::gmock GTest::gtest_main)
ddl_test_code(random_job_test)

add_executable(takeover_test budget_test.cpp every_order_test.cpp interruption_test.cpp spare_test.cpp stop_test.cpp
  takeover_test.cpp network_world.cpp network_world_commands.cpp network_world_wires.cpp network_world_workers.cpp)
target_include_directories(takeover_test PRIVATE ${PROJECT_SOURCE_DIR}/tests)
target_link_libraries(takeover_test PRIVATE ddl_core GTest::gtest_main)
ddl_test_code(takeover_test)

add_executable(snapshot_test snapshot_test.cpp snapshot_world.cpp snapshot_world_disks.cpp snapshot_world_spares.cpp
  snapshot_world_workers.cpp)
target_include_directories(snapshot_test PRIVATE ${PROJECT_SOURCE_DIR}/tests)
target_link_libraries(snapshot_test PRIVATE ddlaunch::worker_static ddl_core GTest::gtest_main)
ddl_test_code(snapshot_test)

add_executable(lifecycle_test lifecycle_agent.cpp lifecycle_call.cpp lifecycle_cluster.cpp lifecycle_history.cpp
  lifecycle_job.cpp lifecycle_oracle.cpp lifecycle_program.cpp lifecycle_storage.cpp lifecycle_test.cpp)
target_include_directories(lifecycle_test PRIVATE ${PROJECT_SOURCE_DIR}/tests)
target_link_libraries(lifecycle_test PRIVATE ddlaunch::worker_static ddl_core GTest::gtest_main)
ddl_test_code(lifecycle_test)

add_executable(blame_test blame_job.cpp blame_round.cpp blame_shell.cpp blame_test.cpp blame_texts.cpp)
target_include_directories(blame_test PRIVATE ${PROJECT_SOURCE_DIR}/tests)
target_link_libraries(blame_test PRIVATE ddl_run GTest::gtest_main)
ddl_test_code(blame_test)

foreach(name random_job_test takeover_test snapshot_test lifecycle_test blame_test)
  add_test(NAME sim/${name} COMMAND ${name})
  set_tests_properties(sim/${name} PROPERTIES LABELS sim TIMEOUT ${ddl_simulation_timeout})
  ddl_computing_tests(sim/${name})
  # ASan spends a third of its time on the stacks of allocations. A seed that is replayed by hand has them whole.
  set_tests_properties(sim/${name} PROPERTIES
    ENVIRONMENT_MODIFICATION "ASAN_OPTIONS=path_list_append:malloc_context_size=2")
endforeach()
set_tests_properties(sim/takeover_test PROPERTIES COST 1000) # the longest starts first
# These histories take two milliseconds each, so every tier plays thousands.
set_property(TEST sim/lifecycle_test APPEND PROPERTY ENVIRONMENT_MODIFICATION "DDLAUNCH_SIM_SEEDS=unset:")

# Only the stage `searches` of --release runs this.
find_program(Python3_EXECUTABLE python3 REQUIRED)
add_test(NAME sim/lifecycle_mutations COMMAND_EXPAND_LISTS
  COMMAND ${Python3_EXECUTABLE} -B ${CMAKE_CURRENT_SOURCE_DIR}/lifecycle_mutations.py ${CMAKE_CXX_COMPILER}
          $<TARGET_OBJECTS:lifecycle_test> $<TARGET_FILE:ddlaunch::worker_static> $<TARGET_FILE:ddl_core>
          $<TARGET_FILE:ddl_wire> $<TARGET_FILE:ddl_plan> $<TARGET_FILE:ddl_base> $<TARGET_FILE:ddl_common>
          $<TARGET_FILE:GTest::gtest_main> $<TARGET_FILE:GTest::gtest>)
set_tests_properties(sim/lifecycle_mutations PROPERTIES LABELS further_search TIMEOUT 1200)
ddl_computing_tests(sim/lifecycle_mutations)
