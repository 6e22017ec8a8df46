# cmake -DOUTPUT=<header> -P Commit.cmake: defines DDLAUNCH_COMMIT, and leaves the header alone if that is unchanged.
#
# Outside a clone, commit.txt has the commit: `git archive` and packaging/backend.py fill it in.
cmake_minimum_required(VERSION 4.4)
get_filename_component(top "${CMAKE_CURRENT_LIST_DIR}" DIRECTORY)
file(READ ${CMAKE_CURRENT_LIST_DIR}/commit.txt commit)
if(EXISTS ${top}/.git)
  execute_process(COMMAND git describe --always --dirty --abbrev=40 --exclude=* WORKING_DIRECTORY ${top}
                  OUTPUT_VARIABLE commit ERROR_QUIET)
endif()
if(commit MATCHES "^([0-9a-f]+)(-dirty)?")
  string(SUBSTRING ${CMAKE_MATCH_1} 0 12 commit)
  string(APPEND commit "${CMAKE_MATCH_2}")
else()
  set(commit unknown)
endif()
file(CONFIGURE OUTPUT ${OUTPUT} CONTENT "#define DDLAUNCH_COMMIT \"${commit}\"\n")
