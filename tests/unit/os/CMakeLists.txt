ddl_unit_test(os_test ALONE
  SOURCES amd_gpus_test.cpp cpu_quota_test.cpp family_members_test.cpp gateways_test.cpp gpus_test.cpp host_test.cpp oom_test.cpp ports_test.cpp procfs_test.cpp shared_memory_test.cpp signals_test.cpp spool_test.cpp system_facts_test.cpp tcp_sockets_test.cpp terminal_test.cpp wall_clock_test.cpp
  LINKS ddl_os ddl_base)
# Real processes, so of its own: a crash here must not hide the results above.
ddl_unit_test(os_processes_test ALONE SOURCES by_argument_test.cpp cgroup_test.cpp family_test.cpp inherited_test.cpp leftovers_test.cpp process_test.cpp trial_test.cpp write_all_test.cpp LINKS ddl_os ddl_base)
ddl_unit_test(os_live_test ALONE
  SOURCES fd_test.cpp ports_contest_test.cpp procfs_live_test.cpp spawn_edges_test.cpp
  LINKS ddl_os ddl_base)

if(TARGET ddlaunch_topology)
  ddl_unit_test(topology_test SOURCES topology_test.cpp LINKS ddl_os)
  add_dependencies(topology_test ddlaunch_topology)
  set_tests_properties(unit/topology_test PROPERTIES ENVIRONMENT "DDLAUNCH_MODULE_DIR=${PROJECT_BINARY_DIR}")
endif()
