find_package(nlohmann_json REQUIRED)
ddl_unit_test(run_test ALONE
  SOURCES console_lines_test.cpp console_output_test.cpp console_test.cpp debug_lines_test.cpp error_file_test.cpp event_log_test.cpp file_message_test.cpp file_troubles_test.cpp frozen_protocol_test.cpp gap_queue_test.cpp open_colour_test.cpp standstill_test.cpp log_files_test.cpp log_pump_test.cpp own_address_test.cpp
          command_test.cpp note_relay_test.cpp record_folder_test.cpp report_test.cpp result_file_test.cpp settings_test.cpp
          stderr_tail_test.cpp stdout_purpose_test.cpp store_host_test.cpp turns_test.cpp views_test.cpp worker_channel_test.cpp worker_stream_test.cpp
  LINKS ddl_run ddl_net ddl_core ddl_plan ddl_wire ddl_os ddl_base nlohmann_json::nlohmann_json)
# A program of its own, because token_file_test.cpp changes the process's user.
ddl_unit_test(access_test SOURCES job_access_test.cpp token_file_test.cpp LINKS ddl_run)
ddl_unit_test(hints_test SOURCES hints_test.cpp result_outcome_test.cpp LINKS ddl_run)
ddl_unit_test(disk_job_test SOURCES disk_job_test.cpp part_writer_test.cpp LINKS ddl_run)
# Real processes, so of its own: a crash here must not hide the results above.
ddl_unit_test(run_processes_test ALONE SOURCES children_test.cpp file_process_test.cpp guard_test.cpp launch_test.cpp workers_test.cpp LINKS ddl_commands nlohmann_json::nlohmann_json)
