# The wheel, the .deb and the tarball. pip and packaging/build come here through packaging/backend.py, which sets
# DDLAUNCH_PORTABLE; cpack in any other build folder makes packages that use this distribution's libraries.
if(NOT TARGET ddlaunch OR NOT DDLAUNCH_INSTALL OR DDLAUNCH_SANITIZE)
  return()
endif()

if(SKBUILD)
  # Something to train for whoever has only a package: the digits example, without Gloo.
  set(sources dataset.cpp main.cpp model.cpp options.cpp sum_by_store.cpp)
  list(TRANSFORM sources PREPEND examples/digits/)
  add_executable(ddlaunch-digits ${sources})
  target_link_libraries(ddlaunch-digits PRIVATE ddlaunch::worker_static ddl_options ddl_hardening)
  target_link_options(ddlaunch-digits PRIVATE -pie -static-libstdc++ -static-libgcc LINKER:--as-needed,--gc-sections)
  set_target_properties(ddlaunch-digits PROPERTIES POSITION_INDEPENDENT_CODE ON)
  ddl_unity(ddlaunch-digits)
  install(TARGETS ddlaunch-digits COMPONENT launcher)
  install(FILES examples/digits/digits.csv examples/digits/DATA.md DESTINATION share/ddlaunch COMPONENT launcher)

  # scikit-build-core brings the Python files. Their folder is the library's prefix, wherever pip puts it.
  set(package ${SKBUILD_PLATLIB_DIR}/ddlaunch)
  set(in_wheel COMPONENT wheel EXCLUDE_FROM_ALL)
  get_target_property(soversion ddlaunch_worker_shared SOVERSION)
  set(soname libddlaunch_worker.so.${soversion})
  ddl_install_library_copy(${package}/lib/${soname} wheel EXCLUDE_FROM_ALL)
  # A wheel cannot hold the usual symbolic link.
  file(CONFIGURE OUTPUT wheel/libddlaunch_worker.so CONTENT "INPUT(${soname})\n")
  install(FILES ${PROJECT_BINARY_DIR}/wheel/libddlaunch_worker.so DESTINATION ${package}/lib ${in_wheel})
  install(FILES $<TARGET_FILE:ddlaunch_bootstrap> DESTINATION ${package}/lib ${in_wheel})
  install(DIRECTORY include DESTINATION ${package} ${in_wheel})
  install(FILES examples/train.cpp DESTINATION ${package}/share/ddlaunch/examples ${in_wheel})
  configure_file(cmake/packaging/wheel-targets.cmake.in wheel/ddlaunchTargets.cmake @ONLY)
  set(pc_prefix "\${pcfiledir}")
  set(pc_libdir "\${prefix}/lib")
  set(pc_includedir "\${prefix}/include")
  set(pc_libs " -Xlinker -rpath=\${libdir}") # nvcc does not know -Wl
  configure_file(cmake/ddlaunch.pc.in wheel/ddlaunch.pc @ONLY)
  configure_file(cmake/ddlaunch-bootstrap.pc.in wheel/ddlaunch-bootstrap.pc @ONLY)
  install(FILES ${ddl_package_files} ${PROJECT_BINARY_DIR}/src/worker/ddlaunchConfigVersion.cmake
                ${PROJECT_BINARY_DIR}/wheel/ddlaunchTargets.cmake ${PROJECT_BINARY_DIR}/wheel/ddlaunch.pc
                ${PROJECT_BINARY_DIR}/wheel/ddlaunch-bootstrap.pc
          DESTINATION ${package} ${in_wheel})
endif()
install(FILES LICENSE DESTINATION ${CMAKE_INSTALL_DOCDIR} RENAME copyright COMPONENT launcher)
# The manual, with all that it links to.
install(FILES README.md CHANGELOG.md CONTRIBUTING.md LICENSE DESTINATION ${CMAKE_INSTALL_DOCDIR} COMPONENT launcher
        OPTIONAL)
install(DIRECTORY docs examples include DESTINATION ${CMAKE_INSTALL_DOCDIR} COMPONENT launcher
        PATTERN __pycache__ EXCLUDE PATTERN build EXCLUDE)

if(DDLAUNCH_PORTABLE)
  install(DIRECTORY ${DDLAUNCH_PORTABLE}/bundle/lib/ DESTINATION ${ddl_module_dir} COMPONENT launcher)
  install(DIRECTORY ${DDLAUNCH_PORTABLE}/bundle/licenses DESTINATION ${CMAKE_INSTALL_DOCDIR} COMPONENT launcher)
  foreach(module etcd topology unwind yaml)
    set_target_properties(ddlaunch_${module} PROPERTIES INSTALL_RPATH $ORIGIN BUILD_WITH_INSTALL_RPATH ON)
    # RPATH, not RUNPATH: a job's LD_LIBRARY_PATH must not mix other versions in.
    target_link_options(ddlaunch_${module} PRIVATE LINKER:--disable-new-dtags,--no-undefined,--gc-sections)
  endforeach()
  target_link_options(ddlaunch_yaml PRIVATE -static-libstdc++ -static-libgcc LINKER:--exclude-libs,ALL,--as-needed)

  # Exceptions leave the worker library, so it must share the program's libstdc++, which may be an old one. It is
  # linked with the oldest, and takes from the compiler's archive only what that one lacks.
  target_link_libraries(ddlaunch_worker_shared PRIVATE ${DDLAUNCH_PORTABLE}/runtime/lib/libstdc++.so.6)
  target_link_options(ddlaunch_worker_shared PRIVATE -static-libstdc++ LINKER:--no-undefined)
  set_target_properties(ddlaunch_worker_shared PROPERTIES SKIP_BUILD_RPATH ON)
  add_library(ddl_older_libstdcxx OBJECT ${CMAKE_CURRENT_LIST_DIR}/packaging/older_libstdcxx.cpp)
  target_link_libraries(ddl_older_libstdcxx PRIVATE ddl_product_options)
  foreach(library bootstrap worker worker_shared)
    target_sources(ddlaunch_${library} PRIVATE $<TARGET_OBJECTS:ddl_older_libstdcxx>)
  endforeach()
  set(CPACK_DEBIAN_PACKAGE_DEPENDS "libc6 (>= 2.28), libstdc++6 (>= 7), libgcc-s1 | libgcc1")
else()
  set(CPACK_DEBIAN_PACKAGE_SHLIBDEPS ON)
endif()

set(CPACK_GENERATOR DEB TGZ)
set(CPACK_SOURCE_GENERATOR "")
set(CPACK_VERBATIM_VARIABLES ON)
set(CPACK_STRIP_FILES ON)
set(CPACK_PACKAGE_FILE_NAME ddlaunch-${PROJECT_VERSION}-linux-${CMAKE_SYSTEM_PROCESSOR})
set(CPACK_PACKAGE_CONTACT "The ddlaunch authors")
set(CPACK_PACKAGE_DESCRIPTION "A drop-in for torchrun, with the worker library for C, C++ and Python.")
set(CPACK_DEBIAN_FILE_NAME DEB-DEFAULT)
set(CPACK_DEBIAN_PACKAGE_SECTION science)
set(CPACK_DEBIAN_PACKAGE_SUGGESTS "ca-certificates, libpmix2, openssh-client, python3")
set(CPACK_DEBIAN_PACKAGE_CONTROL_EXTRA
    ${CMAKE_CURRENT_LIST_DIR}/packaging/prerm ${CMAKE_CURRENT_LIST_DIR}/packaging/triggers)
set(CPACK_DEBIAN_PACKAGE_CONTROL_STRICT_PERMISSION ON)
# CPack would ask dpkg, which not every host has.
if(CMAKE_SYSTEM_PROCESSOR STREQUAL x86_64)
  set(CPACK_DEBIAN_PACKAGE_ARCHITECTURE amd64)
elseif(CMAKE_SYSTEM_PROCESSOR STREQUAL aarch64)
  set(CPACK_DEBIAN_PACKAGE_ARCHITECTURE arm64)
endif()
include(CPack)
