# Flags of compiler and linker, as two targets to link privately: ddl_options for all code, ddl_hardening for what is
# installed. What not every toolchain has is probed.
include(CheckCXXSourceCompiles)

# Release is the default here, so its level must not replace one in CFLAGS or CXXFLAGS.
foreach(flags CMAKE_C_FLAGS CMAKE_CXX_FLAGS)
  if(PROJECT_IS_TOP_LEVEL AND " ${${flags}}" MATCHES " -O" AND ${flags}_RELEASE STREQUAL "-O3 -DNDEBUG")
    set(${flags}_RELEASE -DNDEBUG)
  endif()
endforeach()

add_library(ddl_options INTERFACE)
target_compile_options(ddl_options INTERFACE
  -Wall -Wextra -Wpedantic -Wshadow -Wconversion
  $<$<COMPILE_LANGUAGE:CXX>:-Woverloaded-virtual>
  # Without it ccache cannot tell what a precompiled header stands for.
  $<$<CXX_COMPILER_ID:GNU>:-fpch-preprocess>
  # g++ begins to collect its garbage at 128 MB, which the precompiled header almost fills. The unit is KB.
  $<$<COMPILE_LANG_AND_ID:CXX,GNU>:--param=ggc-min-heapsize=600000>
  # g++ takes the files of a unity batch for headers.
  $<$<COMPILE_LANG_AND_ID:CXX,GNU>:-Wno-subobject-linkage>)
if(NOT PROJECT_IS_TOP_LEVEL)
  # A parent project cannot mend our warnings, and may have made all warnings errors.
  target_compile_options(ddl_options INTERFACE -w)
endif()
if(NOT PROJECT_IS_TOP_LEVEL OR CMAKE_CXX_FLAGS)
  # These follow the flags of a parent project or a packager. The code tests for NaN, throws, and uses dynamic_cast.
  target_compile_options(ddl_options INTERFACE -fno-fast-math "$<$<COMPILE_LANGUAGE:CXX>:-fexceptions;-frtti>")
endif()
if(DDLAUNCH_SANITIZE)
  target_compile_options(ddl_options INTERFACE
    -fsanitize=${DDLAUNCH_SANITIZE} -fno-sanitize-recover=all -fno-omit-frame-pointer)
  target_link_options(ddl_options INTERFACE -fsanitize=${DDLAUNCH_SANITIZE})
endif()
if(DDLAUNCH_FUZZERS)
  # libFuzzer steers by the branches of the libraries. The assertions catch an index that is past the end of a view or
  # a container, but still inside its allocation.
  target_compile_options(ddl_options INTERFACE -fsanitize=fuzzer-no-link)
  target_compile_definitions(ddl_options INTERFACE _GLIBCXX_ASSERTIONS)
endif()

# ddl_probe(<variable> <flags> <condition>): whether a program builds with the flags, without a warning, and the
# preprocessor finds the condition true.
function(ddl_probe variable flags condition)
  # The linker judges each flag as it reads it, so --fatal-warnings must come first.
  set(CMAKE_REQUIRED_FLAGS "-Werror -Wno-unused-command-line-argument -Wl,--fatal-warnings ${flags}")
  check_cxx_source_compiles("#include <stdio.h>\n#if ${condition}\nint main(void) { return 0; }\n#endif" ${variable})
endfunction()

# With ASan, lld links a large program in a quarter of the time that GNU ld takes.
if(DDLAUNCH_SANITIZE MATCHES address)
  ddl_probe(DDLAUNCH_HAS_LLD -fuse-ld=lld 1)
  if(DDLAUNCH_HAS_LLD)
    target_link_options(ddl_options INTERFACE -fuse-ld=lld)
  endif()
endif()

add_library(ddl_hardening INTERFACE)
if(DDLAUNCH_SANITIZE)
  return() # fortified calls would go past the sanitizers
endif()
target_link_options(ddl_hardening INTERFACE LINKER:-z,relro,-z,now,-z,noexecstack)
# What the packager has chosen of each kind stays.
foreach(flag -fstack-protector-strong -fstack-clash-protection -fcf-protection -mbranch-protection=standard)
  string(MAKE_C_IDENTIFIER "DDLAUNCH_HAS${flag}" known)
  ddl_probe(${known} ${flag} 1)
  string(REGEX MATCH "[a-z]+-[a-z]+" kind ${flag})
  string(SUBSTRING ${kind} 1 -1 kind) # without f or m, so that -fno-stack-protector counts
  if(${known} AND NOT CMAKE_CXX_FLAGS MATCHES "-(f|m|fno-)${kind}")
    target_compile_options(ddl_hardening INTERFACE ${flag})
  endif()
endforeach()

# A level that the compiler or the packager has chosen stays.
ddl_probe(DDLAUNCH_FORTIFY_IS_UNSET -O2 "!defined(_FORTIFY_SOURCE)")
if(DDLAUNCH_FORTIFY_IS_UNSET AND NOT CMAKE_CXX_FLAGS MATCHES _FORTIFY_SOURCE)
  target_compile_definitions(ddl_hardening INTERFACE $<$<CONFIG:Release,RelWithDebInfo,MinSizeRel>:_FORTIFY_SOURCE=2>)
endif()

# A linker packs relocations whatever the C library, but only the loader of glibc 2.36 and later reads them.
ddl_probe(DDLAUNCH_PACKS_RELOCATIONS -Wl,-z,pack-relative-relocs "__GLIBC__ * 100 + __GLIBC_MINOR__ >= 236")
if(DDLAUNCH_PACKS_RELOCATIONS)
  target_link_options(ddl_hardening INTERFACE LINKER:-z,pack-relative-relocs)
endif()
