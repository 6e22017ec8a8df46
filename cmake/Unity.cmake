# Unity batches: a target's files are compiled together, so that their headers are read once, and the templates that all
# of them use are made once. That work takes several seconds in each batch, however few files it has.
#
# A file with a private name never shares a batch with another file that defines the same name. The names are read when
# CMake runs: after an edit that ends in "redefinition", run it again. The source property SKIP_UNITY_BUILD_INCLUSION
# keeps a file by itself. A private name that hides a header's from later files is not detected, and must be changed.

# Larger batches would save little more, need more memory, and take longer to compile again after an edit.
set(ddl_files_in_a_batch 32)

# The names that a text defines in a namespace. With the project's format, their lines are those without indentation.
function(ddl_defined_names text variable)
  string(REGEX REPLACE "\\[\\[[a-z_]+\\]\\] " "" text "${text}")
  string(REGEX MATCHALL "\n[A-Za-z][^][\n(={;]*" heads "${text}")
  # The names of enumerators are not known here, so all files that import any count as defining one name.
  list(TRANSFORM heads REPLACE "^\nusing enum .*" "\nusing imported_enumerators")
  list(FILTER heads EXCLUDE REGEX "^\n(namespace|template|using namespace) ")
  list(TRANSFORM heads REPLACE "( final)?( : .*| +)$" "")
  list(FILTER heads INCLUDE REGEX " [A-Za-z0-9_]+$")
  list(TRANSFORM heads REPLACE ".* " "")
  set(${variable} ${heads} PARENT_SCOPE)
endfunction()

# A name counts as private if it stands before the end of the file's last unnamed namespace.
function(ddl_read_names file all_variable private_variable)
  file(READ ${file} text)
  ddl_defined_names("${text}" all)
  string(FIND "${text}" "\n}  // namespace\n" end REVERSE)
  set(private "")
  if(end GREATER 0)
    string(SUBSTRING "${text}" 0 ${end} text)
    ddl_defined_names("${text}" private)
  endif()
  set(${all_variable} ${all} PARENT_SCOPE)
  set(${private_variable} ${private} PARENT_SCOPE)
endfunction()

function(ddl_lists_overlap first second variable)
  set(rest ${first})
  list(REMOVE_ITEM rest "" ${second})
  string(COMPARE NOTEQUAL "${rest}" "${first}" overlap)
  set(${variable} ${overlap} PARENT_SCOPE)
endfunction()

function(ddl_unity target)
  set_target_properties(${target} PROPERTIES UNITY_BUILD ${DDLAUNCH_UNITY} UNITY_BUILD_MODE GROUP)
  if(NOT DDLAUNCH_UNITY)
    return()
  endif()
  get_target_property(sources ${target} SOURCES)
  foreach(source ${sources})
    cmake_path(ABSOLUTE_PATH source)
    ddl_read_names(${source} names private_names)
    foreach(batch RANGE 1 999)
      ddl_lists_overlap("${private_names}" "${names_of_${batch}}" own_name_clashes)
      ddl_lists_overlap("${names}" "${private_names_of_${batch}}" other_name_clashes)
      list(LENGTH files_of_${batch} count)
      if(count LESS ddl_files_in_a_batch AND NOT own_name_clashes AND NOT other_name_clashes)
        list(APPEND files_of_${batch} ${source})
        list(APPEND names_of_${batch} ${names})
        list(APPEND private_names_of_${batch} ${private_names})
        set_source_files_properties(${source} PROPERTIES UNITY_GROUP ${target}_${batch})
        break()
      endif()
    endforeach()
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
