# The parts of the launcher's layers that the worker library needs too. The first two lists are compiled once for both.
set(bootstrap_common_sources
  base/concat base/host_text base/message base/node_list base/slurm_step base/text base/unicode
  net/address net/silence net/socket net/tls os/clock os/shared_memory os/unix_socket os/write_all
  wire/error_report wire/first_bytes wire/http_head wire/http_store wire/worker_message)
set(state_common_sources base/secrets os/durable_file os/snapshot_directory wire/launched_files wire/snapshot_name)
# The launcher's store is optimised for speed. The library's, which serves only jobs without an agent, is for size.
set(store_request_sources
  core/store/kv_table core/store/store_session net/send_queue net/store_server
  wire/byte_queue wire/tcpstore_encode wire/tcpstore_opcodes wire/tcpstore_requests)
foreach(name bootstrap_common_sources state_common_sources store_request_sources)
  list(TRANSFORM ${name} REPLACE ".+" "${CMAKE_CURRENT_SOURCE_DIR}/\\0.cpp")
endforeach()
file(GLOB_RECURSE store_sources CONFIGURE_DEPENDS core/store/*.cpp wire/tcpstore_*.cpp)
list(REMOVE_ITEM store_sources ${store_request_sources})
list(APPEND bootstrap_common_sources ${store_sources})
set(ddl_common_sources ${bootstrap_common_sources} ${state_common_sources} ${store_request_sources})

# Only the headers: the library is loaded at first use.
find_path(OPENSSL_INCLUDE_DIR openssl/ssl.h HINTS ${OPENSSL_ROOT_DIR} ENV OPENSSL_ROOT_DIR PATH_SUFFIXES include)
if(OPENSSL_INCLUDE_DIR)
  target_include_directories(ddl_product_options SYSTEM INTERFACE ${OPENSSL_INCLUDE_DIR})
else()
  message(WARNING "OpenSSL's headers are missing (package libssl-dev): building without tokens and encryption")
  target_compile_definitions(ddl_product_options INTERFACE DDLAUNCH_WITHOUT_OPENSSL)
endif()
foreach(part bootstrap_common state_common)
  add_library(ddl_${part} OBJECT EXCLUDE_FROM_ALL ${${part}_sources})
  ddl_product_code(ddl_${part})
endforeach()

add_subdirectory(worker)

if(NOT DDLAUNCH_LAUNCHER AND NOT DDLAUNCH_TESTS)
  if(NOT PROJECT_IS_TOP_LEVEL)
    include(${PROJECT_SOURCE_DIR}/cmake/LauncherOnDemand.cmake)
  endif()
  return()
endif()

find_package(Threads REQUIRED)
add_library(ddl_common STATIC ${store_request_sources})
ddl_product_code(ddl_common)
ddl_fast_batch(ddl_common store_requests ${store_request_sources})
set(common_objects $<TARGET_OBJECTS:ddl_bootstrap_common> $<TARGET_OBJECTS:ddl_state_common>)
target_sources(ddl_common PRIVATE ${common_objects})
target_link_libraries(ddl_common PUBLIC Threads::Threads ${CMAKE_DL_LIBS})

set(not_installed "")
if(NOT DDLAUNCH_INSTALL)
  set(not_installed EXCLUDE_FROM_ALL) # which drops a folder's install rules, too
endif()
foreach(layer base wire plan core os net stacks run commands cli modules python)
  add_subdirectory(${layer} ${not_installed})
endforeach()

# Loads nothing but libc (and what the kernel maps): a launch must not pay for libraries it does not need.
add_executable(ddlaunch main.cpp)
# The linker keeps the first copy of a template that it meets. So the hot layers' objects precede the cold libraries.
target_link_libraries(ddlaunch PRIVATE ${common_objects}
  $<TARGET_OBJECTS:ddl_common> $<TARGET_OBJECTS:ddl_wire> $<TARGET_OBJECTS:ddl_core> $<TARGET_OBJECTS:ddl_net>)
ddl_product_code(ddlaunch)
target_link_libraries(ddlaunch PRIVATE ddl_cli ddl_commands)
target_link_options(ddlaunch PRIVATE -pie)
set_target_properties(ddlaunch PROPERTIES RUNTIME_OUTPUT_DIRECTORY ${PROJECT_BINARY_DIR})
if(NOT DDLAUNCH_SANITIZE)
  target_link_options(ddlaunch PRIVATE -static-libstdc++ -static-libgcc LINKER:--as-needed,--gc-sections)
  # A portable build's libm.a is only for static programs. So is any libm.a's ceil(), which unoptimised code calls.
  # A user's flags may need other default libraries.
  if(CMAKE_CXX_COMPILER_ID STREQUAL "GNU" AND CMAKE_BUILD_TYPE STREQUAL "Release" AND NOT DDLAUNCH_PORTABLE
     AND ddl_level STREQUAL "-Os" AND "${CMAKE_CXX_FLAGS}${CMAKE_EXE_LINKER_FLAGS}" MATCHES "^ *$")
    # Nothing that is kept of libstdc++ needs libm, but g++ names it and the loader would map it at every start.
    target_link_options(ddlaunch PRIVATE -nodefaultlibs)
    set(CMAKE_CXX_STANDARD_LIBRARIES "-Wl,-Bstatic -lstdc++ -lm -Wl,-Bdynamic -lgcc -lgcc_eh -lpthread -ldl -lc")
  endif()
endif()
get_directory_property(modules DIRECTORY modules BUILDSYSTEM_TARGETS)
foreach(module ${modules})
  add_dependencies(ddlaunch ${module})
endforeach()
if(NOT not_installed)
  install(TARGETS ddlaunch COMPONENT launcher)
  if(PROJECT_IS_TOP_LEVEL AND NOT DDLAUNCH_SANITIZE)
    include(${PROJECT_SOURCE_DIR}/cmake/ShellFiles.cmake)
  endif()
endif()
