# Sourced by tests/run: the Debian packages of each tier, and their installation. GCC 16 and CMake 4.4 must be there
# already; install_toolchain gives them to a container.

packages_of() { # TIER
    echo ninja-build ccache pkg-config iproute2
    echo python3 python3-pytest python3-numpy python3-prometheus-client python3-pyte
    echo libcli11-dev libasio-dev nlohmann-json3-dev libspdlog-dev libgtest-dev libgmock-dev libgloo-dev
    echo libcurl4-openssl-dev libssl-dev openssl libhwloc-dev libyaml-cpp-dev libdw-dev
    [ "$1" = default ] && return
    echo git python3-venv python3-torch nftables spin clang-format clang-tidy-22 elfutils lld
    echo etcd-server slurm-wlm munge openssh-client openssh-server pdsh openmpi-bin mpich
    echo libmpich-dev libopenmpi-dev libpmix-dev python3-mpi4py make libfuse3-dev zsh fish tcsh man-db
    [ "$1" = full ] && return
    echo debootstrap slurmdbd mariadb-server-core chromium fonts-dejavu-core clang clang-22 libclang-rt-22-dev
    echo g++-12 gdb libc6-dbg runsc binutils-aarch64-linux-gnu qemu-system-arm cpio kmod e2fsprogs
    echo strace numactl valgrind
}

install_packages() { # TIER
    local missing=() package
    if ! command -v dpkg-query >/dev/null || ! command -v apt-get >/dev/null; then
        echo "not a Debian system: expecting that what these packages contain is there: $(packages_of "$1" | xargs)"
        return
    fi
    for package in $(packages_of "$1"); do
        dpkg-query -W -f='${Status}' "$package" 2>/dev/null | grep -q '^install ok installed' || missing+=("$package")
    done
    if [ ${#missing[@]} -eq 0 ]; then
        echo "all packages are there, nothing to install"
        return
    fi
    echo "installing with apt-get: ${missing[*]}"
    "${sudo[@]}" tests/setup/install_without_services "${missing[@]}" >"$results/apt.log" 2>&1 && return
    tail -n 20 "$results/apt.log" >&2
    echo "tests/run: cannot install ${missing[*]}: install them by hand and try again" >&2
    return 1
}
