if(NOT TARGET ddlaunch::gloo)
  message(STATUS "examples/digits is left out: Gloo was not found (package libgloo-dev)")
  return()
endif()

add_executable(digits dataset.cpp main.cpp model.cpp options.cpp sum_by_gloo.cpp)
target_link_libraries(digits PRIVATE ddlaunch::gloo ddl_options)
ddl_unity(digits)
configure_file(digits.csv digits.csv COPYONLY)
