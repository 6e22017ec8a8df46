# Builds train.cpp with the libtorch in a PyTorch wheel. docs/guide/cpp.md#libtorch has the commands.
cmake_minimum_required(VERSION 4.4)
project(train CXX)
find_package(Torch REQUIRED)
set(NCCL_ROOT ${TORCH_INSTALL_PREFIX}/../nvidia/nccl)    # the NCCL that came with PyTorch
find_package(ddlaunch REQUIRED COMPONENTS nccl)
add_executable(train train.cpp)
target_link_libraries(train PRIVATE ddlaunch::nccl ${TORCH_LIBRARIES})
