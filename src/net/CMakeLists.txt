# asio is compiled once, in asio_library.cpp. Whoever includes it needs the same definitions. The aligned allocation is
# switched off because asio 1.22 decides on it by what was included before, differently from file to file.
add_library(ddl_asio INTERFACE)
find_path(ASIO_INCLUDE_DIR asio.hpp)
if(ASIO_INCLUDE_DIR)
  target_include_directories(ddl_asio SYSTEM INTERFACE ${ASIO_INCLUDE_DIR})
endif()
target_compile_definitions(ddl_asio INTERFACE
  ASIO_STANDALONE ASIO_SEPARATE_COMPILATION ASIO_NO_DEPRECATED ASIO_DISABLE_STD_ALIGNED_ALLOC)

ddl_layer(net LINKS ddl_base ddl_wire ddl_core ddl_os Threads::Threads)
target_link_libraries(ddl_net PRIVATE ddl_asio)
