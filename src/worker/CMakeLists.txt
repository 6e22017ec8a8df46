# The library that workers link: the public headers, and nothing but libc and libstdc++ behind them. It carries the code
# that it has in common with the launcher, hidden, so that a static or shared ddlaunch_worker stands alone.
# The layer `state` is linked into the same file, since released programs look for its symbols there.
file(GLOB_RECURSE sources CONFIGURE_DEPENDS *.cpp ${PROJECT_SOURCE_DIR}/src/state/*.cpp)
# The launcher's store is optimised for speed. The library's, which serves only jobs without an agent, is for size.
set(common_objects $<FILTER:$<TARGET_OBJECTS:ddl_common>,EXCLUDE,/store_requests\\.cpp>)
if(DDLAUNCH_UNITY)
  list(APPEND sources ${store_request_sources})
endif()
add_library(ddl_worker OBJECT ${sources})
set(objects $<TARGET_OBJECTS:ddl_worker> ${common_objects})
# Called in every step of a training, where all else waits for the network.
set_source_files_properties(progress.cpp PROPERTIES COMPILE_OPTIONS $<$<CONFIG:Release>:-O2> SKIP_PRECOMPILE_HEADERS ON)
ddl_product_code(ddl_worker)
# One object, as in ddl_common: a program that links both libraries then takes all of either.
set_source_files_properties(${store_request_sources} PROPERTIES UNITY_GROUP small_store)

# Both kinds are installed unless BUILD_SHARED_LIBS chooses one. The launcher and the Python package need one each.
set(installed_kinds STATIC SHARED)
if(DDLAUNCH_SANITIZE OR (DEFINED BUILD_SHARED_LIBS AND NOT BUILD_SHARED_LIBS))
  set(installed_kinds STATIC)
elseif(BUILD_SHARED_LIBS)
  set(installed_kinds SHARED)
endif()

# ddl_worker_library(<target> <STATIC|SHARED> <name behind ddlaunch::> <objects…>)
function(ddl_worker_library target kind exported)
  add_library(${target} ${kind} ${ARGN})
  target_include_directories(${target} INTERFACE $<BUILD_INTERFACE:${PROJECT_SOURCE_DIR}/include>)
  if(PROJECT_IS_TOP_LEVEL OR ddl_parent_has_cxx) # else CMake looks for the feature in a compiler that the parent lacks
    target_compile_features(${target} INTERFACE cxx_std_17)
  elseif(kind STREQUAL "STATIC")
    target_link_libraries(${target} INTERFACE stdc++ m)
  endif()
  target_link_libraries(${target} PUBLIC Threads::Threads PRIVATE ${CMAKE_DL_LIBS})
  set_target_properties(${target} PROPERTIES OUTPUT_NAME ddlaunch_worker EXPORT_NAME ${exported})
  if(DDLAUNCH_INSTALL AND kind IN_LIST installed_kinds)
    install(TARGETS ${target} EXPORT ddlaunch
      LIBRARY COMPONENT library NAMELINK_COMPONENT development
      ARCHIVE COMPONENT development
      INCLUDES DESTINATION ${CMAKE_INSTALL_INCLUDEDIR})
  else()
    set_target_properties(${target} ddl_worker ddl_common ddl_headers PROPERTIES EXCLUDE_FROM_ALL ON)
  endif()
endfunction()

ddl_worker_library(ddlaunch_worker STATIC worker_static ${objects})
add_library(ddlaunch::worker_static ALIAS ddlaunch_worker)
if(DDLAUNCH_SANITIZE)
  target_link_options(ddlaunch_worker INTERFACE -fsanitize=${DDLAUNCH_SANITIZE})
else()
  ddl_worker_library(ddlaunch_worker_shared SHARED worker ${objects})
  # These vtables are released symbols, which a packager's -flto would make local.
  foreach(class 10StoreError 11RoundBroken 15CheckpointError 16EnvironmentError)
    target_link_options(ddlaunch_worker_shared PRIVATE LINKER:--undefined=_ZTVN8ddlaunch${class}E)
  endforeach()
  # A program runs with every later library of the same SONAME. To remove a symbol or to change a public type's layout
  # takes a new SOVERSION: see tests/integration/test_abi.py.
  set_target_properties(ddlaunch_worker_shared PROPERTIES VERSION ${PROJECT_VERSION} SOVERSION 1)
  target_link_libraries(ddlaunch_worker_shared PRIVATE ddl_hardening)
  target_link_options(ddlaunch_worker_shared PRIVATE LINKER:--as-needed,--gc-sections,--exclude-libs,ALL)
  target_link_options(ddlaunch_worker_shared PRIVATE LINKER:--version-script,${CMAKE_CURRENT_SOURCE_DIR}/exports.map)
  set_target_properties(ddlaunch_worker_shared PROPERTIES LINK_DEPENDS ${CMAKE_CURRENT_SOURCE_DIR}/exports.map)
  # The Python package gets a copy of the file as it is built.
  set_target_properties(ddlaunch_worker_shared PROPERTIES BUILD_WITH_INSTALL_RPATH ON)
endif()
if(SHARED IN_LIST installed_kinds)
  add_library(ddlaunch::worker ALIAS ddlaunch_worker_shared)
else()
  add_library(ddlaunch::worker ALIAS ddlaunch_worker)
endif()

if(NOT DDLAUNCH_INSTALL)
  return()
endif()
include(CMakePackageConfigHelpers)
set(CMAKE_INSTALL_DEFAULT_COMPONENT_NAME development)
if(SHARED IN_LIST installed_kinds)
  add_library(ddlaunch_worker_first_soname SHARED first_soname.c)
  target_link_libraries(ddlaunch_worker_first_soname PRIVATE ddlaunch_worker_shared ddl_hardening)
  target_link_options(ddlaunch_worker_first_soname PRIVATE LINKER:--no-as-needed,--disable-new-dtags)
  set_target_properties(ddlaunch_worker_first_soname PROPERTIES
    OUTPUT_NAME ddlaunch_worker SUFFIX .so.0 INSTALL_RPATH $ORIGIN BUILD_WITH_INSTALL_RPATH ON)
  # Only on request, which the packages make. Unreleased builds used this name with another layout of World, and the
  # loader cannot tell their programs apart: a plain install leaves the .so.0 that a machine already has.
  install(TARGETS ddlaunch_worker_first_soname LIBRARY COMPONENT first_soname EXCLUDE_FROM_ALL)
endif()
install(DIRECTORY ${PROJECT_SOURCE_DIR}/include/ddlaunch DESTINATION ${CMAKE_INSTALL_INCLUDEDIR})
install(FILES ${PROJECT_SOURCE_DIR}/examples/train.cpp DESTINATION ${CMAKE_INSTALL_DATADIR}/ddlaunch/examples OPTIONAL)
set(package_dir ${CMAKE_INSTALL_LIBDIR}/cmake/ddlaunch)
install(EXPORT ddlaunch NAMESPACE ddlaunch:: FILE ddlaunchTargets.cmake DESTINATION ${package_dir})
write_basic_package_version_file(${CMAKE_CURRENT_BINARY_DIR}/ddlaunchConfigVersion.cmake COMPATIBILITY SameMajorVersion)
install(FILES ${PROJECT_SOURCE_DIR}/cmake/ddlaunchConfig.cmake ${PROJECT_SOURCE_DIR}/cmake/ddlaunchCollectives.cmake
              ${CMAKE_CURRENT_BINARY_DIR}/ddlaunchConfigVersion.cmake
        DESTINATION ${package_dir})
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
configure_file(${PROJECT_SOURCE_DIR}/cmake/ddlaunch.pc.in ${CMAKE_CURRENT_BINARY_DIR}/ddlaunch.pc @ONLY)
install(FILES ${CMAKE_CURRENT_BINARY_DIR}/ddlaunch.pc DESTINATION ${CMAKE_INSTALL_LIBDIR}/pkgconfig)
