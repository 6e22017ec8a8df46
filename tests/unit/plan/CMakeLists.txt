ddl_unit_test(plan_test
  SOURCES
    amd_devices_test.cpp
    asked_test.cpp
    authority_test.cpp
    binding_derivation_test.cpp
    binding_test.cpp
    compatibility_test.cpp
    config_file_test.cpp
    config_questions_test.cpp
    cpu_shares_test.cpp
    deepspeed_line_test.cpp
    deepspeed_remote_test.cpp
    devices_test.cpp
    foreign_line_test.cpp
    dry_run_test.cpp
    every_flag_test.cpp
    env_file_test.cpp
    first_mistakes_test.cpp
    flag_table_test.cpp
    grammar_failures_test.cpp
    grammar_network_test.cpp
    grammar_random_test.cpp
    grammar_test.cpp
    horovod_test.cpp
    hostfile_test.cpp
    hosting_test.cpp
    launcher_line_test.cpp
    make_plan_test.cpp
    torchrun_values_test.cpp
    meeting_matrix_test.cpp
    mpi_choice_test.cpp
    mpi_environment_test.cpp
    pasted_text_test.cpp
    platform_table_test.cpp
    program_check_test.cpp
    program_choice_test.cpp
    python_numbers_test.cpp
    recipes_test.cpp
    remote_plan_test.cpp
    rendezvous_test.cpp
    scheduler_test.cpp
    slurm_tasks_test.cpp
    slurm_test.cpp
    supervision_test.cpp
    template_text_test.cpp
    token_test.cpp
    typed_job_test.cpp
    typed_variables_test.cpp
    worker_environment_test.cpp
  LINKS ddl_plan)

# With the module that reads YAML, which run loads.
if(TARGET ddlaunch_yaml)
  ddl_unit_test(accelerate_test
    SOURCES accelerate_config_test.cpp accelerate_conversion_test.cpp accelerate_line_test.cpp config_tree_test.cpp
    LINKS ddl_run ddl_plan)
  add_dependencies(accelerate_test ddlaunch_yaml)
  set_tests_properties(unit/accelerate_test PROPERTIES ENVIRONMENT "DDLAUNCH_MODULE_DIR=${PROJECT_BINARY_DIR}")
endif()
