# Tests on real GPUs, for machines that have one or more; elsewhere they are reported as skipped, which CI allows for this
# label alone. tests/gpu/run runs the same files on an installed wheel, which the guide's and the CUDA programs need.
if(NOT DDLAUNCH_SANITIZE)
  foreach(name failures guide programs resumes training)
    ddl_pytest(gpu test_${name}_gpu.py)
  endforeach()
endif()
if(TARGET ddlaunch::nccl AND DDLAUNCH_EXAMPLES AND NOT DDLAUNCH_SANITIZE)
  ddl_pytest(gpu test_nccl_gpu.py)
  set_property(TEST gpu/nccl_gpu APPEND PROPERTY ENVIRONMENT
    "NCCL_PROGRAMS=${PROJECT_BINARY_DIR}/tests/integration;NCCL_EXAMPLES=${PROJECT_BINARY_DIR}/examples")
else()
  message(STATUS "tests/gpu/test_nccl_gpu.py is left out: it needs NCCL, the examples and a build without sanitizers")
endif()
