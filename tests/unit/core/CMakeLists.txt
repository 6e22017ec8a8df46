find_package(nlohmann_json REQUIRED)

ddl_unit_test(agent_test
  SOURCES agent_test.cpp agent_families_test.cpp agent_hangs_test.cpp agent_interruption_test.cpp agent_staying_test.cpp
          agent_held_exits_test.cpp agent_table_test.cpp agent_saves_test.cpp save_signs_test.cpp
  LINKS ddl_core)
ddl_unit_test(agent_parts_test
  SOURCES agent_parts_test.cpp job_notes_test.cpp progress_judge_test.cpp stop_signals_test.cpp
          raised_errors_test.cpp worker_group_test.cpp
  LINKS ddl_core)

ddl_unit_test(kv_table_test SOURCES kv_table_test.cpp kv_waits_test.cpp kv_random_test.cpp LINKS ddl_core)
ddl_unit_test(store_session_test
  SOURCES http_store_test.cpp store_dialect_test.cpp store_recorded_test.cpp store_session_test.cpp
  LINKS ddl_core nlohmann_json::nlohmann_json)

ddl_unit_test(decisions_test
  SOURCES coordinator_test.cpp coordinator_hangs_test.cpp coordinator_table_test.cpp placement_test.cpp
          restart_policy_test.cpp fork_fault_test.cpp restart_budget_test.cpp causal_order_test.cpp last_words_test.cpp program_facts_test.cpp waiting_test.cpp last_failure_test.cpp leases_test.cpp quorum_test.cpp takeover_lessons_test.cpp takeover_unit_test.cpp
          awaited_cause_test.cpp departures_test.cpp lapsed_office_test.cpp node_fencing_test.cpp node_test.cpp outside_authority_test.cpp
  LINKS ddl_core)

ddl_unit_test(etcd_election_test
  SOURCES etcd_election_random_test.cpp etcd_election_table_test.cpp etcd_election_test.cpp etcd_interruption_test.cpp
          etcd_parts_test.cpp
  LINKS ddl_core nlohmann_json::nlohmann_json)

ddl_unit_test(own_arguments_test SOURCES job_users_test.cpp own_arguments_test.cpp LINKS ddl_core)

ddl_unit_test(account_test SOURCES failure_streak_test.cpp ledger_test.cpp sick_nodes_test.cpp LINKS ddl_core)

ddl_unit_test(hardware_judge_test SOURCES hardware_judge_test.cpp LINKS ddl_core)

ddl_unit_test(diagnosis_test SOURCES deadlock_test.cpp native_threads_test.cpp diagnosis_test.cpp LINKS ddl_core)

ddl_unit_test(step_rate_test SOURCES step_rate_test.cpp LINKS ddl_core)

ddl_unit_test(large_job_test SOURCES large_job_test.cpp LINKS ddl_core)

ddl_unit_test(step_agreement_test
  SOURCES step_agreement_random_test.cpp step_agreement_test.cpp
  LINKS ddl_core Threads::Threads)

ddl_unit_test(membership_parts_test SOURCES election_parts_test.cpp live_test.cpp round_parts_test.cpp LINKS ddl_core)

ddl_unit_test(mpi_test SOURCES mpi_world_test.cpp mpi_signs_test.cpp ../plan/mpi_choice_test.cpp
  LINKS ddl_core ddl_plan)

ddl_unit_test(node_decisions_test
  SOURCES host_search_test.cpp job_exit_test.cpp job_settings_test.cpp signal_policy_test.cpp trainer_wait_test.cpp
  LINKS ddl_core)
ddl_unit_test(memory_policy_test SOURCES memory_policy_test.cpp LINKS ddl_core)

ddl_unit_test(snapshot_keeper_test SOURCES snapshot_keeper_test.cpp LINKS ddl_core)

ddl_unit_test(job_sizes_test SOURCES job_sizes_test.cpp LINKS ddl_core)
