# Unity batches: files of one folder are compiled together, so that the templates that all of them use are made once.
#
# Files that define the same name go into different batches. The names are read when CMake runs: after an edit that
# ends in "redefinition", run it again. The source property SKIP_UNITY_BUILD_INCLUSION keeps a file by itself.

# The names that a file defines in a namespace. With the project's format, their lines are those without indentation.
function(ddl_defined_names file variable)
  file(READ ${file} text)
  string(REGEX REPLACE "\\[\\[[a-z_]+\\]\\] " "" text "${text}")
  string(REGEX MATCHALL "\n[A-Za-z][^][\n(={;]*" heads "${text}")
  list(FILTER heads EXCLUDE REGEX "^\n(namespace|template|using namespace) ")
  list(TRANSFORM heads REPLACE "( final)?( : .*| +)$" "")
  list(FILTER heads INCLUDE REGEX " [A-Za-z0-9_]+$")
  list(TRANSFORM heads REPLACE ".* " "")
  set(${variable} ${heads} PARENT_SCOPE)
endfunction()

function(ddl_unity target)
  set_target_properties(${target} PROPERTIES UNITY_BUILD ${DDLAUNCH_UNITY} UNITY_BUILD_MODE GROUP)
  if(NOT DDLAUNCH_UNITY)
    return()
  endif()
  set(files_in_a_batch 10)
  get_target_property(sources ${target} SOURCES)
  foreach(source ${sources})
    cmake_path(ABSOLUTE_PATH source)
    get_filename_component(folder "${source}" DIRECTORY) # PARENT_PATH does nothing in some builds of CMake 3.22
    cmake_path(GET folder FILENAME folder)
    ddl_defined_names(${source} names)
    foreach(number RANGE 1 999)
      set(batch ${folder}_${number})
      set(new_names ${names})
      list(REMOVE_ITEM new_names "" ${names_of_${batch}})
      list(LENGTH files_of_${batch} count)
      if(count LESS files_in_a_batch AND "${new_names}" STREQUAL "${names}")
        break()
      endif()
    endforeach()
    list(APPEND files_of_${batch} ${source})
    list(APPEND names_of_${batch} ${names})
    set_source_files_properties(${source} PROPERTIES UNITY_GROUP ${batch})
  endforeach()
endfunction()

# ddl_fast_batch(<target> <name> <some of its sources…>): one batch, optimised for speed. CMake's own batches cannot have
# options of their own.
function(ddl_fast_batch target name)
  if(NOT DDLAUNCH_UNITY)
    return()
  endif()
  list(JOIN ARGN "\"\n#include \"" includes)
  set(batch ${CMAKE_CURRENT_BINARY_DIR}/${name}.cpp)
  file(CONFIGURE OUTPUT ${batch} CONTENT "#include \"${includes}\"\n")
  target_sources(${target} PRIVATE ${batch})
  set_source_files_properties(${ARGN} PROPERTIES HEADER_FILE_ONLY ON)
  set_source_files_properties(${batch} PROPERTIES SKIP_PRECOMPILE_HEADERS ON)
  if(ddl_level) # else the user has chosen
    set_source_files_properties(${batch} PROPERTIES COMPILE_OPTIONS $<$<CONFIG:Release>:-O3>)
  endif()
endfunction()
