"""Runs a script on a made-up next release of a framework, which works but has renamed one name in all its modules.

Usage: renamed.py SCRIPT [ARGUMENT…]. RENAMED is "PACKAGE NAME [RANK]"; with a rank, the others keep the name.
"""
import os
import runpy
import sys
import types
from importlib.machinery import SourceFileLoader


def renamed(value, name):
    """Takes a code object or one of its constants."""
    if isinstance(value, types.CodeType):
        return value.replace(co_names=renamed(value.co_names, name), co_consts=renamed(value.co_consts, name))
    if isinstance(value, (tuple, frozenset)):
        return type(value)(renamed(one, name) for one in value)
    return f"{name}_new" if isinstance(value, str) and value == name else value


def renaming_loader(package, name):
    """Returns a replacement for SourceFileLoader.get_code."""
    plain = SourceFileLoader.get_code

    def get_code(loader, module):
        code = plain(loader, module)
        return renamed(code, name) if module.partition(".")[0] == package else code

    return get_code


def main():
    if setting := os.environ.get("RENAMED"):
        package, name, *ranks = setting.split()
        assert package not in sys.modules
        if not ranks or os.environ["RANK"] in ranks:
            SourceFileLoader.get_code = renaming_loader(package, name)
    del sys.argv[0]
    runpy.run_path(sys.argv[0], run_name="__main__")


if __name__ == "__main__":
    main()
