# The preset `aarch64` uses this file. Debian 12's cross g++ is too old, so clang compiles, with the libstdc++ of GCC 16
# and the other libraries that tests/run unpacks into .venvs/aarch64.
set(CMAKE_SYSTEM_NAME Linux)
set(CMAKE_SYSTEM_PROCESSOR aarch64)
get_filename_component(CMAKE_SYSROOT ${CMAKE_CURRENT_LIST_DIR}/../../.venvs/aarch64/root REALPATH)
file(GLOB gcc_folder ${CMAKE_SYSROOT}/../conda/lib/gcc/*/16.*)
set(CMAKE_C_COMPILER clang-22 --target=aarch64-linux-gnu --gcc-install-dir=${gcc_folder})
set(CMAKE_CXX_COMPILER clang++-22 --target=aarch64-linux-gnu --gcc-install-dir=${gcc_folder})
set(CMAKE_FIND_ROOT_PATH_MODE_PROGRAM NEVER)
set(CMAKE_FIND_ROOT_PATH_MODE_LIBRARY ONLY)
set(CMAKE_FIND_ROOT_PATH_MODE_INCLUDE ONLY)
set(CMAKE_FIND_ROOT_PATH_MODE_PACKAGE ONLY)
