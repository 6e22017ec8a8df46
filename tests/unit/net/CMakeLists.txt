# These use sockets of the loopback network; nothing leaves the machine.
# connection.hpp is the one header of net/ that shows asio.
ddl_unit_test(net_test ALONE
  SOURCES address_test.cpp connection_test.cpp limits_test.cpp link_test.cpp listener_test.cpp
          loop_test.cpp proven_sessions_test.cpp resuming_link_test.cpp sessions_test.cpp store_port_test.cpp store_server_test.cpp
          stream_test.cpp
  LINKS ddl_net ddl_asio)
# Counted by store_server_test.cpp.
target_link_options(net_test PRIVATE LINKER:--wrap=epoll_ctl,--wrap=recv,--wrap=send,--wrap=sendmsg)

ddl_unit_test(token_test SOURCES strangers_test.cpp socket_owner_test.cpp tls_test.cpp keys_test.cpp LINKS ddl_net)

if(TARGET ddlaunch_etcd)
  ddl_unit_test(http_test SOURCES http_client_test.cpp LINKS ddl_net)
  add_dependencies(http_test ddlaunch_etcd)
  set_tests_properties(unit/http_test PROPERTIES ENVIRONMENT "DDLAUNCH_MODULE_DIR=${PROJECT_BINARY_DIR}")
endif()
