if(NOT TARGET ddlaunch::gloo)
  message(STATUS "examples/digits is left out: Gloo was not found (package libgloo-dev)")
  return()
endif()

add_library(digits_core STATIC checkpoint.cpp dataset.cpp group.cpp model.cpp options.cpp trainer.cpp)
target_compile_features(digits_core PUBLIC cxx_std_17)
target_include_directories(digits_core PUBLIC ${CMAKE_CURRENT_SOURCE_DIR})
target_link_libraries(digits_core PUBLIC ddlaunch::gloo PRIVATE ddl_options)
ddl_unity(digits_core)

add_executable(digits main.cpp)
target_link_libraries(digits PRIVATE digits_core ddl_options)
configure_file(digits.csv digits.csv COPYONLY)
