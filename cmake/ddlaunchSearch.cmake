# Finds Gloo, NCCL and the CUDA runtime for ddlaunchCollectives.cmake.
#
# Many projects have a FindNCCL.cmake or FindGloo.cmake, and no two agree. So this is no find module, runs none, and
# sets none of their variables or targets. It reads them: a program must not get two different copies of a library.
#
# Each _ddlaunch_find_NAME function sets `headers` and `library` for its caller. `library` is false if either is missing.
# `named_by_project` is empty if they come from a search, and not empty if the project itself has named them.

# _ddlaunch_find(<variable> <path|library> <arguments of the find command…>): a search that leaves no cache entry.
function(_ddlaunch_find result kind)
  if(kind STREQUAL "path")
    find_path(_ddlaunch_found ${ARGN})
  else()
    find_library(_ddlaunch_found ${ARGN})
  endif()
  set(${result} "${_ddlaunch_found}" PARENT_SCOPE)
  unset(_ddlaunch_found CACHE)
endfunction()

# _ddlaunch_read_variables(<header> <library> <the project's variables…>): sets `headers` and `library` from them.
function(_ddlaunch_read_variables header name)
  set(headers "")
  set(library "")
  foreach(variable ${ARGN})
    foreach(value ${${variable}})
      if(NOT headers AND EXISTS "${value}/${header}")
        set(headers "${value}")
      elseif(NOT library AND value MATCHES "/lib${name}(_static)?\\.[^/]*$")
        set(library "${value}")
      endif()
    endforeach()
  endforeach()
  set(headers "${headers}" PARENT_SCOPE)
  set(library "${library}" PARENT_SCOPE)
endfunction()

# Sets `target` to the last of these names that is a library of the project.
function(_ddlaunch_read_targets)
  set(target "" PARENT_SCOPE)
  foreach(name ${ARGN})
    if(TARGET ${name})
      get_target_property(type ${name} TYPE)
      if(type MATCHES "_LIBRARY$")
        set(target ${name} PARENT_SCOPE)
      endif()
    endif()
  endforeach()
endfunction()

# Ends a _ddlaunch_find_NAME function. A `target` replaces the library, and also the headers if it has any.
macro(_ddlaunch_hand_over)
  if(target)
    set(library ${target})
    set(named_by_project TRUE)
    get_target_property(its_headers ${target} INTERFACE_INCLUDE_DIRECTORIES)
    if(its_headers OR NOT headers)
      set(headers "")
    endif()
  elseif(NOT headers)
    set(library "")
  endif()
  foreach(name headers library named_by_project)
    set(${name} "${${name}}" PARENT_SCOPE)
  endforeach()
endmacro()

function(_ddlaunch_find_gloo)
  _ddlaunch_read_variables(gloo/context.h gloo GLOO_INCLUDE_DIR GLOO_INCLUDE_DIRS Gloo_INCLUDE_DIR Gloo_INCLUDE_DIRS
                           GLOO_LIBRARY GLOO_LIBRARIES Gloo_LIBRARY Gloo_LIBRARIES)
  _ddlaunch_read_targets(gloo Gloo::gloo)
  set(named_by_project "${library}${Gloo_ROOT}${GLOO_ROOT}")
  set(roots ${Gloo_ROOT} $ENV{Gloo_ROOT} ${GLOO_ROOT} $ENV{GLOO_ROOT})
  foreach(places NO_DEFAULT_PATH "") # CMake would try CMAKE_PREFIX_PATH before the roots
    if(NOT headers)
      _ddlaunch_find(headers path gloo/context.h HINTS ${roots} PATH_SUFFIXES include ${places})
    endif()
    if(NOT library)
      _ddlaunch_find(library library NAMES gloo HINTS ${roots} PATH_SUFFIXES lib lib64 lib/${CMAKE_LIBRARY_ARCHITECTURE} ${places})
    endif()
  endforeach()
  _ddlaunch_hand_over()
endfunction()

# Fills in what is missing of `headers` and `library`. A root is an installation, NCCL's own build, or the folder
# `nvidia` of Python wheels, where the libraries come without the links that linkers look for.
macro(_ddlaunch_search_nccl)
  if(NOT headers)
    _ddlaunch_find(headers path nccl.h ${ARGN} PATH_SUFFIXES include nccl/include build/include)
  endif()
  if(NOT library)
    _ddlaunch_find(library library NAMES nccl libnccl.so.2 nccl_static NAMES_PER_DIR ${ARGN}
                   PATH_SUFFIXES lib lib64 lib/${CMAKE_LIBRARY_ARCHITECTURE} nccl/lib build/lib)
  endif()
endmacro()

# Empties each of the variables whose value is a path, or an imported target's file, outside of all the roots.
function(_ddlaunch_forget_outside roots)
  foreach(name ${ARGN})
    set(path "${${name}}")
    if(TARGET "${path}")
      get_target_property(type ${path} TYPE)
      if(type STREQUAL "INTERFACE_LIBRARY")
        continue()
      endif()
      get_target_property(path ${path} IMPORTED_LOCATION)
    endif()
    if(NOT path)
      continue()
    endif()
    get_filename_component(path "${path}" REALPATH)
    set(kept "")
    foreach(root ${roots})
      get_filename_component(root "${root}" REALPATH)
      string(FIND "${path}" "${root}/" position)
      if(position EQUAL 0)
        set(kept "${${name}}")
      endif()
    endforeach()
    set(${name} "${kept}" PARENT_SCOPE)
  endforeach()
endfunction()

# Also sets `wrong_root` to a message if NCCL_ROOT holds no NCCL. The variable NCCL_ROOT comes before an NCCL that the
# project has found. The environment variable comes after that, since a module system may have set it.
function(_ddlaunch_find_nccl)
  _ddlaunch_read_variables(nccl.h nccl NCCL_INCLUDE_DIR NCCL_INCLUDE_DIRS NCCL_LIBRARY NCCL_LIBRARIES)
  _ddlaunch_read_targets(nccl nccl::nccl NCCL::NCCL NCCL::nccl)
  set(named_by_project "${library}${NCCL_ROOT}")
  set(root ${NCCL_ROOT})
  if(root AND library AND CUDA_TOOLKIT_ROOT_DIR AND NOT "$CACHE{NCCL_ROOT}" STREQUAL CUDA_TOOLKIT_ROOT_DIR)
    list(REMOVE_ITEM root ${CUDA_TOOLKIT_ROOT_DIR}) # PyTorch's FindNCCL.cmake has appended it, not the user
  endif()
  if(root)
    _ddlaunch_forget_outside("${root}" headers library target)
  elseif(NOT library AND NOT target)
    set(root "$ENV{NCCL_ROOT}")
  endif()

  set(wrong_root "" PARENT_SCOPE)
  if(root)
    _ddlaunch_search_nccl(HINTS ${root} NO_DEFAULT_PATH NO_CMAKE_FIND_ROOT_PATH)
    set(type INTERFACE_LIBRARY) # any other kind of target may be an NCCL that the project has yet to build there
    if(target)
      get_target_property(type ${target} TYPE)
    endif()
    if(type STREQUAL "INTERFACE_LIBRARY" AND NOT (headers AND library))
      set(wrong_root "NCCL_ROOT is ${root}, but that folder lacks include/nccl.h or lib/libnccl.so" PARENT_SCOPE)
    endif()
  else()
    _ddlaunch_search_nccl(HINTS ${NCCL_ROOT_DIR} $ENV{NCCL_ROOT_DIR} $ENV{NCCL_HOME} NO_DEFAULT_PATH)
    _ddlaunch_search_nccl(HINTS ${CUDAToolkit_ROOT} ${CUDA_TOOLKIT_ROOT_DIR} ${CMAKE_CUDA_COMPILER_TOOLKIT_ROOT}
                                $ENV{CUDA_HOME} $ENV{CUDA_PATH} /usr/local/cuda)
  endif()
  _ddlaunch_hand_over()
endfunction()

# Sets `root` to the toolkit of a CUDA compiler, which may be a link or a bare name.
function(_ddlaunch_toolkit_of compiler)
  set(root "")
  if(compiler)
    get_filename_component(compiler "${compiler}" PROGRAM PROGRAM_ARGS options)
    get_filename_component(compiler "${compiler}" REALPATH)
    if(compiler MATCHES "^(.+)/bin/nvcc$")
      set(root "${CMAKE_MATCH_1}")
    endif()
  endif()
  set(root "${root}" PARENT_SCOPE)
endfunction()

# Fills in what is missing of `headers` and `library`, but only if the places have both.
function(_ddlaunch_search_cuda)
  set(target_folder targets/${CMAKE_SYSTEM_PROCESSOR}-linux)
  if(NOT headers)
    # PyTorch's wheels have cuda_runtime_api.h, but not the folder crt, whose headers it includes.
    _ddlaunch_find(headers path crt/host_defines.h ${ARGN}
                   PATH_SUFFIXES include cu13/include ${target_folder}/include targets/sbsa-linux/include)
    if(NOT EXISTS "${headers}/cuda_runtime_api.h")
      return()
    endif()
  endif()
  if(NOT library)
    _ddlaunch_find(library library NAMES cudart libcudart.so.13 libcudart.so.12 cudart_static NAMES_PER_DIR ${ARGN}
                   PATH_SUFFIXES lib lib64 lib/${CMAKE_LIBRARY_ARCHITECTURE} cu13/lib ${target_folder}/lib targets/sbsa-linux/lib)
  endif()
  if(headers AND library)
    set(headers "${headers}" PARENT_SCOPE)
    set(library "${library}" PARENT_SCOPE)
  endif()
endfunction()

# The headers and the runtime always come from one toolkit. That is the toolkit of the project's CUDA compiler, or else
# the one that the project has found or named. Only a project with none of these gets the result of a search.
function(_ddlaunch_find_cuda)
  set(target "")
  _ddlaunch_read_variables(cuda_runtime_api.h cudart NCCL_CUDA_INCLUDE_DIR NCCL_CUDART_LIBRARY)
  if(CMAKE_CUDA_COMPILER_LOADED)
    _ddlaunch_search_cuda(HINTS ${CMAKE_CUDA_TOOLKIT_INCLUDE_DIRECTORIES} ${CMAKE_CUDA_IMPLICIT_LINK_DIRECTORIES}
                                ${CMAKE_CUDA_HOST_IMPLICIT_LINK_DIRECTORIES} ${CMAKE_CUDA_COMPILER_LIBRARY_ROOT}
                          NO_DEFAULT_PATH NO_CMAKE_FIND_ROOT_PATH)
  endif()
  if(NOT headers AND NOT library)
    _ddlaunch_read_variables(cuda_runtime_api.h cudart CUDAToolkit_INCLUDE_DIRS CUDA_cudart_LIBRARY)
  endif()
  _ddlaunch_toolkit_of("${CMAKE_CUDA_COMPILER}")
  foreach(root ${root} ${CUDAToolkit_ROOT} ${CUDA_TOOLKIT_ROOT_DIR})
    _ddlaunch_search_cuda(HINTS ${root} NO_DEFAULT_PATH)
  endforeach()
  set(named_by_project "${library}")

  file(TO_CMAKE_PATH "$ENV{CMAKE_PREFIX_PATH}" prefixes)
  _ddlaunch_toolkit_of("$ENV{CUDACXX}")
  set(roots ${root} $ENV{CUDAToolkit_ROOT} $ENV{CUDA_HOME} $ENV{CUDA_PATH} ${NCCL_ROOT} $ENV{NCCL_ROOT}
            ${NCCL_ROOT_DIR} $ENV{NCCL_ROOT_DIR} $ENV{NCCL_HOME} ${CMAKE_PREFIX_PATH} ${prefixes})
  _ddlaunch_toolkit_of(nvcc)
  foreach(root ${roots} ${root} /usr/local/cuda)
    _ddlaunch_search_cuda(HINTS ${root} NO_DEFAULT_PATH)
  endforeach()
  _ddlaunch_search_cuda()
  _ddlaunch_hand_over()
endfunction()
