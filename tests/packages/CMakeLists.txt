add_executable(old_kernel old_kernel.c)
target_link_libraries(old_kernel PRIVATE ddl_options)

# It compiles on all cores: half an hour on two slow ones.
ddl_pytest(packages ${CMAKE_CURRENT_SOURCE_DIR}/test_install.py)
set_tests_properties(packages/install PROPERTIES RUN_SERIAL ON TIMEOUT 2400)
set_property(TEST packages/install APPEND PROPERTY
  ENVIRONMENT "OLD_KERNEL_BIN=$<TARGET_FILE:old_kernel>;PYTEST_ADDOPTS=--capture=no")

# The tests of starting and ending processes once more, without pidfds, clone3 and close_range.
add_test(NAME packages/old_kernel
         COMMAND old_kernel ${SYSTEM_PYTHON} -B ${PROJECT_SOURCE_DIR}/tests/run_pytest.py
                 test_orphans.py test_signals.py test_careless_parents.py
                 -k "not those_that_hid" # only a cgroup finds them, and that takes clone3
         WORKING_DIRECTORY ${PROJECT_SOURCE_DIR}/tests/integration)
set_tests_properties(packages/old_kernel PROPERTIES
  LABELS integration SKIP_RETURN_CODE 77 TIMEOUT 900
  ENVIRONMENT "DDLAUNCH_BIN=$<TARGET_FILE:ddlaunch>;DIGITS_BIN=${PROJECT_BINARY_DIR}/examples/digits/digits")
