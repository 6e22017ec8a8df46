# How the tests' C++ programs are declared.
find_package(GTest REQUIRED)

# In seconds. They only end a test that hangs: one that computes may get a tenth of a core.
set(ddl_unit_timeout 600)
set(ddl_simulation_timeout 1800)
if(DDLAUNCH_SANITIZE)
  set(ddl_simulation_timeout 5400) # a history takes dozens of times as long
endif()

# tests/run gives CTest four slots for each core. A test that mostly waits takes one.
# ddl_computing_tests(<test>…): these keep a core busy, so they take three.
function(ddl_computing_tests)
  set_tests_properties(${ARGN} PROPERTIES PROCESSORS 3)
endfunction()

# ddl_sanitize_in_full_tier(<test> <its program>): tests/run --full runs it with ASan, too. --release does so with all.
function(ddl_sanitize_in_full_tier test program)
  set_property(TEST ${test} APPEND PROPERTY LABELS sanitized_in_full)
  add_dependencies(sanitized_in_full ${program})
endfunction()
add_custom_target(sanitized_in_full)

# Test code compiles as fast with -Og as with -O0, which has to emit each of the templates' tiny functions, and it runs
# much faster.
add_library(ddl_test_options INTERFACE)
target_compile_options(ddl_test_options INTERFACE $<$<CONFIG:Release>:-Og>)
# Assertions make many temporaries, and g++ is faster if it does not track where their lives end.
target_compile_options(ddl_test_options INTERFACE
  "$<$<AND:$<CONFIG:Release>,$<COMPILE_LANG_AND_ID:CXX,GNU>>:-fstack-reuse=none;-fno-lifetime-dse>")
target_link_libraries(ddl_test_options INTERFACE ddl_options)
# Every assertion holds __FILE__, which is absolute in a unity batch. Strip the clone's path from it, so that clones
# share ccache's entries.
target_compile_options(ddl_test_options INTERFACE -fmacro-prefix-map=${PROJECT_SOURCE_DIR}/=)
ddl_precompile(ddl_test_headers test_headers.hpp ddl_test_options GTest::gmock)
set_target_properties(ddl_test_headers PROPERTIES EXCLUDE_FROM_ALL ON)

add_library(ddl_source_path STATIC ${PROJECT_SOURCE_DIR}/tests/support/source_path.cpp)
target_link_libraries(ddl_source_path PRIVATE ddl_test_options)
target_compile_definitions(ddl_source_path PRIVATE DDLAUNCH_SOURCE_DIR="${PROJECT_SOURCE_DIR}")

# ddl_test_code(<target>): flags, precompiled header and unity batches.
function(ddl_test_code target)
  target_link_libraries(${target} PRIVATE ddl_test_options GTest::gmock)
  target_precompile_headers(${target} REUSE_FROM ddl_test_headers)
  ddl_unity(${target})
endfunction()

# ddl_unit_test(<name> [ALONE] SOURCES a_test.cpp … LINKS ddl_x …): GoogleTest program registered with CTest under unit/.
# Add a new file to an existing program where you can, because only the files of one program share batches.
# ALONE: nothing runs beside it, because it depends on fixed time limits of the product or on free ports.
function(ddl_unit_test name)
  cmake_parse_arguments(ARG ALONE "" "SOURCES;LINKS" ${ARGN})
  add_executable(${name} ${ARG_SOURCES})
  target_include_directories(${name} PRIVATE ${PROJECT_SOURCE_DIR}/tests)
  target_link_libraries(${name} PRIVATE ${ARG_LINKS} ddl_source_path GTest::gtest_main)
  ddl_test_code(${name})
  add_test(NAME unit/${name} COMMAND ${name})
  set_tests_properties(unit/${name} PROPERTIES LABELS unit TIMEOUT ${ddl_unit_timeout} RUN_SERIAL ${ARG_ALONE})
  ddl_computing_tests(unit/${name})
  if(ARG_ALONE)
    set_property(TEST unit/${name} APPEND PROPERTY LABELS serial)
  endif()
  if(CMAKE_CURRENT_SOURCE_DIR MATCHES "/(base|os)$") # raw bytes and descriptors; wire has its fuzz targets
    ddl_sanitize_in_full_tier(unit/${name} ${name})
  endif()
endfunction()
