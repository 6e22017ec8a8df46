# How the code of launcher and worker library is declared. All of it has the same flags, and so one precompiled header.
find_package(Threads REQUIRED)

# Small before fast: a launch runs almost everything once, and what it waits for is the pages of its own code.
set(ddl_level "")
if(CMAKE_CXX_FLAGS_RELEASE STREQUAL "-O3 -DNDEBUG") # else the user has chosen
  set(ddl_level -Os)
endif()

add_library(ddl_product_options INTERFACE)
target_link_libraries(ddl_product_options INTERFACE ddl_options ddl_hardening Threads::Threads)
target_compile_options(ddl_product_options INTERFACE
  $<$<CONFIG:Release>:${ddl_level}> -ffunction-sections -fdata-sections
  # Not by CMake's property, which gives programs another flag than libraries.
  -fPIC -fvisibility=hidden -fvisibility-inlines-hidden)

# ddl_precompile(<target> <header in cmake/> <options…>): a precompiled header for all targets with these options.
function(ddl_precompile target header)
  file(CONFIGURE OUTPUT ${target}.cpp CONTENT "")
  add_library(${target} OBJECT ${CMAKE_CURRENT_BINARY_DIR}/${target}.cpp)
  target_precompile_headers(${target} PRIVATE ${PROJECT_SOURCE_DIR}/cmake/${header})
  target_link_libraries(${target} PRIVATE ${ARGN})
endfunction()
ddl_precompile(ddl_headers standard_headers.hpp ddl_product_options)

function(ddl_product_code target)
  target_include_directories(${target} PUBLIC ${PROJECT_SOURCE_DIR}/src ${PROJECT_SOURCE_DIR}/include)
  target_link_libraries(${target} PRIVATE ddl_product_options)
  target_precompile_headers(${target} REUSE_FROM ddl_headers)
  ddl_unity(${target})
endfunction()

# ddl_layer(<name> [LINKS ddl_base …]): static library ddl_<name> of the files in src/<name>.
function(ddl_layer name)
  cmake_parse_arguments(ARG "" "" "LINKS" ${ARGN})
  file(GLOB_RECURSE sources CONFIGURE_DEPENDS *.cpp)
  get_target_property(common ddl_common SOURCES)
  list(REMOVE_ITEM sources ${common})
  add_library(ddl_${name} STATIC ${sources})
  target_link_libraries(ddl_${name} PUBLIC ${ARG_LINKS} ddl_common)
  ddl_product_code(ddl_${name})
endfunction()
