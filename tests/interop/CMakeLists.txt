# Tests with real PyTorch releases. TORCH_PYTHON (environment) names a Python with PyTorch 2.16.
file(GLOB files CONFIGURE_DEPENDS ${CMAKE_CURRENT_SOURCE_DIR}/test_*.py)
foreach(file ${files})
  ddl_pytest(interop ${file})
endforeach()

# These import PyTorch in several processes at once, on all cores.
foreach(name comparison core_shares ddp_script doors elastic_ddp frameworks jax kubernetes libtorch libtorch_training
             numa_binding own_master_port preloaded_programs ray released_snapshots results ported_loop training_faults
             store_clients store_tls tools torch_culprits torch_faults torch_nccl torch_state trainer_snapshots
             overlapped_copies slow_ranks world lightning_snapshots sharded_trainer trainer_fine_tuning
             unchanged_trainers torch_blame python_histories finished_calls private_names model_parallel torchtitan
             megatron megatron_objects sick_weights training generated_resumes named_state data_position snapshot_safety
             python_sweeps trainer_state)
  set_tests_properties(interop/${name} PROPERTIES PROCESSORS 4)
endforeach()
# In --release, these may take most of their stage's time.
foreach(name comparison doors kubernetes training training_faults slow_ranks torch_faults trainer_snapshots
             lightning_snapshots sharded_trainer trainer_fine_tuning unchanged_trainers python_histories
             private_names model_parallel torchtitan megatron)
  set_tests_properties(interop/${name} PROPERTIES TIMEOUT 3600)
endforeach()
# The longest start first.
set_tests_properties(interop/kubernetes interop/training interop/training_faults PROPERTIES COST 2000)
set_tests_properties(interop/comparison interop/frameworks interop/libtorch interop/unchanged_trainers PROPERTIES COST 50)

add_executable(store_client store_client.cpp)
target_link_libraries(store_client PRIVATE ddlaunch::worker Threads::Threads)
ddl_test_code(store_client)
set_property(TEST interop/store_clients interop/store_tls APPEND PROPERTY
  ENVIRONMENT "STORE_CLIENT_BIN=$<TARGET_FILE:store_client>")

add_executable(etcd_probe etcd_probe.cpp)
target_link_libraries(etcd_probe PRIVATE ddl_net)
ddl_test_code(etcd_probe)
set_property(TEST interop/etcd APPEND PROPERTY
  ENVIRONMENT "ETCD_PROBE_BIN=$<TARGET_FILE:etcd_probe>;ETCD_MODULE=${PROJECT_BINARY_DIR}/ddlaunch-etcd.so")

set_property(TEST interop/generated_lines interop/numa_binding APPEND PROPERTY
  ENVIRONMENT "STAND_IN_NVML_DIR=$<TARGET_FILE_DIR:stand_in_nvml>")

if(TARGET ddlaunch::gloo)
  add_executable(world_probe world_probe.cpp)
  target_link_libraries(world_probe PRIVATE ddlaunch::gloo)
  ddl_test_code(world_probe)
  set_property(TEST interop/world APPEND PROPERTY ENVIRONMENT "WORLD_PROBE_BIN=$<TARGET_FILE:world_probe>")
endif()
set_property(TEST interop/world APPEND PROPERTY ENVIRONMENT
  "PLAIN_C_BIN=${PROJECT_BINARY_DIR}/examples/plain_c/plain_c")

if(TARGET simulated_gpu AND TARGET ddlaunch::gloo)
  add_executable(results_probe results_probe.cpp)
  target_link_libraries(results_probe PRIVATE ddlaunch::gloo ddlaunch::nccl ddl_test_options)
endif()

if(TARGET simulated_gpu)
  add_executable(plain_trainer plain_trainer.cpp)
  target_link_libraries(plain_trainer PRIVATE ddlaunch::nccl ddl_test_options)
endif()
