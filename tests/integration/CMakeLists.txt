# Tests of the real launcher, one CTest for each pytest file. Hosts are network namespaces: they need root.
find_program(SYSTEM_PYTHON NAMES python3 PATHS /usr/bin NO_DEFAULT_PATH)
if(NOT SYSTEM_PYTHON)
  find_program(SYSTEM_PYTHON NAMES python3 REQUIRED)
endif()

# ddl_pytest(<kind> <file>): runs one file with the programs of this build; exit 77 means skipped.
function(ddl_pytest kind file)
  get_filename_component(name ${file} NAME_WE)
  string(REGEX REPLACE "^test_" "" name ${name})
  add_test(NAME ${kind}/${name}
           COMMAND ${SYSTEM_PYTHON} -B ${PROJECT_SOURCE_DIR}/tests/run_pytest.py ${file}
           WORKING_DIRECTORY ${CMAKE_CURRENT_SOURCE_DIR})
  set_tests_properties(${kind}/${name} PROPERTIES
    LABELS ${kind} SKIP_RETURN_CODE 77 TIMEOUT 1800
    ENVIRONMENT "DDLAUNCH_BIN=${PROJECT_BINARY_DIR}/ddlaunch;DIGITS_BIN=${PROJECT_BINARY_DIR}/examples/digits/digits")
  # tests/run starts these files a second time, with nothing beside them, for their cases that measure.
  get_filename_component(file ${file} ABSOLUTE)
  file(STRINGS ${file} measures REGEX "mark\\.alone")
  if(measures)
    set_property(TEST ${kind}/${name} APPEND PROPERTY LABELS alone)
  endif()
endfunction()

file(GLOB files CONFIGURE_DEPENDS ${CMAKE_CURRENT_SOURCE_DIR}/test_*.py)
foreach(file ${files})
  ddl_pytest(integration ${file})
endforeach()

if(TARGET scenario_test)
  set_property(TEST integration/own_log APPEND PROPERTY ENVIRONMENT "SCENARIO_BIN=$<TARGET_FILE:scenario_test>")
endif()

if(TARGET ddlaunch::gloo)
  add_executable(elastic_probe workers/elastic_probe.cpp)
  target_link_libraries(elastic_probe PRIVATE ddlaunch::gloo)
  ddl_test_code(elastic_probe)
  set_property(TEST integration/run_elastic APPEND PROPERTY
    ENVIRONMENT "ELASTIC_PROBE_BIN=$<TARGET_FILE:elastic_probe>")
  add_executable(fault_probe workers/fault_probe.cpp)
  target_link_libraries(fault_probe PRIVATE ddlaunch::gloo)
  ddl_test_code(fault_probe)
  set_property(TEST integration/random_faults APPEND PROPERTY ENVIRONMENT "FAULT_PROBE_BIN=$<TARGET_FILE:fault_probe>")
  add_executable(gloo_probe workers/gloo_probe.cpp)
  target_link_libraries(gloo_probe PRIVATE ddlaunch::gloo)
  ddl_test_code(gloo_probe)
  set_property(TEST integration/gloo APPEND PROPERTY ENVIRONMENT "GLOO_PROBE_BIN=$<TARGET_FILE:gloo_probe>")
endif()

if(TARGET simulated_gpu)
  foreach(program nccl_random_probe aborted_probe)
    add_executable(${program} workers/${program}.cpp)
    target_include_directories(${program} PRIVATE ${PROJECT_SOURCE_DIR}/examples)
    target_link_libraries(${program} PRIVATE ddlaunch::nccl)
    ddl_test_code(${program})
  endforeach()
endif()

add_executable(verdict_probe workers/verdict_probe.c)
target_link_libraries(verdict_probe PRIVATE ddlaunch::worker ddl_options)
add_executable(checkpoint_probe workers/checkpoint_probe.c)
target_link_libraries(checkpoint_probe PRIVATE ddlaunch::worker ddl_options)
add_executable(collectives_probe workers/collectives_probe.c)
target_link_libraries(collectives_probe PRIVATE ddlaunch::worker ddl_options)
add_executable(snapshot_probe workers/snapshot_probe.c)
target_link_libraries(snapshot_probe PRIVATE ddlaunch::worker ddl_options)
add_executable(training_c_probe workers/training_c_probe.c)
target_link_libraries(training_c_probe PRIVATE ddlaunch::worker ddl_options)
set_target_properties(verdict_probe checkpoint_probe collectives_probe snapshot_probe training_c_probe PROPERTIES
  C_STANDARD 99 C_STANDARD_REQUIRED ON C_EXTENSIONS OFF LINKER_LANGUAGE CXX)
set_property(TEST integration/checkpoint_requested APPEND PROPERTY
  ENVIRONMENT "CHECKPOINT_PROBE_BIN=$<TARGET_FILE:checkpoint_probe>")
set_property(TEST integration/verdicts APPEND PROPERTY
  ENVIRONMENT "VERDICT_PROBE_BIN=$<TARGET_FILE:verdict_probe>")
add_executable(pace_probe workers/pace_probe.cpp)
target_link_libraries(pace_probe PRIVATE ddlaunch::worker)
ddl_test_code(pace_probe)
set_property(TEST integration/pace APPEND PROPERTY ENVIRONMENT "PACE_PROBE_BIN=$<TARGET_FILE:pace_probe>"
  "STAND_IN_NVML_DIR=$<TARGET_FILE_DIR:stand_in_nvml>")
add_executable(state_probe workers/state_probe.cpp)
target_link_libraries(state_probe PRIVATE ddlaunch::worker)
ddl_test_code(state_probe)
add_executable(snapshot_values workers/snapshot_values.cpp)
target_link_libraries(snapshot_values PRIVATE ddlaunch::worker)
ddl_test_code(snapshot_values)
add_executable(training_probe workers/training_probe.cpp)
target_link_libraries(training_probe PRIVATE ddlaunch::worker)
ddl_test_code(training_probe)
add_executable(generated_resumes workers/generated_resumes.cpp)
target_link_libraries(generated_resumes PRIVATE ddlaunch::worker)
ddl_test_code(generated_resumes)
add_executable(forgetful_training workers/forgetful_training.cpp)
target_link_libraries(forgetful_training PRIVATE ddlaunch::worker)
ddl_test_code(forgetful_training)
add_executable(resumed_loops workers/resumed_loops.cpp)
target_link_libraries(resumed_loops PRIVATE ddlaunch::worker)
ddl_test_code(resumed_loops)
add_executable(sweep_probe workers/sweep_probe.cpp)
target_link_libraries(sweep_probe PRIVATE ddlaunch::worker)
ddl_test_code(sweep_probe)
add_executable(history_program workers/history_program.cpp)
target_link_libraries(history_program PRIVATE ddlaunch::worker)
ddl_test_code(history_program)
add_executable(many_trainings workers/many_trainings.cpp)
target_link_libraries(many_trainings PRIVATE ddlaunch::worker)
ddl_test_code(many_trainings)
add_executable(overlap_probe workers/overlap_probe.cpp)
target_link_libraries(overlap_probe PRIVATE ddlaunch::worker)
ddl_test_code(overlap_probe)
add_executable(live_probe workers/live_probe.cpp)
target_link_libraries(live_probe PRIVATE ddlaunch::worker)
ddl_test_code(live_probe)
set_property(TEST integration/live APPEND PROPERTY ENVIRONMENT "LIVE_PROBE_BIN=$<TARGET_FILE:live_probe>")
add_executable(restart_probe workers/restart_probe.cpp)
target_link_libraries(restart_probe PRIVATE ddlaunch::worker)
ddl_test_code(restart_probe)
set_property(TEST integration/restart_command APPEND PROPERTY
  ENVIRONMENT "RESTART_PROBE_BIN=$<TARGET_FILE:restart_probe>")
add_executable(round_probe workers/round_probe.cpp)
target_link_libraries(round_probe PRIVATE ddlaunch::worker)
ddl_test_code(round_probe)
set_property(TEST integration/round_ends APPEND PROPERTY ENVIRONMENT "ROUND_PROBE_BIN=$<TARGET_FILE:round_probe>")
add_executable(hang_probe workers/hang_probe.cpp)
target_link_libraries(hang_probe PRIVATE ddlaunch::worker_static)
ddl_test_code(hang_probe)
set_property(TEST integration/hangs APPEND PROPERTY ENVIRONMENT "HANG_PROBE_BIN=$<TARGET_FILE:hang_probe>")

add_executable(strict_calls_probe workers/strict_calls_probe.cpp)
target_link_libraries(strict_calls_probe PRIVATE Threads::Threads ddl_options)
set_property(TEST integration/hang_watch APPEND PROPERTY
  ENVIRONMENT "STRICT_CALLS_PROBE_BIN=$<TARGET_FILE:strict_calls_probe>")

add_executable(nccl_members workers/nccl_members.cpp)
target_include_directories(nccl_members PRIVATE ${PROJECT_SOURCE_DIR})
target_link_libraries(nccl_members PRIVATE ddlaunch::worker Threads::Threads)
ddl_test_code(nccl_members)
# Programs on the real NCCL, about which LeakSanitizer has much to say.
if(TARGET ddlaunch::nccl AND NOT DDLAUNCH_SANITIZE)
  add_executable(nccl_probe_real workers/nccl_probe.cpp)
  add_executable(nccl_fault_probe workers/nccl_fault_probe.cpp)
  foreach(program nccl_probe_real nccl_fault_probe)
    target_include_directories(${program} PRIVATE ${PROJECT_SOURCE_DIR})
    target_link_libraries(${program} PRIVATE ddlaunch::nccl Threads::Threads)
    ddl_test_code(${program})
  endforeach()
  foreach(program plain_nccl_probe plain_nccl_probe_stripped)
    add_executable(${program} workers/plain_nccl_probe.cpp)
    target_link_libraries(${program} PRIVATE ddlaunch::nccl Threads::Threads ddl_options)
    target_compile_options(${program} PRIVATE -g -O1)
  endforeach()
  target_link_options(plain_nccl_probe_stripped PRIVATE -s LINKER:--build-id)
  add_executable(overlap_probe_cuda workers/overlap_probe.cpp)
  target_compile_definitions(overlap_probe_cuda PRIVATE PROBE_HAS_CUDA)
  target_link_libraries(overlap_probe_cuda PRIVATE ddlaunch::nccl)
  ddl_test_code(overlap_probe_cuda)
  add_executable(generated_resumes_cuda workers/generated_resumes.cpp)
  target_compile_definitions(generated_resumes_cuda PRIVATE PROBE_HAS_CUDA)
  target_link_libraries(generated_resumes_cuda PRIVATE ddlaunch::nccl)
  ddl_test_code(generated_resumes_cuda)
  add_executable(generated_gpu_states workers/generated_gpu_states.cpp)
  target_link_libraries(generated_gpu_states PRIVATE ddlaunch::nccl ${CMAKE_DL_LIBS})
  ddl_test_code(generated_gpu_states)
  add_executable(nccl_elastic workers/nccl_elastic.cpp)
  target_include_directories(nccl_elastic PRIVATE ${PROJECT_SOURCE_DIR}/examples)
  target_link_libraries(nccl_elastic PRIVATE ddlaunch::nccl)
  ddl_test_code(nccl_elastic)
  add_executable(nccl_c_probe workers/nccl_c_probe.c)
  target_link_libraries(nccl_c_probe PRIVATE ddlaunch::nccl ddl_options)
  set_target_properties(nccl_c_probe PROPERTIES C_STANDARD 99 C_EXTENSIONS OFF)
endif()

# The default tier of tests/run starts no program that uses NCCL, so it builds only this target.
add_custom_target(probes_without_nccl)
get_directory_property(targets BUILDSYSTEM_TARGETS)
foreach(target ${targets})
  get_target_property(type ${target} TYPE)
  get_target_property(libraries ${target} LINK_LIBRARIES)
  if(type STREQUAL EXECUTABLE AND NOT ddlaunch::nccl IN_LIST libraries)
    add_dependencies(probes_without_nccl ${target})
  endif()
endforeach()

set_property(TEST integration/binding integration/hang_watch integration/rank_figures integration/sick_nodes
  APPEND PROPERTY ENVIRONMENT "STAND_IN_NVML_DIR=$<TARGET_FILE_DIR:stand_in_nvml>")

# What the ThreadSanitizer run is for: workers with threads, and the launcher's look-up of names. The rest of the
# launcher has one thread.
foreach(name digits nccl rendezvous run_elastic)
  set_property(TEST integration/${name} APPEND PROPERTY LABELS threads)
endforeach()

foreach(name console exit_codes files_that_hang metrics nccl node_faults run_elastic signals state terminal token
             worker_store)
  ddl_sanitize_in_full_tier(integration/${name})
endforeach()

# These run the CMake that has made this build.
get_filename_component(cmake_folder "${CMAKE_COMMAND}" DIRECTORY)
set_tests_properties(integration/package integration/foreign_builds integration/bootstrap integration/subproject
                     integration/toolchain_choice PROPERTIES
  ENVIRONMENT_MODIFICATION PATH=path_list_prepend:${cmake_folder})

ddl_computing_tests(integration/foreign_builds integration/subproject integration/toolchain_choice)
ddl_computing_tests(integration/package integration/chaos integration/many_nodes
                    integration/many_ranks)
# The longest start first.
set_tests_properties(integration/package integration/live integration/preload integration/rendezvous
                     integration/preload_results integration/sick_nodes integration/told_differently
                     integration/interruptions integration/nccl PROPERTIES COST 100)
