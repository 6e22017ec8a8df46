# The libraries that workers link: the public headers, and nothing but libc and libstdc++ behind them. They carry the
# code that they have in common with the launcher, hidden, so that each stands alone.
#
# ddlaunch_bootstrap contains this folder's code. ddlaunch_worker contains the same objects, and those of the layer
# `state`. So a program that links both archives takes each object from only one of them. process_wide.hpp explains the
# case of the shared library.
file(GLOB_RECURSE sources CONFIGURE_DEPENDS *.cpp)
add_library(ddl_worker OBJECT EXCLUDE_FROM_ALL ${sources} ${store_request_sources})
# Called in every step of a training, where all else waits for the network.
set_source_files_properties(progress.cpp PROPERTIES COMPILE_OPTIONS $<$<CONFIG:Release>:-O2> SKIP_PRECOMPILE_HEADERS ON)
ddl_product_code(ddl_worker)
# One object, as in ddl_common: a program that links ddl_common and a worker library then takes all of either.
set_source_files_properties(${store_request_sources} PROPERTIES UNITY_GROUP small_store)
set(bootstrap_objects $<TARGET_OBJECTS:ddl_worker> $<TARGET_OBJECTS:ddl_bootstrap_common>)

file(GLOB_RECURSE sources CONFIGURE_DEPENDS ${PROJECT_SOURCE_DIR}/src/state/*.cpp)
add_library(ddl_state OBJECT EXCLUDE_FROM_ALL ${sources})
ddl_product_code(ddl_state)
set(objects ${bootstrap_objects} $<TARGET_OBJECTS:ddl_state> $<TARGET_OBJECTS:ddl_state_common>)

# Both kinds are installed unless BUILD_SHARED_LIBS chooses one. The launcher and the Python package need one each.
set(installed_kinds STATIC SHARED)
if(DDLAUNCH_SANITIZE OR (DEFINED BUILD_SHARED_LIBS AND NOT BUILD_SHARED_LIBS))
  set(installed_kinds STATIC)
elseif(BUILD_SHARED_LIBS)
  set(installed_kinds SHARED)
endif()
set(installed_libraries bootstrap ${installed_kinds})
list(TRANSFORM installed_libraries REPLACE STATIC worker_static)
list(TRANSFORM installed_libraries REPLACE SHARED worker)

# ddl_worker_library(<target> <STATIC|SHARED> <name behind ddlaunch::> <objects…>)
function(ddl_worker_library target kind exported)
  add_library(${target} ${kind} ${ARGN})
  target_include_directories(${target} INTERFACE $<BUILD_INTERFACE:${PROJECT_SOURCE_DIR}/include>)
  if(NOT PROJECT_IS_TOP_LEVEL AND NOT ddl_parent_has_cxx)
    # CMake fails on cxx_std_17 if the parent has not enabled C++. It does not link the C++ runtime either.
    target_link_libraries(${target} INTERFACE stdc++ m)
  elseif(exported STREQUAL "bootstrap")
    # A project that has chosen an older standard keeps it, and uses the C headers.
    target_compile_features(${target} INTERFACE $<$<NOT:$<BOOL:$<TARGET_PROPERTY:CXX_STANDARD>>>:cxx_std_17>)
  else()
    target_compile_features(${target} INTERFACE cxx_std_17)
  endif()
  # Threads::Threads would need a C or C++ compiler in the user's project, which may have only CUDA.
  target_link_libraries(${target} PUBLIC pthread PRIVATE ${CMAKE_DL_LIBS})
  if(DDLAUNCH_SANITIZE)
    target_link_options(${target} INTERFACE -fsanitize=${DDLAUNCH_SANITIZE})
  endif()
  string(REGEX REPLACE "_shared$" "" file_name ${target})
  set_target_properties(${target} PROPERTIES OUTPUT_NAME ${file_name} EXPORT_NAME ${exported})
  if(DDLAUNCH_INSTALL AND exported IN_LIST installed_libraries)
    install(TARGETS ${target} EXPORT ddlaunch
      LIBRARY COMPONENT library NAMELINK_COMPONENT development
      ARCHIVE COMPONENT development
      INCLUDES DESTINATION ${CMAKE_INSTALL_INCLUDEDIR})
    set_target_properties(${target} PROPERTIES DDL_INSTALLED ON)
  else()
    set_target_properties(${target} PROPERTIES EXCLUDE_FROM_ALL ON)
  endif()
endfunction()

ddl_worker_library(ddlaunch_bootstrap STATIC bootstrap ${bootstrap_objects})
add_library(ddlaunch::bootstrap ALIAS ddlaunch_bootstrap)
# Each object holds many files, so only the linker can leave out the functions that a program does not call.
target_link_options(ddlaunch_bootstrap INTERFACE LINKER:--gc-sections)

ddl_worker_library(ddlaunch_worker STATIC worker_static ${objects})
add_library(ddlaunch::worker_static ALIAS ddlaunch_worker)
if(NOT DDLAUNCH_SANITIZE)
  ddl_worker_library(ddlaunch_worker_shared SHARED worker ${objects})
  # Symbols and layouts may change with each release, so the SONAME does too. The loader then refuses a program that
  # was linked with another release.
  set_target_properties(ddlaunch_worker_shared PROPERTIES
    VERSION ${PROJECT_VERSION} SOVERSION ${PROJECT_VERSION_MAJOR}.${PROJECT_VERSION_MINOR})
  target_link_libraries(ddlaunch_worker_shared PRIVATE ddl_hardening)
  target_link_options(ddlaunch_worker_shared PRIVATE LINKER:--as-needed,--gc-sections,--exclude-libs,ALL)
  target_link_options(ddlaunch_worker_shared PRIVATE LINKER:--version-script,${CMAKE_CURRENT_SOURCE_DIR}/exports.map)
  set_target_properties(ddlaunch_worker_shared PROPERTIES LINK_DEPENDS ${CMAKE_CURRENT_SOURCE_DIR}/exports.map)
  # The Python package gets a copy of the file as it is built.
  set_target_properties(ddlaunch_worker_shared PROPERTIES BUILD_WITH_INSTALL_RPATH ON)
endif()
# A parent project's program must start wherever it is copied to, so it gets the shared library only on request.
if(SHARED IN_LIST installed_kinds AND (PROJECT_IS_TOP_LEVEL OR BUILD_SHARED_LIBS))
  add_library(ddlaunch::worker ALIAS ddlaunch_worker_shared)
  if(NOT DDLAUNCH_INSTALL AND NOT PROJECT_IS_TOP_LEVEL)
    install(TARGETS ddlaunch_worker_shared LIBRARY NAMELINK_SKIP OPTIONAL) # if the parent has linked it
  endif()
else()
  add_library(ddlaunch::worker ALIAS ddlaunch_worker)
endif()

if(NOT DDLAUNCH_INSTALL)
  return()
endif()
include(CMakePackageConfigHelpers)
set(CMAKE_INSTALL_DEFAULT_COMPONENT_NAME development)
install(DIRECTORY ${PROJECT_SOURCE_DIR}/include/ddlaunch DESTINATION ${CMAKE_INSTALL_INCLUDEDIR})
install(FILES ${PROJECT_SOURCE_DIR}/examples/train.cpp DESTINATION ${CMAKE_INSTALL_DATADIR}/ddlaunch/examples OPTIONAL)
set(package_dir ${CMAKE_INSTALL_LIBDIR}/cmake/ddlaunch)
install(EXPORT ddlaunch NAMESPACE ddlaunch:: FILE ddlaunchTargets.cmake DESTINATION ${package_dir})
write_basic_package_version_file(${CMAKE_CURRENT_BINARY_DIR}/ddlaunchConfigVersion.cmake COMPATIBILITY SameMajorVersion)
install(FILES ${ddl_package_files} ${CMAKE_CURRENT_BINARY_DIR}/ddlaunchConfigVersion.cmake DESTINATION ${package_dir})
set(pc_prefix ${CMAKE_INSTALL_PREFIX})
if(NOT IS_ABSOLUTE ${CMAKE_INSTALL_LIBDIR})
  # From the .pc file's folder up to the prefix, so that an installed tree can be moved.
  file(RELATIVE_PATH up /${CMAKE_INSTALL_LIBDIR}/pkgconfig /)
  string(REGEX REPLACE "/$" "" pc_prefix "\${pcfiledir}/${up}")
endif()
set(prefix "\${prefix}")
cmake_path(APPEND prefix ${CMAKE_INSTALL_LIBDIR} OUTPUT_VARIABLE pc_libdir) # an absolute path replaces the prefix
cmake_path(APPEND prefix ${CMAKE_INSTALL_INCLUDEDIR} OUTPUT_VARIABLE pc_includedir)
set(pc_libs "")
if(NOT SHARED IN_LIST installed_kinds)
  set(pc_libs " -lstdc++ -lm -lpthread -ldl")
endif()
foreach(file ddlaunch.pc ddlaunch-bootstrap.pc)
  configure_file(${PROJECT_SOURCE_DIR}/cmake/${file}.in ${CMAKE_CURRENT_BINARY_DIR}/${file} @ONLY)
  install(FILES ${CMAKE_CURRENT_BINARY_DIR}/${file} DESTINATION ${CMAKE_INSTALL_LIBDIR}/pkgconfig)
endforeach()
