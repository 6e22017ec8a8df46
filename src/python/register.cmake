# Runs at installation. If python3 searches a folder below the prefix, but not the package's, a .pth file there names it:
# below /usr/local, Debian's Python looks only into lib/python3.X/dist-packages.
execute_process(
  COMMAND python3 -c "import site; print(*site.getsitepackages(), site.getusersitepackages(), sep=';', end='')"
  OUTPUT_VARIABLE searched ERROR_QUIET)
get_filename_component(prefix "${CMAKE_INSTALL_PREFIX}" ABSOLUTE)
get_filename_component(package "${DDLAUNCH_PYTHON_DIR}" ABSOLUTE BASE_DIR "${prefix}")
list(FIND searched "${package}" index)
if(index GREATER -1)
  return()
endif()
foreach(folder ${searched})
  string(FIND "${folder}" "${prefix}/lib" position)
  if(position EQUAL 0)
    file(RELATIVE_PATH way "${folder}" "${package}")
    message(STATUS "Installing: $ENV{DESTDIR}${folder}/ddlaunch.pth")
    file(WRITE "$ENV{DESTDIR}${folder}/ddlaunch.pth" "${way}\n")
    list(APPEND CMAKE_INSTALL_MANIFEST_FILES "${folder}/ddlaunch.pth")
    break()
  endif()
endforeach()
