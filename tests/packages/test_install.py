"""Every way to install that the manual shows, in a clean root, from its first command to a trained model.

The sources are compiled twice: by pip, for itself and for the three packages, and by examples/run. With PACKAGES_FOLDER
set, the roots and pip's build stay in that folder for the next run.
"""
import os
import platform
import re
import shutil
import sys
import time
from pathlib import Path

import pytest
from harness.elf import SONAME, weaknesses
from harness.etcd import Certificates, Etcd
from harness.fixtures import need, program, result_of
from pages import named_block
from roots import REPOSITORY, Root, checked

ACTIVATE = ". ~/venv/bin/activate\n"
IMPORT = """ddlaunch --standalone --nproc_per_node=2 --no-python python3 -c 'import ddlaunch
world = ddlaunch.World.from_environment()
world.connect_store().barrier("all", 2)
assert world.world_size == 2'
ddlaunch --standalone --snapshots --no-python env PYTHONPATH=other python3 -c 'import sys
assert "ddlaunch._trainer_hook" in sys.modules
import ddlaunch'
"""
TOKEN = "DDLAUNCH_TOKEN=the-same-on-both-nodes"
TRAIN_AFTER_UPGRADE = ("exec ddlaunch --standalone --nproc_per_node=4 --no-python sh -c "
                       "'echo waiting; until [ -e upgraded ]; do sleep 0.1; done; exec ddlaunch-digits'")


def manual(*names, page="docs/guide/quickstart.md"):
    return "".join(named_block(page, name).text for name in names)


def install_page(name):
    return manual(name, page="docs/reference/install.md")


def assert_trained(output, ranks=4):
    result = result_of(output)
    assert result["accuracy"] > 0.95 and result["ranks"] == ranks, result


def seconds_to_train(way, root, script):
    began = time.monotonic()
    assert_trained(root.shell(script))
    seconds = time.monotonic() - began
    print(f"\n{way}: {seconds:.1f} s from the first command to a trained model")
    return seconds


@pytest.fixture(scope="session")
def folder(tmp_path_factory):
    need("debootstrap")
    if os.geteuid() != 0:
        pytest.skip("chroot needs root")
    kept = os.environ.get("PACKAGES_FOLDER")
    path = Path(kept or tmp_path_factory.mktemp("roots")).resolve()
    (path / "copies").mkdir(parents=True, exist_ok=True)
    yield path
    checked("rm", "-rf", "--one-file-system", path / "copies" if kept else path)


@pytest.fixture(scope="session")
def bare(folder):
    return Root(folder / "bare") if (folder / "bare").exists() else Root.bootstrap(folder / "bare")


@pytest.fixture(scope="session")
def with_python(folder, bare):
    root = Root(folder / "python") if (folder / "python").exists() else bare.copy(folder / "python")
    root.shell("apt-get install --no-install-recommends python3-venv; apt-get clean")
    return root


@pytest.fixture(scope="session")
def builder(folder, with_python):
    """Where pip has installed the clone, with nothing but Python."""
    root = Root(folder / "builder") if (folder / "builder").exists() else with_python.copy(folder / "builder")
    root.take_sources()
    assert root.shell("type -p cc c++ ld make cmake || true") == ""
    seconds_to_train("pip install .", root, manual("venv", "pip", "train"))
    return root


@pytest.fixture(scope="session")
def dist(builder):
    assert "Building CXX" not in builder.shell(manual("packages")), "one compilation serves all"
    return builder.clone / "dist"


@pytest.fixture(scope="session")
def node(folder, dist):
    """node(root, name): a copy of the root that has the package files and no sources."""
    def make(original, name):
        root = original.copy(folder / "copies" / name)
        shutil.copytree(dist, root.clone / "dist")
        return root
    return make


@pytest.fixture(scope="session")
def wheel(node, with_python):
    root = node(with_python, "wheel")
    assert seconds_to_train("wheel", root, manual("venv", "wheel", "train")) < 60
    return root


@pytest.fixture(scope="session")
def tarball(node, bare):
    root = node(bare, "tarball")
    assert seconds_to_train("tarball", root, install_page("tarball") + manual("train")) < 60
    return root


@pytest.fixture(scope="session")
def oldest(folder, builder, wheel):
    """Nothing but the wheel's files, glibc 2.28, and the libstdc++ of g++ 7."""
    root = Root(folder / "copies/oldest")
    toolchain = max((builder / "root/.cache/ddlaunch").glob("*/toolchain"), key=os.path.getmtime)
    (glibc,) = toolchain.glob("tools/*/sysroot/lib64")
    for name in ("lib64", "tmp", "etc/pki/tls/certs"):
        (root / name).mkdir(parents=True)
    (root / "lib").symlink_to("lib64")
    for file in [*glibc.glob("*.so.?"), toolchain / "runtime/lib/libstdc++.so.6",
                 toolchain / "tools/lib/libgcc_s.so.1"]:
        shutil.copy(file, root / "lib64")
    shutil.copy(wheel / "etc/hosts", root / "etc")
    shutil.copytree(wheel / "root/venv", root / "usr", symlinks=True)
    assert "version 2.28" in checked(*root.program("/lib64/libc.so.6"))
    root.toolchain = toolchain
    return root


def on_oldest(root, *arguments):
    return [program("OLD_KERNEL_BIN", "build/tests/packages/old_kernel"), *root.program("ddlaunch", *arguments)]


def test_pip_installs_and_uninstalls_a_clone_and_a_git_url(builder):
    builder.shell(ACTIVATE + IMPORT + "pip uninstall -y ddlaunch; apt-get install --no-install-recommends git")
    assert [file for file in builder.files("~/venv") if "ddlaunch" in file] == []
    script = ACTIVATE + install_page("git") + manual("train") + IMPORT
    seconds_to_train("pip install git+file:, compiled before", builder, script)


@pytest.mark.parametrize("settings", ["DDLAUNCH_TOOLCHAIN=system",
                                      "XDG_CACHE_HOME=/tmp/empty DDLAUNCH_CONDA_CHANNEL=file:///proc/absent"])
def test_without_a_compiler_one_line_says_what_to_install(builder, settings):
    output = builder.shell(f"{ACTIVATE} {settings} pip install . && exit 1; test $? = 1")
    assert len(re.findall(r"ddlaunch: .*g\+\+ 16.*apt-get install .*libhwloc-dev", output)) == 1, output
    assert "Traceback" not in output


def test_the_wheel_brings_the_native_program_and_the_python_package(wheel):
    assert (wheel / "root/venv/bin/ddlaunch").read_bytes().startswith(b"\x7fELF")
    wheel.shell(ACTIVATE + IMPORT)
    wheel.shell("echo 'import ddlaunch' >t.py; ~/venv/bin/ddlaunch --standalone t.py")  # not activated


def test_a_cpp_program_links_the_wheels_library(dist, tmp_path):
    checked(sys.executable, "-m", "venv", tmp_path / "venv")
    checked(tmp_path / "venv/bin/pip", "install", *dist.glob("*.whl"))
    shutil.copy(Path(__file__).with_name("user.cpp"), tmp_path / "train.cpp")
    (tmp_path / "CMakeLists.txt").write_text("""cmake_minimum_required(VERSION 3.16)
        project(user CXX)
        find_package(ddlaunch REQUIRED)
        add_executable(train train.cpp)
        target_link_libraries(train ddlaunch::worker)
        install(TARGETS train)""")
    script = manual("wheel-library", page="docs/library/cpp.md") + "cmake --install build --prefix installed"
    checked("bash", "-ec", ". venv/bin/activate\n" + script, cwd=tmp_path)
    for name in ("train", "installed/bin/train"):
        output = checked(tmp_path / "venv/bin/ddlaunch", "--standalone", "--nproc_per_node=2", tmp_path / name)
        assert output.count("timeout=1 uncaught=0") == 2


@pytest.mark.parametrize("library", ["nccl", "gloo"])
def test_the_cpp_guide_builds_with_the_wheel(dist, tmp_path, library):
    """tests/integration/test_guide.py runs the NCCL program, on simulated GPUs."""
    def block(name):
        return manual(name, page="docs/guide/cpp.md")

    checked(sys.executable, "-m", "venv", tmp_path / "venv")
    checked(tmp_path / "venv/bin/pip", "install", *dist.glob("*.whl"))
    (tmp_path / "CMakeLists.txt").write_text(block("cmake").replace("nccl", library))
    script = block("build")
    if library == "nccl":
        (tmp_path / "train.cpp").write_text(block("program"))
    else:
        script = ('cp "$(python -m ddlaunch --cmakedir)/share/ddlaunch/examples/train.cpp" .\n' + script +
                  "ddlaunch --standalone --nproc_per_node=2 ./train")
    output = checked("bash", "-ec", ". venv/bin/activate\n" + script, cwd=tmp_path)
    assert ("Built target train" if library == "nccl" else "epoch 10: y = 3.0000 x + 2.0000") in output


def test_the_wheel_is_manylinux_by_its_symbols(dist, tmp_path):
    (file,) = dist.glob(f"*-py3-none-manylinux_2_28_{platform.machine()}.whl")
    checked(sys.executable, "-m", "venv", tmp_path)
    checked(tmp_path / "bin/pip", "install", "auditwheel==6.*")
    verdict = " ".join(checked(tmp_path / "bin/auditwheel", "show", file).split())
    found = re.search(r'consistent with the following platform tag: "manylinux_2_(\d+)_', verdict)
    assert found and int(found[1]) <= 28, verdict


def test_nothing_is_looked_for_where_it_was_built(wheel, tarball):
    files = [*(wheel / "root/venv").rglob("*"), *(tarball / "root/.local").rglob("*")]
    binaries = [file for file in files
                if not file.is_symlink() and file.is_file() and file.read_bytes()[:4] == b"\x7fELF"]
    assert len(binaries) > 20
    for file in binaries:
        assert b"/toolchain/libraries" not in file.read_bytes(), file
        for search in re.findall(r"\((R\w*PATH)\).*\[(.*?)[/.]*\]", checked("readelf", "--dynamic", file)):
            assert search == ("RPATH", "$ORIGIN"), file


def test_the_packaged_programs_are_hardened(wheel, tarball):
    for file in (wheel / "root/venv/bin/ddlaunch", tarball / "root/.local/bin/ddlaunch",
                 tarball / "root/.local/lib" / SONAME):
        assert weaknesses(file) <= {"packed relocations"}, file  # those take glibc 2.36


def test_the_shared_library_sets_the_terminate_handler_of_the_program(tarball):
    """With a private copy of std::set_terminate, an uncaught refusal would abort the worker."""
    imported = checked("nm", "--dynamic", "--undefined-only", "--demangle", tarball / "root/.local/lib" / SONAME)
    assert "std::set_terminate" in imported


def test_every_package_has_the_man_page_and_completion(wheel, tarball, dist):
    deb = checked("dpkg-deb", "--contents", *dist.glob("*.deb"))
    for name in ("man/man1/ddlaunch.1", "bash-completion/completions/ddlaunch", "zsh/vendor-completions/_ddlaunch",
                 "fish/vendor_completions.d/ddlaunch.fish"):
        assert f"/usr/share/{name}\n" in deb
        for prefix in (wheel / "root/venv", tarball / "root/.local"):
            assert "standalone" in (prefix / "share" / name).read_text()


def test_every_bundled_library_has_its_licence(wheel, tarball):
    for prefix in (wheel / "root/venv", tarball / "root/.local"):
        licences = prefix / "share/doc/ddlaunch/licenses"
        contents = (licences / "CONTENTS").read_text()
        listed = set(re.findall(r"\S+\.so\.[\d.]+", contents))
        assert {file.name for file in prefix.glob("lib/ddlaunch/*.so.*")} == listed
        for line in contents.splitlines():
            assert any((licences / line.split()[0]).iterdir()), line


def test_the_oldest_system_trains_with_token_and_binding_as_gloo_does(oldest, reference):
    output = checked("env", TOKEN, *on_oldest(oldest, "--standalone", "--nproc_per_node=4", "--bind=numa",
                                              "--no-python", "ddlaunch-digits"))
    assert result_of(output) == pytest.approx({**reference()[1], "ranks": 4})


def test_the_oldest_system_names_the_function_that_crashed(oldest, run, tmp_path):
    (compiler,) = oldest.toolchain.glob("tools/bin/*-gcc")
    (tmp_path / "crash.c").write_text("void reduce(int* p) { *p = 1; }\nint main(void) { reduce(0); }\n")
    checked(compiler, "-g", "crash.c", "-o", oldest / "crash", cwd=tmp_path)
    report = run(on_oldest(oldest, "--standalone", "/crash")).expect(139).err
    assert re.search(r"reduce at \S*crash\.c:1\n", report), report


def test_the_oldest_system_reads_yaml(oldest, run):
    command = on_oldest(oldest, "accelerate", "launch", "--config_file", "/c.yaml", "--no_python", "ddlaunch-digits")
    (oldest / "c.yaml").write_text("compute_environment: LOCAL_MACHINE\n"
                                   "distributed_type: MULTI_GPU\nnum_processes: 3\n")
    assert_trained(run(command).expect(0).out, ranks=3)
    (oldest / "c.yaml").write_text("num_processes: [3\n")
    assert "end of sequence" in run(command).expect(2).err


def test_etcd_is_trusted_by_the_hosts_authorities(oldest, wheel, run, tmp_path, environment, request):
    need("etcd")
    certificates = Certificates(tmp_path)
    etcd = Etcd(tmp_path, environment, certificates)
    request.addfinalizer(etcd.close)
    shutil.copy(wheel / "etc/ssl/certs/ca-certificates.crt", tmp_path / "others.pem")
    for root, launcher, store in ((wheel, "root/venv/bin/ddlaunch", "etc/ssl/certs/ca-certificates.crt"),
                                  (oldest, "usr/bin/ddlaunch", "etc/pki/tls/certs/ca-bundle.crt")):
        shutil.copy(certificates.certificate, root.path)
        shutil.copy(certificates.key, root.path)
        command = root.program(launcher, "--nnodes=2", "--nproc_per_node=2", "--rdzv-backend=etcd",
                               f"--rdzv-id={root.path.name}", f"--rdzv-endpoint={etcd.servers()}",
                               "--rdzv-conf=protocol=https,cert=/node.pem,key=/node.key", launcher + "-digits")
        shutil.copy(tmp_path / "others.pem", root / store)
        untrusting = run(command)
        untrusting.wait_for_text("certificate", seconds=30)
        untrusting.popen.terminate()
        untrusting.expect(143)
        assert untrusting.out == ""
        shutil.copy(certificates.authority, root / store)
        assert_trained("".join(agent.expect(0).out for agent in [run(command), run(command)]))


def test_a_cpp_worker_links_the_tarball_on_this_system_and_on_the_oldest(tarball, oldest, tmp_path):
    prefix, source = tarball / "root/.local", Path(__file__).with_name("user.cpp")
    (tmp_path / "CMakeLists.txt").write_text(f"""cmake_minimum_required(VERSION 3.16)
        project(user CXX)
        find_package(ddlaunch REQUIRED)
        foreach(kind worker worker_static)
          add_executable(${{kind}} {source})
          target_link_libraries(${{kind}} ddlaunch::${{kind}})
        endforeach()""")
    checked("cmake", "-GNinja", f"-DCMAKE_PREFIX_PATH={prefix}", ".", cwd=tmp_path)
    checked("ninja", cwd=tmp_path)
    (compiler,) = oldest.toolchain.glob("tools/bin/*-g++")
    checked(compiler, source, f"-I{prefix}/include", f"-L{prefix}/lib", "-lddlaunch_worker", "-o", oldest / "user")
    for file in prefix.glob("lib/libddlaunch_worker.so.*"):
        shutil.copy(file, oldest / "lib64")
    flags = ["--standalone", "--nproc_per_node=2"]
    here = [[prefix / "bin/ddlaunch", *flags, tmp_path / kind] for kind in ("worker", "worker_static")]
    for command in [*here, on_oldest(oldest, *flags, "/user")]:
        assert checked(*command).count("timeout=1 uncaught=0") == 2


def test_the_small_library_links_with_the_oldest_libstdcxx(tarball, oldest):
    prefix, source = tarball / "root/.local", REPOSITORY / "examples/plain_c/mean.c"
    (compiler,) = oldest.toolchain.glob("tools/bin/*-gnu-gcc")
    checked(compiler, source, f"-I{prefix}/include", prefix / "lib/libddlaunch_bootstrap.a", "-Wl,--gc-sections",
            oldest / "lib64/libstdc++.so.6", "-lm", "-lpthread", "-ldl", "-o", oldest / "mean")
    output = checked(*on_oldest(oldest, "--standalone", "--nproc_per_node=4", "/mean"))
    assert output.count("mean loss 1.5") == 4


def test_all_of_the_static_library_links_with_the_libstdcxx_of_debian_12(tarball):
    prefix = tarball / "root/.local"
    checked("cc", REPOSITORY / "examples/plain_c/mean.c", f"-I{prefix}/include", "-Wl,--whole-archive",
            prefix / "lib/libddlaunch_worker.a", "-Wl,--no-whole-archive",
            *tarball.path.glob("usr/lib/*/libstdc++.so.6"), "-lm", "-o", tarball / "mean")
    assert tarball.shell("~/.local/bin/ddlaunch --standalone --nproc_per_node=4 /mean").count("mean loss 1.5") == 4


def test_the_tarball_upgrades_under_a_running_job_and_leaves_only_records_when_removed(node, with_python, run):
    root = node(with_python, "tarball-python")
    job = run(root.script(install_page("tarball") + TRAIN_AFTER_UPGRADE))
    job.wait_for_text("waiting", stream="out", seconds=60)
    root.shell(install_page("tarball") + "touch upgraded\n" + IMPORT)
    assert_trained(job.expect(0).out)
    left = root.shell(install_page("remove-tarball") + "cd; find .local ! -type d").splitlines()
    assert {os.path.dirname(file) for file in left} == {".local/state/ddlaunch/jobs"}


def test_wheel_and_tarball_train_together(wheel, tarball, cluster):
    hosts = cluster(2)
    line = (f"{TOKEN} exec ddlaunch --nnodes=2 --nproc_per_node=2 --rdzv_endpoint={hosts[0].ipv4}:29400 "
            "--no-python ddlaunch-digits")
    agents = [hosts[0].run(wheel.script(ACTIVATE + line)), hosts[1].run(tarball.script(install_page("tarball") + line))]
    assert_trained("".join(agent.expect(0, 60).out for agent in agents))


def test_the_deb_needs_no_other_package(node, bare):
    root = node(bare, "deb")
    assert seconds_to_train(".deb", root, install_page("deb") + manual("train")) < 60
    assert set(root.shell("dpkg --get-selections").split()) - set(bare.shell("dpkg --get-selections").split()) == {
        "ddlaunch"}
    assert SONAME in root.shell("ldconfig -p").split()
    assert sorted(os.listdir(root / "usr/include/ddlaunch")) == sorted(os.listdir(REPOSITORY / "include/ddlaunch"))


def test_the_deb_upgrades_under_a_running_job_and_leaves_nothing_when_removed(node, with_python, run):
    root = node(with_python, "upgrade")
    before = root.files("/usr /etc")
    root.shell("""dpkg-deb --raw-extract dist/*.deb earlier
        sed -i 's/^Version:.*/&~earlier/' earlier/DEBIAN/control
        touch earlier/usr/lib/ddlaunch/obsolete.so
        dpkg-deb -Znone --build earlier
        apt install ./earlier.deb\n""" + IMPORT)
    job = run(root.script(TRAIN_AFTER_UPGRADE))
    job.wait_for_text("waiting", stream="out")
    assert "1 upgraded" in root.shell(install_page("deb") + "touch upgraded\n" + IMPORT)
    assert_trained(job.expect(0).out)
    assert not (root / "usr/lib/ddlaunch/obsolete.so").exists()
    assert root.shell("dpkg --verify ddlaunch") == ""
    root.shell("apt remove ddlaunch")
    assert root.files("/usr /etc") == before


def test_a_clone_trains_and_installs_with_cmake(folder, bare):
    root = bare.copy(folder / "copies/clone")
    root.take_sources()
    root.shell("tests/setup/install_toolchain")
    seconds_to_train("examples/run", root, manual("clone", page="docs/internals/testing.md"))
    root.shell(manual("cmake", page="docs/internals/testing.md") + IMPORT)
    modules = {file.stem for file in (root / "usr/local/lib/ddlaunch").glob("ddlaunch-*.so")}
    assert modules == {"ddlaunch-etcd", "ddlaunch-hook", "ddlaunch-shim", "ddlaunch-topology", "ddlaunch-training",
                       "ddlaunch-unwind", "ddlaunch-yaml"}
    root.shell(f"{TOKEN} {IMPORT}")
    root.shell("rm -r /usr/local/{bin/ddlaunch,lib}; cmake --install build --prefix ~/.local")
    root.shell("PATH=~/.local/bin:$PATH\n" + IMPORT)
