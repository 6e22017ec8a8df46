include(${PROJECT_SOURCE_DIR}/cmake/Tests.cmake)

# Tests choose a version of NCCL with LD_LIBRARY_PATH, which goes before a RUNPATH but not before an RPATH.
add_link_options(LINKER:--enable-new-dtags)

add_subdirectory(support/simulated_gpu)
add_subdirectory(support/stand_in_nvml)
set(kinds unit scenario sim integration interop fuzz bench gpu lint model docs packages)
if(DDLAUNCH_FUZZERS)
  set(kinds fuzz)
elseif(DDLAUNCH_SANITIZE STREQUAL "thread")
  set(kinds unit integration) # of these what has threads; core, wire and plan have none
elseif(DDLAUNCH_SANITIZE)
  set(kinds unit scenario sim integration fuzz)
endif()
if(interop IN_LIST kinds)
  add_subdirectory(support/warm_start)
endif()
foreach(kind ${kinds})
  if(EXISTS ${CMAKE_CURRENT_SOURCE_DIR}/${kind}/CMakeLists.txt)
    add_subdirectory(${kind})
  endif()
endforeach()
