"""The compiler and the libraries that portable packages are built with, fetched from conda-forge.

Below the toolchain's folder lie one environment for each entry of ENVIRONMENTS, and bundle/, which every package
carries. portable.cmake tells CMake of them.
"""
from __future__ import annotations

import asyncio
import json
import os
import platform
import re
import shutil
import subprocess
from pathlib import Path

GLIBC = "2.28"
MACHINE = platform.machine()
SUBDIR = {"x86_64": "linux-64", "aarch64": "linux-aarch64"}.get(MACHINE)
COMPILED_IN = ["asio 1.36.*", "cli11 2.7.*", "fmt 12.*", "nlohmann_json 3.12.*", "spdlog 1.17.*",
               "yaml-cpp-static 0.8.*"]
ENVIRONMENTS = {
    "tools": [f"gxx_impl_{SUBDIR} 16.*", f"sysroot_{SUBDIR} {GLIBC}.*", "cmake 4.4.*", "ninja"],
    "libraries": [*COMPILED_IN, "libcurl 8.*", "openssl 3.*", "libhwloc 2.* default*", "elfutils >=0.186"],
    # The newest libstdc++ that manylinux_2_28 lets a wheel expect.
    "runtime": ["libstdcxx-ng 7.*"],
}
BUNDLED = ["libcurl.so.4", "libssl.so.3", "libhwloc.so.15", "libdw.so.1"]
# The launcher prefers the host's OpenSSL. If the bundled one had the same names, the bundled libcurl would get the
# host's too, which may be too old for it. The names are replaced within the files, so their lengths must stay.
RENAMED = {"libssl.so.3": "ddlssl.so.3", "libcrypto.so.3": "ddlcrypto.so.3"}
SOURCES = {"elfutils": "https://sourceware.org/elfutils/ftp/"}  # where conda-forge names a site that is gone
ON_EVERY_HOST = re.compile(r"ld-linux.*|lib(c|m|dl|rt|pthread|resolv|gcc_s)\.so\.\d")


class Unavailable(Exception):
    """The toolchain cannot be had here; the text says why."""


def provide(folder: Path) -> None:
    """Does nothing if an earlier call has finished; begins anew if it has not."""
    done = folder / "complete"
    if done.exists():
        return
    if SUBDIR is None or platform.libc_ver()[0] != "glibc":
        raise Unavailable("there is one only for Linux with glibc on x86-64 and aarch64")
    shutil.rmtree(folder, ignore_errors=True)
    try:
        asyncio.run(fetch(folder))
    except Exception as error:  # rattler's errors have no common base
        raise Unavailable(" ".join(str(error).split())) from error
    # conda's compiler makes every program search the compiler's own folder for libraries.
    for specs in folder.glob("tools/lib/gcc/*/*/specs"):
        text = specs.read_text()
        specs.write_text(text.replace(f"-rpath {folder}/tools/lib", ""))
    bundle_licences(folder, bundle_libraries(folder))
    shutil.rmtree(folder / "downloads")
    done.touch()


async def fetch(folder: Path) -> None:
    import rattler

    channel = os.environ.get("DDLAUNCH_CONDA_CHANNEL") or "conda-forge"
    client = rattler.Client([rattler.networking.RetryMiddleware()])
    gateway = rattler.Gateway(cache_dir=folder / "downloads" / "index", client=client)
    build = getattr(rattler, "BuildString", str)("0")  # py-rattler 0.25 takes a plain string
    oldest_host = [rattler.GenericVirtualPackage(rattler.PackageName(name), rattler.Version(version), build)
                   for name, version in (("__glibc", GLIBC), ("__linux", "4.18"), ("__unix", "0"))]
    for name, specs in ENVIRONMENTS.items():
        print(f"fetching {', '.join(specs)}", flush=True)
        # Builds without ICU, which is larger than all the rest of a package.
        records = await rattler.solve([channel], specs, gateway=gateway, virtual_packages=oldest_host,
                                      constraints=["icu <0"])
        await rattler.install(records, folder / name, cache_dir=folder / "downloads", client=client,
                              show_progress=False)


def binutil(folder: Path, name: str, *arguments: str | Path) -> str:
    return subprocess.check_output([folder / f"tools/bin/{MACHINE}-conda-linux-gnu-{name}", *arguments], text=True)


def bundle_libraries(folder: Path) -> set[str]:
    """Copies BUNDLED and what those need, and returns the names. conda's libraries look for each other side by side."""
    target = folder / "bundle" / "lib"
    target.mkdir(parents=True)
    # Libraries look for configuration and plugins below their prefix. On another host it must be nobody's to create.
    prefix = bytes(folder / "libraries")
    nowhere = b"/dev/null".ljust(len(prefix), b"/")
    wanted, copied = list(BUNDLED), set()
    while wanted:
        name = wanted.pop()
        if name not in copied and not ON_EVERY_HOST.fullmatch(name):
            copied.add(name)
            original = folder / "libraries" / "lib" / name
            content = original.read_bytes().replace(prefix, nowhere)
            for old, new in RENAMED.items():
                content = content.replace(old.encode(), new.encode())
            (target / RENAMED.get(name, name)).write_bytes(content)
            wanted += re.findall(r"\(NEEDED\).*\[(.*)\]", binutil(folder, "readelf", "--dynamic", original))
    return copied


def bundle_licences(folder: Path, libraries: set[str]) -> None:
    """The licence of everything that is bundled or compiled in, and a list with versions and sources."""
    target = folder / "bundle" / "licenses"
    compiled_in = {spec.split()[0] for spec in COMPILED_IN}
    lines = ["libstdc++ and libgcc of GCC 16 (GPL-3.0-only WITH GCC-exception-3.1): compiled in"]
    shutil.copytree(folder / "libraries/share/licenses/libstdc++", target / "libstdc++")
    for file in sorted(folder.glob("libraries/conda-meta/*.json")):
        package = json.loads(file.read_text())
        files = sorted(RENAMED.get(name, name) for name in libraries if f"lib/{name}" in package["files"])
        if files or package["name"] in compiled_in:
            info = Path(package["extracted_package_dir"]) / "info"
            shutil.copytree(info / "licenses", target / package["name"])
            home = SOURCES.get(package["name"]) or json.loads((info / "about.json").read_text()).get("home", "")
            lines.append(f"{package['name']} {package['version']}, conda-forge's build {package['build']} "
                         f"({package['license']}) {home}: {' '.join(files) or 'compiled in'}")
    (target / "CONTENTS").write_text("\n".join(lines) + "\n")
