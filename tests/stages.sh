# Sourced by tests/run: the stages of --full and --release, and the CTest tests of each.
#
# A stage takes at most 45 minutes on two slow cores; tests/README.md has the times. Split one that outgrows this.
# The matrix in .github/workflows/tests.yml repeats release_stages.

full_stages=(tests asan)
release_stages=(launcher upgrades torchrun pytorch faults training trainers finetuning unchanged parallel histories
                platforms searches asan-units asan-jobs tsan fuzz compilers aarch64 packages)

# These stages run the pytest cases of the release tier, in the files whose CTest names match.
declare -A files_of_stage=(
    [upgrades]='integration/released_files|interop/released_snapshots'
    [torchrun]='interop/(comparison|doors|generated_lines|tools|torchrun_streams)'
    [pytorch]='interop/(ddp_script|elastic_ddp|frameworks|jax|libtorch.*|own_master_port|preloaded_programs|store_.*)'
    [faults]='interop/(results|training_faults|slow_ranks|torch_.*)'
    [training]='interop/(training|ported_loop|generated_resumes|generated_gpu_states|sick_weights)'
    [trainers]='interop/trainer_snapshots|interop/trainer_state'
    [finetuning]='interop/trainer_fine_tuning|interop/sharded_trainer|interop/lightning_snapshots'
    [unchanged]='interop/unchanged_trainers|interop/private_names'
    [parallel]='interop/megatron.*|interop/model_parallel|interop/torchtitan'
    [histories]='interop/python_histories|interop/finished_calls|interop/python_sweeps|interop/variants'
    [platforms]='interop/(browser|kubernetes|mpi.*|ray|slurm.*)'
    [compilers]='integration/compilers'
)

# The stage `aarch64` cross-compiles these targets and runs the unit tests. Of the files of jobs, it runs the cases that
# depend most on the processor: those with snapshots, and those that read a process's stack.
aarch64_targets=(src/all tests/unit/all snapshot_values snapshot_probe training_probe training_c_probe hang_probe)
aarch64_job_files='integration/(snapshots|native_training|native_crashes|hangs)'
aarch64_job_cases=(test_the_cpp_interface test_the_c_interface test_each_kind_of_state_at_other_world_sizes
                   test_a_resumed_training_ends_like_one test_c_goes_on_with_other_columns
                   test_both_hosts_name_rank_and_place test_the_exit_status_is_the_one_without_the_shim
                   test_a_stopped_rank_is_named_with_its_stack test_the_odd_one_out)
# These unit tests are left out. Each kills a traced writer at each of its system calls in turn, which takes minutes
# under emulation. Two shorter tests of that kind do run.
aarch64_units_left_out=(State.AShardCountsOnlyWithItsListWhereverTheWriterIsKilled
                        State.AfterADeathAtAnySystemCallTheNextSaveFirstMakesRoom)

# The stage `launcher` takes all other files, so a new file needs no entry.
files_of_named_stages() {
    local IFS='|'
    echo "${files_of_stage[*]}"
}
