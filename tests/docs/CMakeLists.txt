# The manual: its commands are run, its C++ is compiled, its links are followed.
ddl_pytest(docs ${CMAKE_CURRENT_SOURCE_DIR}/test_examples.py)
ddl_pytest(docs ${CMAKE_CURRENT_SOURCE_DIR}/test_goodput_figures.py)
ddl_pytest(docs ${CMAKE_CURRENT_SOURCE_DIR}/test_guide_shape.py)
ddl_pytest(docs ${CMAKE_CURRENT_SOURCE_DIR}/test_outputs.py)
ddl_pytest(docs ${CMAKE_CURRENT_SOURCE_DIR}/test_pages.py)
ddl_pytest(docs ${CMAKE_CURRENT_SOURCE_DIR}/test_programs.py)
ddl_pytest(docs ${CMAKE_CURRENT_SOURCE_DIR}/test_rehearsals.py)
ddl_pytest(docs ${CMAKE_CURRENT_SOURCE_DIR}/test_released_manual.py)
ddl_pytest(docs ${CMAKE_CURRENT_SOURCE_DIR}/test_report.py)
set_property(TEST docs/examples APPEND PROPERTY ENVIRONMENT
  "STAND_IN_NVML_DIR=$<TARGET_FILE_DIR:stand_in_nvml>;CXX=${CMAKE_CXX_COMPILER}")
ddl_computing_tests(docs/examples)
set_tests_properties(docs/examples PROPERTIES COST 100 TIMEOUT 2700) # the longest start first
