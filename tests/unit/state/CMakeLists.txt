ddl_unit_test(state_test
  SOURCES box_test.cpp buffer_test.cpp committer_test.cpp exchange_test.cpp holder_choice_test.cpp leftovers_test.cpp
          load_plan_test.cpp named_state_test.cpp overlap_test.cpp pacing_test.cpp part_reader_test.cpp
          piece_finder_test.cpp resume_check_test.cpp resume_plan_test.cpp resume_response_test.cpp sampler_test.cpp
          snapshot_format_test.cpp training_arguments_test.cpp training_choice_test.cpp training_lifecycle_test.cpp
          training_record_test.cpp training_tracker_test.cpp weight_reading_test.cpp
          python_tokens_test.cpp
  LINKS ddlaunch::worker_static ddl_core Threads::Threads)

# The other tests change the environment or the library's global state.
ddl_unit_test(checkpoints_test SOURCES checkpoints_test.cpp load_choice_test.cpp LINKS ddlaunch::worker_static ddl_core)
ddl_unit_test(part_transfer_test SOURCES part_transfer_test.cpp LINKS ddlaunch::worker_static ddl_base Threads::Threads)
