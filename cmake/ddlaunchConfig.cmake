# find_package(ddlaunch [COMPONENTS bootstrap gloo nccl]) defines these targets:
#
#   ddlaunch::bootstrap       the small static library; NCCL is searched for it unless only gloo is named
#   ddlaunch::worker          the whole library; it is shared, where that kind is installed
#   ddlaunch::worker_static   the whole static library
#   ddlaunch::gloo, ::nccl    ddlaunch::worker with Gloo or NCCL; they exist only if they are named as components
cmake_policy(PUSH)
cmake_policy(VERSION 3.13...4.4)
include(${CMAKE_CURRENT_LIST_DIR}/ddlaunchCollectives.cmake)

if(NOT TARGET ddlaunch::bootstrap)
  include(${CMAKE_CURRENT_LIST_DIR}/ddlaunchTargets.cmake)
  foreach(_ddlaunch_target ddlaunch::bootstrap ddlaunch::worker_static)
    if(TARGET ${_ddlaunch_target} AND NOT CMAKE_CXX_COMPILER_LOADED)
      set_property(TARGET ${_ddlaunch_target} APPEND PROPERTY INTERFACE_LINK_LIBRARIES stdc++ m)
    endif()
  endforeach()
  # The targets that hold NCCL and Gloo are global, so that a subdirectory can change them. Each directory that imports
  # ddlaunch gets its own.
  string(MD5 _ddlaunch_name "${CMAKE_CURRENT_BINARY_DIR}")
  set_property(TARGET ddlaunch::bootstrap PROPERTY DDLAUNCH_LIBRARIES_PREFIX ddlaunch::detail_${_ddlaunch_name})
  set_property(TARGET ddlaunch::bootstrap APPEND PROPERTY INTERFACE_LINK_LIBRARIES
               $<TARGET_NAME_IF_EXISTS:ddlaunch::detail_${_ddlaunch_name}_nccl>)
  if(TARGET ddlaunch::worker)
    _ddlaunch_prefer_shared(ddlaunch::bootstrap ddlaunch::worker)
  else()
    add_library(ddlaunch::worker INTERFACE IMPORTED)
    set_target_properties(ddlaunch::worker PROPERTIES INTERFACE_LINK_LIBRARIES ddlaunch::worker_static)
  endif()
  if(CMAKE_CXX_COMPILER_ID STREQUAL "GNU" AND CMAKE_CXX_COMPILER_VERSION VERSION_LESS 8)
    message(WARNING "ddlaunch's C++ headers need g++ 8, but ${CMAKE_CXX_COMPILER} has version "
                    "${CMAKE_CXX_COMPILER_VERSION}. Choose a newer compiler, or include only the C headers.")
  endif()
endif()

# Sets ddlaunch_COMPONENT_FOUND. A component that is not found gives its reason, and fails the package if it is required.
function(_ddlaunch_component component)
  set(library ${component})
  if(component STREQUAL "bootstrap")
    set(library nccl)
  endif()
  get_target_property(prefix ddlaunch::bootstrap DDLAUNCH_LIBRARIES_PREFIX)
  set(libraries ${prefix}_${library})
  if(NOT library MATCHES "^(gloo|nccl)$")
    set(missing "component ${component} is not known; there are: bootstrap, gloo, nccl")
  else()
    set(severity STATUS)
    if(ddlaunch_FIND_QUIETLY)
      set(severity SILENT)
    endif()
    _ddlaunch_collectives(${libraries} ${library} ${severity} "${CMAKE_CURRENT_SOURCE_DIR}")
    if(component STREQUAL "bootstrap" AND NOT wrong_root) # its store and its small collectives need no NCCL
      set(missing "")
    elseif(missing)
      set(missing "component ${component}: ${missing}")
    elseif(NOT TARGET ddlaunch::${component})
      add_library(ddlaunch::${component} INTERFACE IMPORTED)
      set_target_properties(ddlaunch::${component} PROPERTIES INTERFACE_LINK_LIBRARIES "ddlaunch::worker;${libraries}")
    endif()
  endif()

  set(ddlaunch_${component}_FOUND TRUE PARENT_SCOPE)
  if(missing)
    set(ddlaunch_${component}_FOUND FALSE PARENT_SCOPE)
    set(ddlaunch_NOT_FOUND_MESSAGE "${missing}" PARENT_SCOPE)
    if(ddlaunch_FIND_REQUIRED_${component})
      set(ddlaunch_FOUND FALSE PARENT_SCOPE)
    endif()
  endif()
endfunction()

foreach(_ddlaunch_name ${ddlaunch_FIND_COMPONENTS})
  _ddlaunch_component(${_ddlaunch_name})
endforeach()
if(NOT ddlaunch_FIND_COMPONENTS)
  _ddlaunch_component(bootstrap)
endif()
cmake_policy(POP)
