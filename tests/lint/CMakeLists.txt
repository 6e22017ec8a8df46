# The project's rules, checked: each program here is one test. They look at the sources, not at the build, so one
# build tree is enough: those with sanitizers leave them out.
find_program(Python3_EXECUTABLE python3 REQUIRED)

if(NOT DDLAUNCH_SANITIZE)
  foreach(rule include_rules sizes texts wording artefacts format headers clang_tidy python_style python_types
               python_imports private_names selftest totals_test)
    add_test(NAME lint/${rule} COMMAND ${Python3_EXECUTABLE} -B ${CMAKE_CURRENT_SOURCE_DIR}/${rule}.py)
    set_tests_properties(lint/${rule} PROPERTIES
      LABELS lint TIMEOUT 900 SKIP_RETURN_CODE 77
      ENVIRONMENT "CXX=${CMAKE_CXX_COMPILER};CC=${CMAKE_C_COMPILER}")
  endforeach()
  # These start a compiler on each core.
  set_tests_properties(lint/clang_tidy lint/headers PROPERTIES TIMEOUT 1800 PROCESSORS 5)
endif()
