# Finds the libraries behind ddlaunch::gloo and ddlaunch::nccl, for this build and for the installed package.
#
# Many projects have a FindNCCL.cmake or FindGloo.cmake, and no two agree. So this is no find module, runs none, and
# sets none of their variables or targets. It reads them: a program must not get two different copies of a library.
cmake_policy(PUSH)
cmake_policy(VERSION 3.13...3.22)

# _ddlaunch_find(<variable> <path|library> <the project's variables> <arguments of the find command…>)
function(_ddlaunch_find result kind given)
  foreach(name ${given})
    foreach(value ${${name}})
      if((kind STREQUAL "path" AND EXISTS "${value}/${ARGV3}") OR
         (kind STREQUAL "library" AND value MATCHES "/lib${ARGV4}(_static)?\\.[^/]*$"))
        set(${result} "${value}" PARENT_SCOPE)
        return()
      endif()
    endforeach()
  endforeach()
  if(kind STREQUAL "path")
    find_path(_ddlaunch_found ${ARGN})
  else()
    find_library(_ddlaunch_found ${ARGN})
  endif()
  set(${result} "${_ddlaunch_found}" PARENT_SCOPE)
  unset(_ddlaunch_found CACHE)
endfunction()

# A target of the project's replaces `library`, and `headers` if it has any.
macro(_ddlaunch_prefer_targets)
  foreach(target ${ARGN})
    if(TARGET ${target})
      get_target_property(type ${target} TYPE)
      if(type MATCHES "_LIBRARY$")
        set(library ${target})
        get_target_property(its_headers ${target} INTERFACE_INCLUDE_DIRECTORIES)
        if(its_headers OR NOT headers)
          set(headers "")
        endif()
      endif()
    endif()
  endforeach()
endmacro()

# These two set _ddlaunch_headers and _ddlaunch_libraries. What is missing ends in -NOTFOUND.
function(_ddlaunch_find_gloo)
  set(roots ${Gloo_ROOT} $ENV{Gloo_ROOT} ${GLOO_ROOT} $ENV{GLOO_ROOT})
  _ddlaunch_find(headers path "GLOO_INCLUDE_DIR;GLOO_INCLUDE_DIRS;Gloo_INCLUDE_DIR;Gloo_INCLUDE_DIRS"
                 gloo/context.h HINTS ${roots} PATH_SUFFIXES include)
  _ddlaunch_find(library library "GLOO_LIBRARY;GLOO_LIBRARIES;Gloo_LIBRARY;Gloo_LIBRARIES"
                 NAMES gloo HINTS ${roots} PATH_SUFFIXES lib lib64)
  _ddlaunch_prefer_targets(gloo Gloo::gloo)
  set(_ddlaunch_headers "${headers}" PARENT_SCOPE)
  set(_ddlaunch_libraries "${library}" PARENT_SCOPE)
endfunction()

# NCCL and the CUDA runtime. NCCL_ROOT names an installation, or the folder `nvidia` of Python wheels (nvidia-nccl-cu13,
# nvidia-cuda-runtime, -crt and -cccl), where the libraries come without the links that linkers look for.
function(_ddlaunch_find_nccl)
  set(roots ${NCCL_ROOT} $ENV{NCCL_ROOT} ${NCCL_ROOT_DIR} $ENV{NCCL_ROOT_DIR} $ENV{NCCL_HOME} ${CUDAToolkit_ROOT}
            ${CUDA_TOOLKIT_ROOT_DIR} $ENV{CUDA_HOME} $ENV{CUDA_PATH} /usr/local/cuda)
  _ddlaunch_find(headers path "NCCL_INCLUDE_DIR;NCCL_INCLUDE_DIRS"
                 nccl.h HINTS ${roots} PATH_SUFFIXES include nccl/include)
  _ddlaunch_find(library library "NCCL_LIBRARY;NCCL_LIBRARIES"
                 NAMES nccl libnccl.so.2 NAMES_PER_DIR HINTS ${roots} PATH_SUFFIXES lib lib64 nccl/lib)
  _ddlaunch_find(cuda_headers path "NCCL_CUDA_INCLUDE_DIR;CUDAToolkit_INCLUDE_DIRS"
                 cuda_runtime_api.h HINTS ${roots} PATH_SUFFIXES include cu13/include)
  _ddlaunch_find(cudart library "NCCL_CUDART_LIBRARY;CUDA_cudart_LIBRARY"
                 NAMES cudart libcudart.so.13 libcudart.so.12 NAMES_PER_DIR HINTS ${roots}
                 PATH_SUFFIXES lib lib64 cu13/lib)
  _ddlaunch_prefer_targets(nccl nccl::nccl NCCL::NCCL NCCL::nccl)
  set(_ddlaunch_headers "${headers}" "${cuda_headers}" PARENT_SCOPE)
  set(_ddlaunch_libraries "${library}" "${cudart}" PARENT_SCOPE)
endfunction()

# _ddlaunch_collectives(<target> <gloo|nccl> <imported|own>): defines or updates the target, if the library is there.
function(_ddlaunch_collectives target component origin)
  if(component STREQUAL "gloo" AND NOT CMAKE_DISABLE_FIND_PACKAGE_Gloo)
    _ddlaunch_find_gloo()
  elseif(component STREQUAL "nccl" AND NOT CMAKE_DISABLE_FIND_PACKAGE_NCCL)
    _ddlaunch_find_nccl()
  else()
    return()
  endif()
  if("${_ddlaunch_headers};${_ddlaunch_libraries}" MATCHES "-NOTFOUND")
    return()
  endif()
  if(NOT TARGET ${target})
    if(origin STREQUAL "imported")
      add_library(${target} INTERFACE IMPORTED)
      set(folder "${CMAKE_CURRENT_SOURCE_DIR}")
    else()
      add_library(${target} INTERFACE)
      set(folder "${CMAKE_SOURCE_DIR}")
    endif()
    # The project may look for the library after this, so look again at the end of its file.
    if(NOT CMAKE_VERSION VERSION_LESS 3.19)
      cmake_language(EVAL CODE
        "cmake_language(DEFER DIRECTORY [[${folder}]] CALL _ddlaunch_collectives ${target} ${component} ${origin})")
    endif()
  endif()
  set_target_properties(${target} PROPERTIES
    INTERFACE_INCLUDE_DIRECTORIES "${_ddlaunch_headers}" INTERFACE_SYSTEM_INCLUDE_DIRECTORIES "${_ddlaunch_headers}"
    INTERFACE_LINK_LIBRARIES "")
  target_link_libraries(${target} INTERFACE ddlaunch::worker ${_ddlaunch_libraries} ${CMAKE_DL_LIBS})
endfunction()

cmake_policy(POP)
