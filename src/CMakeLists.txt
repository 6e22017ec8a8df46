# What the worker library needs of the launcher's layers. It is compiled once, for both.
file(GLOB_RECURSE common_sources CONFIGURE_DEPENDS core/store/*.cpp wire/tcpstore_*.cpp)
foreach(name base/concat base/host_text base/node_list base/slurm_step base/text base/unicode
             net/address net/send_queue net/silence net/socket net/store_server net/tls
             os/clock os/durable_file os/shared_memory os/unix_socket os/write_all
             wire/byte_queue wire/error_report wire/first_bytes wire/http_store wire/snapshot_name
             wire/worker_message)
  list(APPEND common_sources ${CMAKE_CURRENT_SOURCE_DIR}/${name}.cpp)
endforeach()
# Only the headers: the library is loaded at first use.
find_path(OPENSSL_INCLUDE_DIR openssl/ssl.h HINTS ${OPENSSL_ROOT_DIR} ENV OPENSSL_ROOT_DIR PATH_SUFFIXES include)
if(OPENSSL_INCLUDE_DIR)
  target_include_directories(ddl_product_options SYSTEM INTERFACE ${OPENSSL_INCLUDE_DIR})
else()
  message(WARNING "OpenSSL's headers are missing (package libssl-dev): building without tokens and encryption")
  target_compile_definitions(ddl_product_options INTERFACE DDLAUNCH_WITHOUT_OPENSSL)
endif()
add_library(ddl_common STATIC ${common_sources})
ddl_product_code(ddl_common)
target_link_libraries(ddl_common PUBLIC ${CMAKE_DL_LIBS})
set(store_request_sources
  core/store/kv_table.cpp core/store/store_session.cpp net/send_queue.cpp net/store_server.cpp
  wire/byte_queue.cpp wire/tcpstore_encode.cpp wire/tcpstore_opcodes.cpp wire/tcpstore_requests.cpp)
list(TRANSFORM store_request_sources PREPEND ${CMAKE_CURRENT_SOURCE_DIR}/)
ddl_fast_batch(ddl_common store_requests ${store_request_sources})

add_subdirectory(worker)

# A parent project that has not asked for the launcher can still name its target, where its libraries are installed.
set(on_demand "")
if(NOT DDLAUNCH_LAUNCHER AND NOT DDLAUNCH_TESTS)
  if(PROJECT_IS_TOP_LEVEL OR TARGET spdlog::spdlog OR TARGET fmt::fmt) # a parent's own copy would clash with ours
    return()
  endif()
  foreach(package CLI11 nlohmann_json spdlog)
    find_package(${package} QUIET)
    if(NOT ${package}_FOUND)
      return()
    endif()
  endforeach()
  set(on_demand EXCLUDE_FROM_ALL)
endif()
set(not_installed "")
if(on_demand OR NOT DDLAUNCH_INSTALL)
  set(not_installed EXCLUDE_FROM_ALL) # which drops a folder's install rules, too
endif()
foreach(layer base wire plan core os net stacks run commands cli modules python)
  add_subdirectory(${layer} ${not_installed})
endforeach()

# Loads nothing but libc (and what the kernel maps): a launch must not pay for libraries it does not need.
add_executable(ddlaunch ${on_demand} main.cpp)
# The linker keeps the first copy of a template that it meets. So the hot layers' objects precede the cold libraries.
target_link_libraries(ddlaunch PRIVATE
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
endif()
