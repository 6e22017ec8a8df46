"""Gives the C library callbacks that detect a pending KeyboardInterrupt, so that Ctrl-C ends its blocking calls.

The callbacks are made of built-in functions alone. Any Python code would run the program's signal handlers in the
middle of the library's call, and ctypes would swallow their exceptions.
"""
import _signal  # type: ignore[import-not-found]
import ctypes
import operator
from itertools import repeat

from ._library import library


def _register() -> None:
    python = ctypes.pythonapi
    with_global_lock = ctypes.CFUNCTYPE(ctypes.c_int)
    handlers = map(_signal.getsignal, repeat(_signal.SIGINT))
    are_default = map(operator.is_, handlers, repeat(_signal.default_int_handler))
    functions = [  # The entries are in the order of the fields of the C struct ddl_python_signals.
        python.Py_IsInitialized,
        with_global_lock(are_default.__next__),
        with_global_lock(python.PyOS_InterruptOccurred),
        python.PyErr_SetInterrupt,
    ]
    table = (ctypes.c_void_p * len(functions))(*(ctypes.cast(function, ctypes.c_void_p) for function in functions))
    # The extra reference keeps the callbacks alive forever, since the library may call them after this module is freed.
    python["Py_IncRef"](ctypes.py_object((table, functions)))
    library.ddl_use_python_signals(table)


if hasattr(ctypes.pythonapi, "PyOS_InterruptOccurred"):  # a program that embeds Python may hide its symbols
    _register()
