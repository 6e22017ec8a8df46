# The programs of tests/gpu/run, built against an installed ddlaunch. This is a project of its own, and asks for an old
# CMake, because a machine with a GPU often has only the tools of its image.
cmake_minimum_required(VERSION 3.24...4.4)
project(gpu_programs CXX CUDA)
find_package(ddlaunch REQUIRED COMPONENTS nccl bootstrap)
find_package(Threads REQUIRED)
set(CMAKE_CXX_STANDARD 23)
set(CMAKE_CUDA_STANDARD 20)
add_compile_options(-O1)
cmake_path(SET root NORMALIZE ${PROJECT_SOURCE_DIR}/../../..)

function(add_program name source library)
  add_executable(${name} ${source})
  target_include_directories(${name} PRIVATE ${root} ${root}/examples)
  target_link_libraries(${name} PRIVATE ${library} Threads::Threads)
endfunction()

add_program(training training.cu ddlaunch::nccl)
add_program(sums sums.cu ddlaunch::bootstrap)

# These are the programs of test_nccl_gpu.py, which ddlaunch's own build makes too.
add_program(nccl_allreduce ${root}/examples/nccl_allreduce.cu ddlaunch::nccl)
add_program(hybrid_grid ${root}/examples/hybrid_grid.cpp ddlaunch::nccl)
add_program(nccl_sharded ${root}/examples/nccl_sharded.cpp ddlaunch::nccl)
add_program(nccl_elastic ${root}/tests/integration/workers/nccl_elastic.cpp ddlaunch::nccl)
add_program(nccl_probe_real ${root}/tests/integration/workers/nccl_probe.cpp ddlaunch::nccl)
add_program(overlap_probe_cuda ${root}/tests/integration/workers/overlap_probe.cpp ddlaunch::nccl)
target_compile_definitions(overlap_probe_cuda PRIVATE PROBE_HAS_CUDA)

# Only the benchmark builds this program, which uses the driver's library and not ddlaunch.
add_executable(limits EXCLUDE_FROM_ALL limits.cu)
target_link_libraries(limits PRIVATE cuda Threads::Threads)
