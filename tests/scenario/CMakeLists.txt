# Transcripts of core: one test per file.
find_package(nlohmann_json REQUIRED)
add_library(ddl_scenario STATIC cluster.cpp replay.cpp transcript.cpp)
target_include_directories(ddl_scenario PUBLIC ${PROJECT_SOURCE_DIR}/tests)
target_link_libraries(ddl_scenario PUBLIC ddl_core nlohmann_json::nlohmann_json)
ddl_test_code(ddl_scenario)

add_executable(scenario_test scenario_test.cpp)
target_link_libraries(scenario_test PRIVATE ddl_scenario)
ddl_test_code(scenario_test)

file(GLOB transcripts CONFIGURE_DEPENDS ${CMAKE_CURRENT_SOURCE_DIR}/*.txt)
list(REMOVE_ITEM transcripts ${CMAKE_CURRENT_SOURCE_DIR}/CMakeLists.txt)
foreach(transcript ${transcripts})
  cmake_path(GET transcript STEM name)
  add_test(NAME scenario/${name} COMMAND scenario_test ${transcript})
  set_tests_properties(scenario/${name} PROPERTIES LABELS scenario TIMEOUT 60)
endforeach()

add_executable(transcript_test replay_test.cpp transcript_test.cpp)
target_link_libraries(transcript_test PRIVATE ddl_scenario GTest::gmock GTest::gtest_main)
ddl_test_code(transcript_test)
add_test(NAME scenario/transcript_test COMMAND transcript_test)
set_tests_properties(scenario/transcript_test PROPERTIES LABELS scenario TIMEOUT 60)
