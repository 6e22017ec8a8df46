# Gives Gloo, or NCCL and the CUDA runtime, to ddlaunch's targets, both in this build and in the installed package.
#
# A project may find these libraries, or enable CUDA, only after it has taken ddlaunch. So the search is repeated at the
# end of the project's file and of each file above it. The last of these searches prints what was chosen.
cmake_policy(PUSH)
cmake_policy(VERSION 3.13...4.4)
include(${CMAKE_CURRENT_LIST_DIR}/ddlaunchSearch.cmake)

# _ddlaunch_choose(<target> <gloo|nccl|cuda>): call it after _ddlaunch_find_NAME. It stores the result in the target, and
# sets NAME_headers and NAME_library. A parent directory cannot see the variables of the directory that took ddlaunch.
# So a later result replaces an earlier one only if the project has named it.
macro(_ddlaunch_choose target name)
  get_target_property(earlier ${target} INTERFACE_DDLAUNCH_${name}_library)
  if(library AND (named_by_project OR NOT earlier))
    set_target_properties(${target} PROPERTIES
      INTERFACE_DDLAUNCH_${name}_headers "${headers}" INTERFACE_DDLAUNCH_${name}_library "${library}")
  endif()
  get_target_property(${name}_headers ${target} INTERFACE_DDLAUNCH_${name}_headers)
  get_target_property(${name}_library ${target} INTERFACE_DDLAUNCH_${name}_library)
endmacro()

# Sets `version` to the values of the header's matching macros, joined by dots.
function(_ddlaunch_read_version header macros)
  set(version "")
  if(EXISTS "${header}")
    file(STRINGS "${header}" version REGEX "^#define ${macros} +[0-9]+")
    string(REGEX REPLACE "[^0-9;]" "" version "${version}")
    string(REPLACE ";" "." version "${version}")
  endif()
  set(version "${version}" PARENT_SCOPE)
endfunction()

# Sets `runtime` to the kind of CUDA runtime that the linking target's CUDA_RUNTIME_LIBRARY asks for. Without that
# property, a project that enables CUDA gets the kind that CMake links by default. Any other project gets the shared
# runtime. So does one that has CUDA::cudart, as with libtorch, since it could otherwise end up with two runtimes.
function(_ddlaunch_cuda_runtime library)
  get_filename_component(folder "${library}" DIRECTORY)
  set(static "${folder}/libcudart_static.a")
  if(library STREQUAL static)
    set(runtime "${library}" rt PARENT_SCOPE)
    return()
  elseif(NOT EXISTS "${static}" OR CMAKE_VERSION VERSION_LESS 3.17)
    set(runtime "${library}" PARENT_SCOPE)
    return()
  endif()
  get_property(languages GLOBAL PROPERTY ENABLED_LANGUAGES)
  if(TARGET CUDA::cudart OR NOT CUDA IN_LIST languages)
    set(usual SHARED)
  elseif(CMAKE_CUDA_RUNTIME_LIBRARY_DEFAULT)
    set(usual ${CMAKE_CUDA_RUNTIME_LIBRARY_DEFAULT})
  else()
    set(usual STATIC)
  endif()
  set(asked "$<UPPER_CASE:$<GENEX_EVAL:$<TARGET_PROPERTY:CUDA_RUNTIME_LIBRARY>>>")
  set(kind "$<IF:$<BOOL:${asked}>,${asked},${usual}>")
  set(is_static "$<STREQUAL:${kind},STATIC>")
  set(runtime "$<$<STREQUAL:${kind},SHARED>:${library}>" "$<${is_static}:${static}>" "$<${is_static}:rt>" PARENT_SCOPE)
endfunction()

# Sets `headers` and `options` such that each compiler finds the chosen NCCL and the chosen toolkit. NCCL's folder may
# also hold the headers of another CUDA, and CUDA's folder may hold another nccl.h.
function(_ddlaunch_nccl_headers nccl cuda)
  set(headers "${nccl}" "${cuda}")
  set(options "")
  get_filename_component(nccls_runtime "${nccl}/cuda_runtime_api.h" REALPATH)
  get_filename_component(own_runtime "${cuda}/cuda_runtime_api.h" REALPATH)
  if(nccl AND EXISTS "${nccls_runtime}" AND NOT nccls_runtime STREQUAL own_runtime)
    # Use a folder of links to NCCL's headers alone.
    file(GLOB files "${nccl}/nccl*")
    string(MD5 name "${nccl}")
    set(nccl "${CMAKE_BINARY_DIR}/CMakeFiles/ddlaunch_nccl/${name}")
    file(MAKE_DIRECTORY "${nccl}")
    foreach(file ${files})
      get_filename_component(name "${file}" NAME)
      execute_process(COMMAND "${CMAKE_COMMAND}" -E create_symlink "${file}" "${nccl}/${name}")
    endforeach()
    set(headers "${nccl}" "${cuda}")
  endif()
  if(nccl AND EXISTS "${cuda}/nccl.h" AND NOT nccl STREQUAL cuda)
    # nvcc searches its toolkit before the folders of -isystem, but after those of -I.
    set(headers "$<$<NOT:$<COMPILE_LANGUAGE:CUDA>>:${nccl}>" "${cuda}")
    set(options "$<$<COMPILE_LANGUAGE:CUDA>:-I${nccl}>")
  endif()
  set(headers "${headers}" PARENT_SCOPE)
  set(options "${options}" PARENT_SCOPE)
endfunction()

function(_ddlaunch_fill target headers libraries)
  set_target_properties(${target} PROPERTIES
    INTERFACE_INCLUDE_DIRECTORIES "${headers}" INTERFACE_SYSTEM_INCLUDE_DIRECTORIES "${headers}")
  # CMake looks for a linked target in the directory that has added it, so a library that stays is not added again.
  get_target_property(before ${target} INTERFACE_DDLAUNCH_libraries)
  set_property(TARGET ${target} PROPERTY INTERFACE_DDLAUNCH_libraries "${libraries}")
  if(NOT before STREQUAL libraries)
    set_property(TARGET ${target} PROPERTY INTERFACE_LINK_LIBRARIES "")
    target_link_libraries(${target} INTERFACE ${libraries})
  endif()
endfunction()

# These two fill the target, or else set `missing` to the reason.
function(_ddlaunch_look_for_gloo target)
  _ddlaunch_find_gloo()
  _ddlaunch_choose(${target} gloo)
  if(CMAKE_DISABLE_FIND_PACKAGE_Gloo OR NOT gloo_library)
    set(missing "Gloo was not found (Debian: package libgloo-dev)" PARENT_SCOPE)
  else()
    _ddlaunch_fill(${target} "${gloo_headers}" "${gloo_library};${CMAKE_DL_LIBS}")
  endif()
endfunction()

# Also sets `wrong_root` if the reason is the user's own NCCL_ROOT, and `choice` to a line about what was found.
function(_ddlaunch_look_for_nccl target)
  if(CMAKE_DISABLE_FIND_PACKAGE_NCCL)
    set(missing "CMAKE_DISABLE_FIND_PACKAGE_NCCL is set" PARENT_SCOPE)
    return()
  endif()
  _ddlaunch_find_nccl()
  _ddlaunch_choose(${target} nccl)
  # A mistake in the variable counts until a search sees the variable again. One in the environment only counts as long
  # as the project has no NCCL of its own.
  if(NCCL_ROOT)
    set_property(TARGET ${target} PROPERTY INTERFACE_DDLAUNCH_wrong_root "${wrong_root}")
  elseif(nccl_library OR NOT wrong_root)
    get_target_property(wrong_root ${target} INTERFACE_DDLAUNCH_wrong_root)
  endif()
  _ddlaunch_find_cuda()
  _ddlaunch_choose(${target} cuda)
  _ddlaunch_read_version("${nccl_headers}/nccl.h" "NCCL_(MAJOR|MINOR|PATCH)")
  if(wrong_root)
    set(missing "${wrong_root}" PARENT_SCOPE)
    set(wrong_root TRUE PARENT_SCOPE)
  elseif(NOT nccl_library)
    set(missing "NCCL and the CUDA runtime were not found (set NCCL_ROOT)" PARENT_SCOPE)
  elseif(version AND version VERSION_LESS 2.18)
    set(missing "${nccl_library} is NCCL ${version}, but 2.18 or newer is needed (set NCCL_ROOT)" PARENT_SCOPE)
  elseif(NOT cuda_library)
    set(missing "NCCL was found, but the CUDA runtime was not (set CUDAToolkit_ROOT)" PARENT_SCOPE)
  else()
    _ddlaunch_cuda_runtime("${cuda_library}")
    _ddlaunch_nccl_headers("${nccl_headers}" "${cuda_headers}")
    _ddlaunch_fill(${target} "${headers}" "${nccl_library};${target}_runtime")
    set_property(TARGET ${target} PROPERTY INTERFACE_COMPILE_OPTIONS "${options}")
    set_property(TARGET ${target}_runtime PROPERTY INTERFACE_LINK_LIBRARIES ${runtime} ${CMAKE_DL_LIBS})
    string(STRIP "NCCL ${version}" nccl)
    _ddlaunch_read_version("${cuda_headers}/cuda_runtime_api.h" CUDART_VERSION)
    string(REGEX REPLACE "^([0-9]+)0([0-9])0$" "\\1.\\2" version "${version}") # 12090 means 12.9
    get_filename_component(folder "${cuda_library}" DIRECTORY)
    set(choice "${nccl} (${nccl_library}) and CUDA ${version} (${folder})" PARENT_SCOPE)
  endif()
endfunction()

# _ddlaunch_look(<target> <gloo|nccl> <severity>): searches once. `severity` is the level of the message about a wrong
# NCCL_ROOT, and SILENT turns off all messages.
function(_ddlaunch_look target component severity)
  foreach(name missing wrong_root choice)
    set(${name} "")
  endforeach()
  if(component STREQUAL "gloo")
    _ddlaunch_look_for_gloo(${target})
  else()
    _ddlaunch_look_for_nccl(${target})
  endif()
  if(wrong_root) # CMake then refuses each program that links the target, and prints this name, which is no target's
    _ddlaunch_fill(${target} "" "ddlaunch::NCCL_ROOT_holds_no_NCCL")
  elseif(missing)
    _ddlaunch_fill(${target} "" "")
  endif()
  set(missing "${missing}" PARENT_SCOPE)
  set(wrong_root "${wrong_root}" PARENT_SCOPE)
  if(component STREQUAL "gloo" OR severity STREQUAL "SILENT")
    return()
  endif()
  get_property(printed GLOBAL PROPERTY _ddlaunch_printed) # a project may call find_package many times
  set_property(GLOBAL PROPERTY _ddlaunch_printed "${choice}${missing}")
  if(printed STREQUAL "${choice}${missing}")
    return()
  elseif(NOT missing)
    message(STATUS "ddlaunch uses ${choice}")
  elseif(wrong_root)
    message(${severity} "ddlaunch: ${missing}")
  else()
    message(STATUS "ddlaunch has no NCCL: ${missing}")
  endif()
endfunction()

# _ddlaunch_collectives(<target> <gloo|nccl> <severity, as above> <directories, the innermost first…>)
#
# Defines an interface target for the library, unless it exists. Searches now, and again at the end of each directory.
# It sets `missing` and `wrong_root` for the first search.
function(_ddlaunch_collectives target component severity)
  if(NOT TARGET ${target})
    add_library(${target} INTERFACE IMPORTED GLOBAL)
    add_library(${target}_runtime INTERFACE IMPORTED GLOBAL) # for the CUDA runtime, which may change while NCCL stays
  endif()
  set(directories ${ARGN})
  if(CMAKE_VERSION VERSION_LESS 3.19)
    _ddlaunch_look(${target} ${component} ${severity})
  else()
    _ddlaunch_look(${target} ${component} SILENT)
    list(POP_BACK directories last)
    set(call "CALL _ddlaunch_look ${target} ${component}")
    foreach(directory ${directories})
      cmake_language(EVAL CODE "cmake_language(DEFER DIRECTORY [[${directory}]] ${call} SILENT)")
    endforeach()
    cmake_language(EVAL CODE "cmake_language(DEFER DIRECTORY [[${last}]] ${call} ${severity})")
  endif()
  set(missing "${missing}" PARENT_SCOPE)
  set(wrong_root "${wrong_root}" PARENT_SCOPE)
endfunction()

# _ddlaunch_prefer_shared(<bootstrap target> <shared worker target>)
#
# A program that links both takes everything from the shared library, which may then be upgraded. For that, the shared
# library must precede the archive. So must libstdc++, or one of its templates could pull an object from the archive.
function(_ddlaunch_prefer_shared bootstrap shared)
  set(first $<TARGET_FILE:${shared}>)
  if(NOT "c++" IN_LIST CMAKE_CXX_IMPLICIT_LINK_LIBRARIES)
    string(APPEND first ",-lstdc++")
  endif()
  set(has_both $<BOOL:$<TARGET_PROPERTY:DDLAUNCH_HAS_BOOTSTRAP>>)
  set_property(TARGET ${bootstrap} PROPERTY INTERFACE_DDLAUNCH_HAS_BOOTSTRAP ON)
  set_property(TARGET ${bootstrap} PROPERTY COMPATIBLE_INTERFACE_BOOL DDLAUNCH_HAS_BOOTSTRAP)
  set_property(TARGET ${shared} APPEND PROPERTY INTERFACE_LINK_OPTIONS
    "$<BUILD_INTERFACE:$<${has_both}:LINKER:--push-state,--no-as-needed,${first},--pop-state>>")
endfunction()

cmake_policy(POP)
