"""conda_install.py FOLDER SPEC…: installs packages of conda-forge into a folder. Needs py-rattler.

DDLAUNCH_CONDA_CHANNEL names a mirror, as it does for a build with pip.
"""
import asyncio
import os
import sys
import tempfile
from pathlib import Path

import rattler


async def install(folder, specs, downloads):
    channel = os.environ.get("DDLAUNCH_CONDA_CHANNEL") or "conda-forge"
    client = rattler.Client([rattler.networking.RetryMiddleware()])
    gateway = rattler.Gateway(cache_dir=downloads / "index", client=client)
    records = await rattler.solve([channel], specs, gateway=gateway, virtual_packages=rattler.VirtualPackage.detect())
    await rattler.install(records, folder, cache_dir=downloads, client=client, show_progress=False)


def main():
    folder = Path(sys.argv[1]).absolute()
    with tempfile.TemporaryDirectory(dir=folder.parent) as downloads:  # on the same file system, for hard links
        asyncio.run(install(folder, sys.argv[2:], Path(downloads)))


if __name__ == "__main__":
    main()
