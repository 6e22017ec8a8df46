"""The C interface of the worker library (ddlaunch.h) for ctypes. The shared library lies in this package."""
import ctypes
import os
from ctypes import POINTER, c_char, c_char_p, c_int, c_int64, c_size_t, c_uint16, c_uint64, c_void_p
from pathlib import Path

OK, TIMEOUT, NOT_FOUND = 0, 1, 6
MESSAGE_SIZE = 4096


class RawWorld(ctypes.Structure):
    """ddl_world, field by field."""

    _fields_ = [
        *((name, c_int) for name in ("rank", "world_size", "local_rank", "local_world_size", "node", "nodes")),
        ("generation", c_uint64),
        *((name, c_int) for name in ("restart_count", "max_restarts", "state_source", "launched", "source",
                                     "store_is_served", "master_derived")),
        ("master_port", c_uint16),
        ("master_addr", c_char * 256),
        ("job_id", c_char * 256),
    ]


class RawBytes(ctypes.Structure):
    _fields_ = [("data", c_void_p), ("size", c_size_t)]


class RawPart(ctypes.Structure):
    _fields_ = RawBytes._fields_


class RawSampler(ctypes.Structure):
    _fields_ = [(name, c_uint64) for name in ("samples", "batch_size", "seed", "position")]


class RawSnapshotOptions(ctypes.Structure):
    _fields_ = [("identity", c_char_p), ("stall_budget", ctypes.c_double), ("disk_interval_s", c_int64),
                ("any_world_size", c_int)]


class RawExpectedSum(ctypes.Structure):
    _fields_ = [(name, c_uint64) for name in ("offset", "size", "sum")]


class RawPiece(ctypes.Structure):
    _fields_ = [("name", c_char_p), ("type", c_char_p), ("element_bytes", c_uint64), ("kind", ctypes.c_uint32),
                ("dimensions", ctypes.c_uint32),
                *((name, c_void_p) for name in ("global_shape", "shape", "offsets", "order")), ("position", c_uint64)]


class RawWatchedTensor(ctypes.Structure):
    _fields_ = [("name", c_char_p), ("type", c_char_p), ("piece", c_char_p), ("data", c_void_p), ("bytes", c_uint64),
                ("device_sum", c_uint64), ("is_weight", c_int), ("source", c_int), ("cause", c_int),
                ("is_stored_once", c_int)]


class RawTrainingChoice(ctypes.Structure):
    _fields_ = [*((name, c_int) for name in ("is_finished", "is_new", "is_of_release_0_3",
                                             "is_directory_used_by_others", "goes_back")), ("remarks", c_char_p)]


class RawLifecycleOrder(ctypes.Structure):
    _fields_ = [(name, c_int) for name in ("loads", "is_finished", "is_checked", "takes_snapshot", "allows_new_state")]


Train = ctypes.CFUNCTYPE(c_int, c_void_p, c_void_p)
Abort = ctypes.CFUNCTYPE(None, c_void_p)

_REASON = [c_char_p, c_size_t]
_SIGNATURES = {
    "ddl_version": (c_char_p, []),
    "ddl_last_error": (c_char_p, []),
    "ddl_barrier": (c_int, [c_int64]),
    "ddl_broadcast_bytes": (c_int, [c_char_p, c_size_t, c_int, POINTER(RawBytes), c_int64]),
    "ddl_all_gather_bytes": (c_int, [c_char_p, c_size_t, POINTER(RawBytes), c_int64]),
    "ddl_all_reduce": (c_int, [c_void_p, c_void_p, c_size_t, c_int, c_int, c_int64]),
    "ddl_world_from_environment": (c_int, [POINTER(RawWorld), *_REASON]),
    "ddl_bytes_free": (None, [POINTER(RawBytes)]),
    "ddl_world_connect_store": (c_void_p, [POINTER(RawWorld), c_int64, *_REASON]),
    "ddl_store_open": (c_void_p, [c_char_p, c_uint16, c_int64, *_REASON]),
    "ddl_store_prefixed": (c_void_p, [c_void_p, c_char_p]),
    "ddl_store_close": (None, [c_void_p]),
    "ddl_store_error": (c_char_p, [c_void_p]),
    "ddl_store_set": (c_int, [c_void_p, c_char_p, c_char_p, c_size_t, c_int64]),
    "ddl_store_get": (c_int, [c_void_p, c_char_p, POINTER(RawBytes), c_int64]),
    "ddl_store_try_get": (c_int, [c_void_p, c_char_p, POINTER(RawBytes), c_int64]),
    "ddl_store_add": (c_int, [c_void_p, c_char_p, c_int64, POINTER(c_int64), c_int64]),
    "ddl_store_wait": (c_int, [c_void_p, POINTER(c_char_p), c_size_t, c_int64]),
    "ddl_store_delete": (c_int, [c_void_p, c_char_p, POINTER(c_int), c_int64]),
    "ddl_store_barrier": (c_int, [c_void_p, c_char_p, c_int64, c_int64]),
    "ddl_store_barrier_of_rank": (c_int, [c_void_p, c_char_p, c_int, c_int, c_int64]),
    "ddl_report_error": (c_int, [c_char_p, c_char_p]),
    "ddl_exclude_this_node": (c_int, [c_char_p]),
    "ddl_do_not_retry": (c_int, [c_char_p]),
    "ddl_checkpoint_requested": (c_int, [c_uint64, POINTER(c_int64)]),
    "ddl_round_open_checkpoints": (c_void_p, [c_void_p, c_char_p, c_int, *_REASON]),
    "ddl_world_open_checkpoints": (c_void_p, [POINTER(RawWorld), c_char_p, c_int, *_REASON]),
    "ddl_checkpoints_close": (None, [c_void_p]),
    "ddl_checkpoints_allow_starting_over": (None, [c_void_p]),
    "ddl_checkpoints_load": (c_int, [c_void_p, POINTER(c_void_p), c_int64, *_REASON]),
    "ddl_checkpoints_save": (c_int, [c_void_p, c_uint64, POINTER(RawPart), c_size_t, *_REASON]),
    "ddl_checkpoints_save_shard": (c_int, [c_void_p, c_uint64, POINTER(RawPart), c_size_t, *_REASON]),
    "ddl_checkpoints_load_shards": (c_int, [c_void_p, POINTER(c_int), c_int64, *_REASON]),
    "ddl_checkpoints_read_shard": (c_int, [c_void_p, c_int, POINTER(c_void_p), *_REASON]),
    "ddl_checkpoint_step": (c_uint64, [c_void_p]),
    "ddl_checkpoint_bytes": (RawPart, [c_void_p]),
    "ddl_checkpoint_free": (None, [c_void_p]),
    "ddl_world_open_snapshots": (c_void_p, [POINTER(RawWorld), c_char_p, POINTER(RawSnapshotOptions)]),
    "ddl_round_open_snapshots": (c_void_p, [c_void_p, c_char_p, POINTER(RawSnapshotOptions)]),
    "ddl_snapshots_close": (None, [c_void_p]),
    "ddl_snapshots_enabled": (c_int, [c_void_p]),
    "ddl_snapshots_resume": (c_int, [c_void_p, c_uint64, POINTER(c_void_p), c_int64]),
    "ddl_snapshots_mark_loaded": (None, [c_void_p]),
    "ddl_snapshots_due": (c_int, [c_void_p, c_uint64]),
    "ddl_snapshots_begin": (c_int, [c_void_p, c_uint64]),
    "ddl_snapshots_writes": (c_int, [c_void_p, c_int]),
    "ddl_snapshots_write": (c_int, [c_void_p, c_int, POINTER(RawPart), c_size_t]),
    "ddl_snapshots_write_async": (c_int, [c_void_p, c_int, POINTER(RawPart), c_size_t]),
    "ddl_snapshots_expect_sums": (c_int, [c_void_p, c_int, POINTER(RawExpectedSum), c_size_t]),
    "ddl_snapshots_wait_copied": (c_int, [c_void_p]),
    "ddl_snapshots_folder": (c_char_p, [c_void_p, c_int]),
    "ddl_snapshots_done": (c_int, [c_void_p]),
    "ddl_snapshots_abandon": (c_int, [c_void_p, c_char_p]),
    "ddl_snapshots_wait": (c_int, [c_void_p, POINTER(c_int)]),
    "ddl_snapshots_finish": (c_int, [c_void_p]),
    "ddl_snapshots_describe": (c_int, [c_void_p, c_int, c_char_p]),
    "ddl_snapshots_choose": (c_int, [c_void_p, POINTER(RawTrainingChoice), c_int64]),
    "ddl_lifecycle_start": (c_int, [c_void_p, c_int, c_int64, POINTER(RawLifecycleOrder)]),
    "ddl_lifecycle_wants_last_snapshot": (c_int, [c_void_p]),
    "ddl_lifecycle_repeats_stop": (c_int, [c_void_p]),
    "ddl_lifecycle_leave": (None, [c_void_p]),
    "ddl_check_set_tensors": (c_int, [c_void_p, c_void_p, c_size_t]),
    "ddl_check_wants": (c_int, [c_void_p, c_int]),
    "ddl_check_reach": (c_int, [c_void_p, c_int, c_void_p, c_void_p]),
    "ddl_check_observe": (c_int, [c_void_p, c_char_p, c_char_p, c_void_p, c_size_t]),
    "ddl_check_doubt": (None, [c_void_p, c_char_p]),
    "ddl_check_suggest_cause": (None, [c_void_p, c_char_p]),
    "ddl_check_conclude": (c_int, [c_void_p]),
    "ddl_check_loss": (None, [c_void_p, c_char_p]),
    "ddl_check_describe": (None, [c_void_p, c_int, c_char_p, c_char_p]),
    "ddl_check_own_checkpoint": (None, [c_void_p, c_uint64]),
    "ddl_check_step": (c_int, [c_void_p, c_uint64]),
    "ddl_check_loop": (None, [c_void_p, c_int, c_int]),
    "ddl_check_loop_end": (c_int, [c_void_p, c_uint64, c_uint64, c_int]),
    "ddl_check_step_after_finish": (c_int, [c_void_p]),
    "ddl_weights_read": (c_int, [c_void_p, c_int, c_void_p, c_size_t, c_int]),
    "ddl_weights_holds": (c_int, [c_void_p, c_int]),
    "ddl_check_wrong_position": (c_int, [c_void_p, c_char_p, c_char_p]),
    "ddl_snapshots_delay_stop": (None, [c_void_p]),
    "ddl_snapshots_allow_stop": (c_int, [c_void_p]),
    "ddl_snapshots_add_check_time": (None, [c_void_p, c_int64]),
    "ddl_snapshots_exclude_wait": (None, [c_void_p, c_int64]),
    "ddl_is_inexact_allowed": (c_int, []),
    "ddl_count_first_step": (c_int, []),
    "ddl_refuses_set_up": (c_int, []),
    "ddl_refuse_as_inexact": (c_int, [c_char_p, c_char_p]),
    "ddl_restart_once": (c_int, [c_char_p, c_char_p]),
    "ddl_use_python_signals": (None, [c_void_p]),
    "ddl_report_exit": (None, [c_int]),
    "ddl_tell_user": (None, [c_int, c_char_p]),
    "ddl_snapshot_step": (c_uint64, [c_void_p]),
    "ddl_snapshot_world_size": (c_int, [c_void_p]),
    "ddl_snapshot_from_memory": (c_int, [c_void_p]),
    "ddl_snapshot_bytes": (RawPart, [c_void_p, c_int]),
    "ddl_snapshot_read": (c_int, [c_void_p, c_int, c_size_t, POINTER(RawPart), c_size_t]),
    "ddl_snapshot_folder": (c_char_p, [c_void_p, c_int]),
    "ddl_snapshot_free": (None, [c_void_p]),
    "ddl_snapshots_use_pieces": (None, [c_void_p]),
    "ddl_snapshots_explain_fixed_size": (None, [c_void_p, c_char_p]),
    "ddl_snapshots_set_pieces": (c_int, [c_void_p, c_int, ctypes.c_uint, POINTER(RawPiece), c_size_t]),
    "ddl_snapshots_agree_on_fit": (c_int, [c_void_p, c_char_p]),
    "ddl_snapshot_has_pieces": (c_int, [c_void_p]),
    "ddl_snapshot_pieces": (c_int, [c_void_p, c_int, POINTER(POINTER(RawPiece)), POINTER(c_size_t)]),
    "ddl_snapshot_check": (c_int, [c_void_p, c_int, POINTER(RawPiece), c_size_t]),
    "ddl_snapshot_load": (c_int, [c_void_p, c_int, POINTER(RawPiece), POINTER(c_void_p), c_size_t]),
    "ddl_snapshot_is_misfit": (c_int, [c_void_p]),
    "ddl_sampler_batch_size": (c_uint64, [POINTER(RawSampler)]),
    "ddl_sampler_indices": (c_size_t, [POINTER(RawSampler), c_int, c_int, POINTER(c_uint64), c_size_t]),
    "ddl_heartbeat": (None, []),
    "ddl_expect_heartbeats": (None, [c_int64]),
    "ddl_section_enter": (None, [c_char_p, c_int64]),
    "ddl_section_leave": (None, []),
    "ddl_run_elastic": (c_int, [Train, c_void_p, *_REASON]),
    "ddl_round_failed": (c_int, [c_void_p, c_char_p, c_int]),
    "ddl_round_world": (POINTER(RawWorld), [c_void_p]),
    "ddl_round_broken": (c_int, [c_void_p]),
    "ddl_round_check": (c_int, [c_void_p]),
    "ddl_round_on_broken": (c_int, [c_void_p, Abort, c_void_p]),
    "ddl_round_checkpoint_written": (None, [c_void_p]),
    "ddl_foreign_nccl_launched": (None, [c_uint64]),
    "ddl_foreign_nccl_aborted": (None, []),
    "ddl_foreign_nccl_results_used": (None, []),
    "ddl_foreign_nccl_state_at_risk": (None, [c_char_p]),
    "ddl_foreign_nccl_round_broken": (c_int, []),
}


class Error(RuntimeError):
    """What the library reports, in one line."""


class Timeout(Error, TimeoutError):
    """A time limit has passed; the text names the keys that were waited for."""


def error_of(status, text):
    return (Timeout if status == TIMEOUT else Error)(text)


def message_buffer():
    return ctypes.create_string_buffer(MESSAGE_SIZE)


def text_of(buffer):
    return buffer.value.decode(errors="replace")


def milliseconds(seconds):
    """None is the library's own limit for the call."""
    return -1 if seconds is None else max(0, round(seconds * 1000))


def version() -> str:
    """The release of the library, as "MAJOR.MINOR.PATCH"."""
    return str(library.ddl_version(), "ascii")


def installed_prefix() -> str:
    """The nearest folder that has the headers: this package's own in a wheel."""
    folders = Path(__file__).absolute().parents
    return str(next((folder for folder in folders if os.path.isdir(folder / "include/ddlaunch")), folders[0]))


def unsigned(name: str, value: int, least: int = 0) -> int:
    """ctypes would silently wrap a number that does not fit."""
    if not hasattr(value, "__index__"):
        raise TypeError(f"{name} must be an integer, not {type(value).__name__}")
    if not least <= value < 2**64:
        raise ValueError(f"{name} must be at least {least} and below 2**64, not {value}")
    return value


def _load():
    package = Path(__file__).parent
    # A wheel has the library under its SONAME, in the folder from which C++ programs link it.
    path = next(package.glob("lib/libddlaunch_worker.so.*"), package / "libddlaunch_worker.so")
    library = ctypes.CDLL(str(path))
    for name, (result, arguments) in _SIGNATURES.items():
        function = getattr(library, name)
        function.restype, function.argtypes = result, arguments
    return library


library = _load()
