# Programs to try ddlaunch with. Each is left out, with a message, when a library that it needs is not there.
add_subdirectory(digits)
add_subdirectory(plain_c)

# The NCCL examples make no kernel, so any C++ compiler does.
function(ddl_nccl_example target source library)
  add_executable(${target} ${source})
  target_link_libraries(${target} PRIVATE ${library} ddl_options)
  set_source_files_properties(nccl_allreduce.cu TARGET_DIRECTORY ${target} PROPERTIES
    LANGUAGE CXX COMPILE_OPTIONS "-x;c++")
endfunction()
if(TARGET ddlaunch::nccl)
  ddl_nccl_example(nccl_allreduce nccl_allreduce.cu ddlaunch::nccl)
  ddl_nccl_example(hybrid_grid hybrid_grid.cpp ddlaunch::nccl)
  ddl_nccl_example(nccl_minimal nccl_minimal.cpp ddlaunch::nccl)
  ddl_nccl_example(nccl_sharded nccl_sharded.cpp ddlaunch::nccl)
  ddl_nccl_example(nccl_training nccl_training.cpp ddlaunch::nccl)
  # This target exists for the static checks. The patterns have no main(); tests/integration/test_nccl_patterns.py adds
  # one and runs them.
  add_library(nccl_patterns OBJECT EXCLUDE_FROM_ALL
    nccl_patterns/adopt.cpp nccl_patterns/one_thread.cpp nccl_patterns/thread_per_gpu.cpp)
  target_link_libraries(nccl_patterns PRIVATE ddlaunch::nccl ddl_options)
endif()
