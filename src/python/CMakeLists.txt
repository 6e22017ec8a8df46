# The Python package: plain files, with the worker library beside them so that the folder can be copied anywhere.
# PYTHONPATH=build/python uses it from the build tree.
set(DDLAUNCH_PYTHON_DIR lib/python3/dist-packages CACHE STRING "where the Python package goes, below the prefix")
if(NOT TARGET ddlaunch_worker_shared)
  return()
endif()
set(staged ${PROJECT_BINARY_DIR}/python/ddlaunch)
file(GLOB modules RELATIVE ${CMAKE_CURRENT_SOURCE_DIR} CONFIGURE_DEPENDS ddlaunch/*.py)
foreach(module ${modules})
  configure_file(${module} ${PROJECT_BINARY_DIR}/python/${module} COPYONLY)
endforeach()
set(library $<TARGET_FILE:ddlaunch_worker_shared>)
add_custom_target(ddlaunch_python ALL DEPENDS ddlaunch_worker_shared
  COMMAND ${CMAKE_COMMAND} -E copy_if_different ${library} ${staged}/libddlaunch_worker.so)
install(FILES ${modules} DESTINATION ${DDLAUNCH_PYTHON_DIR}/ddlaunch COMPONENT python)
install(FILES ${library} DESTINATION ${DDLAUNCH_PYTHON_DIR}/ddlaunch COMPONENT python RENAME libddlaunch_worker.so)
