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

# ddl_find_library(<target> <prefix of the cache variables> <header> <library>): defines the target if both are there.
function(ddl_find_library target prefix header library)
  find_path(${prefix}_INCLUDE_DIR ${header})
  find_library(${prefix}_LIBRARY ${library})
  mark_as_advanced(${prefix}_INCLUDE_DIR ${prefix}_LIBRARY)
  if(${prefix}_INCLUDE_DIR AND ${prefix}_LIBRARY)
    add_library(${target} INTERFACE)
    target_include_directories(${target} SYSTEM INTERFACE ${${prefix}_INCLUDE_DIR})
    target_link_libraries(${target} INTERFACE ${${prefix}_LIBRARY})
  endif()
endfunction()

find_package(CURL QUIET)
if(CURL_FOUND)
  ddl_module(ddlaunch_etcd ddlaunch-etcd etcd_http.cpp CURL::libcurl)
else()
  message(STATUS "libcurl's headers are missing (package libcurl4-openssl-dev): building without rendezvous by etcd")
endif()

ddl_find_library(ddl_hwloc HWLOC hwloc.h hwloc)
if(TARGET ddl_hwloc)
  ddl_module(ddlaunch_topology ddlaunch-topology topology.cpp ddl_hwloc)
else()
  message(STATUS "hwloc's headers are missing (package libhwloc-dev): building without --bind")
endif()

# Not its archive in the launcher: what that sets up before main would make every start a tenth longer.
ddl_find_library(ddl_yaml_cpp YAML_CPP yaml-cpp/yaml.h yaml-cpp)
if(TARGET ddl_yaml_cpp)
  ddl_module(ddlaunch_yaml ddlaunch-yaml yaml.cpp ddl_yaml_cpp)
else()
  message(STATUS "yaml-cpp's headers are missing (package libyaml-cpp-dev): building without accelerate's YAML files")
endif()

ddl_find_library(ddl_libdw LIBDW elfutils/libdwfl.h dw)
if(TARGET ddl_libdw)
  ddl_module(ddlaunch_unwind ddlaunch-unwind unwind.cpp ddl_libdw)
else()
  message(STATUS "libdw's headers are missing (package libdw-dev): building without stacks of native code")
endif()

ddl_module(ddlaunch_training ddlaunch-training training.cpp ddlaunch::worker_static)
target_link_options(ddlaunch_training PRIVATE LINKER:--gc-sections)

# Workers load these two, so they have neither a C++ runtime nor a sanitizer's.
ddl_module(ddlaunch_shim ddlaunch-shim "shim.cpp;shim_files.cpp;shim_variables.cpp" ${CMAKE_DL_LIBS})
ddl_module(ddlaunch_hook ddlaunch-hook hook.cpp)
# Its functions have no arrays, so the usual option would protect none, and the library would look unhardened.
set_source_files_properties(hook.cpp PROPERTIES COMPILE_OPTIONS -fstack-protector-all)
foreach(target ddlaunch_shim ddlaunch_hook)
  # Unoptimised, or with its assertions, the standard library's inline code would call into libstdc++.
  target_compile_options(${target} PRIVATE -O2 -U_GLIBCXX_ASSERTIONS -fno-exceptions -fno-sanitize=all)
  target_link_options(${target} PRIVATE -fno-sanitize=all)
  set_target_properties(${target} PROPERTIES LINKER_LANGUAGE C INSTALL_RPATH "")
  if(DDLAUNCH_SANITIZE OR DDLAUNCH_FUZZERS)
    set_target_properties(${target} PROPERTIES LINK_LIBRARIES "${CMAKE_DL_LIBS}")
    target_link_options(${target} PRIVATE LINKER:--as-needed)
  endif()
endforeach()
