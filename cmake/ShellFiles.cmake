# The man page and the completion scripts. The launcher prints them, so it has to run on the machine that builds it.
# They are written whenever the launcher is linked, so a build of only some targets installs them too.
if(CMAKE_CROSSCOMPILING AND NOT CMAKE_CROSSCOMPILING_EMULATOR)
  message(STATUS "No man page or shell completion: a cross build needs CMAKE_CROSSCOMPILING_EMULATOR for them")
  return()
endif()

# ddl_shell_file(<name> ARGS <the launcher's arguments…> INTO <folders…>)
function(ddl_shell_file name)
  cmake_parse_arguments(ARG "" "" "ARGS;INTO" ${ARGN})
  set(file ${PROJECT_BINARY_DIR}/${name})
  add_custom_command(TARGET ddlaunch POST_BUILD COMMAND ddlaunch ${ARG_ARGS} > ${file} VERBATIM)
  string(REGEX REPLACE "\\.bash$" "" installed_name ${name})
  foreach(folder ${ARG_INTO})
    install(FILES ${file} DESTINATION ${folder} RENAME ${installed_name} COMPONENT launcher)
  endforeach()
endfunction()

set(share ${CMAKE_INSTALL_DATADIR})
ddl_shell_file(ddlaunch.1 ARGS help --man INTO ${CMAKE_INSTALL_MANDIR}/man1)
ddl_shell_file(ddlaunch.bash ARGS --print-completion bash INTO ${share}/bash-completion/completions)
ddl_shell_file(ddlaunch.fish ARGS --print-completion fish INTO ${share}/fish/vendor_completions.d)
# Under /usr, Debian's zsh reads only vendor-completions.
ddl_shell_file(_ddlaunch ARGS --print-completion zsh INTO ${share}/zsh/site-functions ${share}/zsh/vendor-completions)
