"""What `python -c` runs. The build appends a call of unpack() with the files of python/."""
import os
import sys


def unpack(sources: "dict[str, str]") -> None:
    """Makes a package of the sources, in an archive without a name, and starts it."""
    if sys.hexversion < 0x03080000 or sys.implementation.name != "cpython":
        os.write(0, b"\nit needs CPython 3.8 or newer")
        return
    if sys.path[0] == "":
        del sys.path[0]  # the user's files must not replace the modules below
    import importlib
    import tempfile
    import zipfile

    folder = os.environ.get("DDLAUNCH_PRELOAD_SOURCES")
    with tempfile.TemporaryFile() as file:
        with zipfile.ZipFile(file, "w") as archive:
            for name, text in sources.items():
                if folder:
                    archive.write(os.path.join(folder, name), "_ddl_preload/" + name)
                else:
                    archive.writestr("_ddl_preload/" + name, text)
        file.flush()
        sys.path.insert(0, "/proc/self/fd/" + str(file.fileno()))
        importlib.import_module("_ddl_preload.start").main(file)
