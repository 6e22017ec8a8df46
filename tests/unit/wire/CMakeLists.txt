find_package(nlohmann_json REQUIRED)

ddl_unit_test(first_bytes_test SOURCES first_bytes_test.cpp http_store_test.cpp LINKS ddl_wire)
ddl_unit_test(tcpstore_test
  SOURCES byte_queue_random_test.cpp byte_queue_test.cpp tcpstore_limits_test.cpp tcpstore_random_test.cpp
          tcpstore_recorded_test.cpp tcpstore_replies_test.cpp tcpstore_requests_test.cpp tcpstore_stream_test.cpp
  LINKS ddl_wire nlohmann_json::nlohmann_json)
ddl_unit_test(agent_message_test SOURCES agent_message_random_test.cpp agent_message_test.cpp session_log_test.cpp LINKS ddl_wire)
ddl_unit_test(etcd_test SOURCES etcd_records_test.cpp etcd_test.cpp LINKS ddl_wire nlohmann_json::nlohmann_json)
ddl_unit_test(progress_test SOURCES progress_test.cpp LINKS ddl_wire)
ddl_unit_test(control_message_test SOURCES control_message_test.cpp LINKS ddl_wire nlohmann_json::nlohmann_json)
ddl_unit_test(worker_message_test SOURCES worker_message_test.cpp LINKS ddl_wire)
ddl_unit_test(relay_line_test SOURCES relay_line_test.cpp LINKS ddl_wire)
ddl_unit_test(handshake_test SOURCES handshake_test.cpp LINKS ddl_wire)
ddl_unit_test(stack_test SOURCES stack_test.cpp LINKS ddl_wire)
ddl_unit_test(starter_job_test SOURCES starter_job_test.cpp LINKS ddl_wire)
ddl_unit_test(error_report_test SOURCES error_report_test.cpp LINKS ddl_wire nlohmann_json::nlohmann_json)
