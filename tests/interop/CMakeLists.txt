# Tests with real PyTorch releases. TORCH_PYTHON (environment) names a Python with PyTorch 2.16.
file(GLOB files CONFIGURE_DEPENDS ${CMAKE_CURRENT_SOURCE_DIR}/test_*.py)
foreach(file ${files})
  ddl_pytest(interop ${file})
endforeach()

# These import PyTorch in several processes at once, or compute on all cores.
foreach(name comparison core_shares ddp_script doors elastic_ddp frameworks jax kubernetes libtorch libtorch_training
             numa_binding preloaded_programs ray results training_faults tools torch_faults torch_nccl slow_ranks world
             unchanged_trainers torch_blame private_names model_parallel torchtitan megatron megatron_objects
             generated_resumes sharded_trainer trainer_fine_tuning)
  set_tests_properties(interop/${name} PROPERTIES PROCESSORS 4)
endforeach()
# These start warm, and spend much of their time waiting.
foreach(name data_position finished_calls lightning_snapshots named_state overlapped_copies own_master_port ported_loop
             python_histories python_sweeps released_snapshots sick_weights snapshot_safety store_clients store_tls
             torch_culprits torch_state trainer_snapshots trainer_state training variants)
  set_tests_properties(interop/${name} PROPERTIES PROCESSORS 2)
endforeach()
# In --release, these may take most of their stage's time.
foreach(name comparison doors kubernetes training training_faults slow_ranks torch_faults trainer_snapshots
             lightning_snapshots sharded_trainer trainer_fine_tuning unchanged_trainers python_histories
             private_names model_parallel torchtitan megatron generated_resumes variants)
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
