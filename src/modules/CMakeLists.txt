# What needs another library than libc is a module of its own, loaded at first use, so that a plain launch pays nothing.

# ddl_module(<target> <file name> <source> <library…>)
function(ddl_module target name source)
  add_library(${target} MODULE ${source})
  target_include_directories(${target} PRIVATE ${PROJECT_SOURCE_DIR}/src)
  target_link_libraries(${target} PRIVATE ${ARGN} ddl_options ddl_hardening)
  set_target_properties(${target} PROPERTIES
    PREFIX "" OUTPUT_NAME ${name} SUFFIX .so
    CXX_VISIBILITY_PRESET hidden VISIBILITY_INLINES_HIDDEN ON
    LIBRARY_OUTPUT_DIRECTORY ${PROJECT_BINARY_DIR})
  # A C++ runtime of its own, unless the library brings one: exceptions don't pass from one to the other.
  if(NOT DDLAUNCH_SANITIZE AND NOT target STREQUAL ddlaunch_yaml)
    target_link_options(${target} PRIVATE -static-libstdc++ -static-libgcc -Wl,--exclude-libs,ALL -Wl,--as-needed)
  endif()
  install(TARGETS ${target} LIBRARY DESTINATION ${ddl_module_dir} COMPONENT launcher)
endfunction()

find_package(CURL QUIET)
if(CURL_FOUND)
  ddl_module(ddlaunch_etcd ddlaunch-etcd etcd_http.cpp CURL::libcurl)
else()
  message(STATUS "libcurl's headers are missing (package libcurl4-openssl-dev): building without rendezvous by etcd")
endif()

find_path(HWLOC_INCLUDE_DIR hwloc.h)
find_library(HWLOC_LIBRARY hwloc)
mark_as_advanced(HWLOC_INCLUDE_DIR HWLOC_LIBRARY)
if(HWLOC_INCLUDE_DIR AND HWLOC_LIBRARY)
  add_library(ddl_hwloc INTERFACE)
  target_include_directories(ddl_hwloc SYSTEM INTERFACE ${HWLOC_INCLUDE_DIR})
  target_link_libraries(ddl_hwloc INTERFACE ${HWLOC_LIBRARY})
  ddl_module(ddlaunch_topology ddlaunch-topology topology.cpp ddl_hwloc)
else()
  message(STATUS "hwloc's headers are missing (package libhwloc-dev): building without --bind")
endif()

# Not its archive in the launcher: what that sets up before main would make every start a tenth longer.
find_path(YAML_CPP_INCLUDE_DIR yaml-cpp/yaml.h)
find_library(YAML_CPP_LIBRARY yaml-cpp)
mark_as_advanced(YAML_CPP_INCLUDE_DIR YAML_CPP_LIBRARY)
if(YAML_CPP_INCLUDE_DIR AND YAML_CPP_LIBRARY)
  add_library(ddl_yaml_cpp INTERFACE)
  target_include_directories(ddl_yaml_cpp SYSTEM INTERFACE ${YAML_CPP_INCLUDE_DIR})
  target_link_libraries(ddl_yaml_cpp INTERFACE ${YAML_CPP_LIBRARY})
  ddl_module(ddlaunch_yaml ddlaunch-yaml yaml.cpp ddl_yaml_cpp)
else()
  message(STATUS "yaml-cpp's headers are missing (package libyaml-cpp-dev): building without accelerate's YAML files")
endif()

find_path(LIBDW_INCLUDE_DIR elfutils/libdwfl.h)
find_library(LIBDW_LIBRARY dw)
mark_as_advanced(LIBDW_INCLUDE_DIR LIBDW_LIBRARY)
if(LIBDW_INCLUDE_DIR AND LIBDW_LIBRARY)
  add_library(ddl_libdw INTERFACE)
  target_include_directories(ddl_libdw SYSTEM INTERFACE ${LIBDW_INCLUDE_DIR})
  target_link_libraries(ddl_libdw INTERFACE ${LIBDW_LIBRARY})
  ddl_module(ddlaunch_unwind ddlaunch-unwind unwind.cpp ddl_libdw)
else()
  message(STATUS "libdw's headers are missing (package libdw-dev): building without stacks of native code")
endif()

# Workers load the shim, so it has neither a C++ runtime nor a sanitizer's.
ddl_module(ddlaunch_shim ddlaunch-shim shim.cpp ${CMAKE_DL_LIBS})
# Unoptimised, or with its assertions, the standard library's inline code would call into libstdc++.
target_compile_options(ddlaunch_shim PRIVATE -O2 -U_GLIBCXX_ASSERTIONS -fno-exceptions -fno-sanitize=all)
target_link_options(ddlaunch_shim PRIVATE -fno-sanitize=all)
set_target_properties(ddlaunch_shim PROPERTIES LINKER_LANGUAGE C INSTALL_RPATH "")
if(DDLAUNCH_SANITIZE OR DDLAUNCH_FUZZERS)
  set_target_properties(ddlaunch_shim PROPERTIES LINK_LIBRARIES "${CMAKE_DL_LIBS}")
  target_link_options(ddlaunch_shim PRIVATE LINKER:--as-needed)
endif()
