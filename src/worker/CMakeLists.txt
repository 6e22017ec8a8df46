# The library that workers link: the public headers, and nothing but libc and libstdc++ behind them. It carries its own
# copy of the protocol, hidden, so that a static or shared ddlaunch_worker stands alone.
include(GNUInstallDirs)
include(CMakePackageConfigHelpers)

set(worker_sources
  agent_link.cpp c_api.cpp c_report.cpp checkpoint.cpp elastic.cpp progress.cpp report.cpp route.cpp socket_name.cpp
  stack_dump.cpp store.cpp store_connection.cpp store_host.cpp store_service.cpp stream.cpp world.cpp world_mpi.cpp
  world_slurm.cpp world_variables.cpp)
# The rest of the house that it carries; small before fast: a worker waits for the network here.
set(carried_sources
  ../base/host_text.cpp ../base/node_list.cpp ../base/slurm_step.cpp ../base/text.cpp ../base/unicode.cpp
  ../core/store/kv_table.cpp ../core/store/kv_waits.cpp ../core/store/store_dialect.cpp ../core/store/store_session.cpp ../os/clock.cpp
  ../core/store/http_store.cpp
  ../os/shared_memory.cpp ../os/unix_socket.cpp
  ../wire/byte_queue.cpp ../wire/error_report.cpp ../wire/first_bytes.cpp ../wire/http_store.cpp ../wire/tcpstore_encode.cpp
  ../wire/tcpstore_opcodes.cpp
  ../wire/tcpstore_replies.cpp ../wire/tcpstore_requests.cpp ../wire/worker_message.cpp)
set_source_files_properties(${carried_sources} c_api.cpp elastic.cpp report.cpp store.cpp store_connection.cpp store_host.cpp store_service.cpp stream.cpp
  world_mpi.cpp world_slurm.cpp world_variables.cpp
  PROPERTIES COMPILE_OPTIONS $<$<CONFIG:Release>:-Os>)

# ddl_worker_library(<target> <STATIC|SHARED> <name for find_package>)
function(ddl_worker_library target kind exported)
  add_library(${target} ${kind} ${worker_sources} ${carried_sources})
  target_include_directories(${target}
    PUBLIC $<BUILD_INTERFACE:${PROJECT_SOURCE_DIR}/include> $<INSTALL_INTERFACE:${CMAKE_INSTALL_INCLUDEDIR}>
    PRIVATE ${PROJECT_SOURCE_DIR}/src)
  target_compile_features(${target} PUBLIC cxx_std_17)
  target_link_libraries(${target}
    PUBLIC Threads::Threads
    PRIVATE $<BUILD_INTERFACE:ddl_options> $<BUILD_INTERFACE:tl::expected>)
  set_target_properties(${target} PROPERTIES
    OUTPUT_NAME ddlaunch_worker EXPORT_NAME ${exported}
    CXX_VISIBILITY_PRESET hidden VISIBILITY_INLINES_HIDDEN ON POSITION_INDEPENDENT_CODE ON)
  install(TARGETS ${target} EXPORT ddlaunch)
endfunction()

ddl_worker_library(ddlaunch_worker STATIC worker_static)
add_library(ddlaunch::worker ALIAS ddlaunch_worker)
if(NOT DDLAUNCH_SANITIZE)
  ddl_worker_library(ddlaunch_worker_shared SHARED worker)
  set_target_properties(ddlaunch_worker_shared PROPERTIES VERSION ${PROJECT_VERSION} SOVERSION 0)
  target_link_options(ddlaunch_worker_shared PRIVATE -Wl,--as-needed -Wl,--exclude-libs,ALL)
endif()

install(DIRECTORY ${PROJECT_SOURCE_DIR}/include/ddlaunch DESTINATION ${CMAKE_INSTALL_INCLUDEDIR})
set(package_dir ${CMAKE_INSTALL_LIBDIR}/cmake/ddlaunch)
install(EXPORT ddlaunch NAMESPACE ddlaunch:: FILE ddlaunchTargets.cmake DESTINATION ${package_dir})
write_basic_package_version_file(${CMAKE_CURRENT_BINARY_DIR}/ddlaunchConfigVersion.cmake COMPATIBILITY SameMinorVersion)
install(FILES ${PROJECT_SOURCE_DIR}/cmake/ddlaunchConfig.cmake ${PROJECT_SOURCE_DIR}/cmake/FindGloo.cmake
              ${PROJECT_SOURCE_DIR}/cmake/FindNCCL.cmake ${CMAKE_CURRENT_BINARY_DIR}/ddlaunchConfigVersion.cmake
        DESTINATION ${package_dir})
# From the .pc file's folder up to the prefix, so that an installed tree can be moved.
file(RELATIVE_PATH pc_up /${CMAKE_INSTALL_LIBDIR}/pkgconfig /)
string(REGEX REPLACE "/$" "" pc_up "${pc_up}")
configure_file(${PROJECT_SOURCE_DIR}/cmake/ddlaunch.pc.in ${CMAKE_CURRENT_BINARY_DIR}/ddlaunch.pc @ONLY)
install(FILES ${CMAKE_CURRENT_BINARY_DIR}/ddlaunch.pc DESTINATION ${CMAKE_INSTALL_LIBDIR}/pkgconfig)
