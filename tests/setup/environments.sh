# Sourced by tests/run and tests/bench/run: the Python environments in .venvs. Each has a file `packages` that says what
# was installed.
#
# .venvs is a link into the user's cache, so all clones share one installation. Clones with different recipes replace
# each other's environments; to give one its own, make the folder .venvs before its first run.

if [ -d .venvs ]; then
    venvs=$(readlink -f .venvs)
else
    venvs=${XDG_CACHE_HOME:-$HOME/.cache}/ddlaunch-tests
fi

pip_into() { # NAME ARGUMENT…
    "$venvs/$1/bin/pip" install --disable-pip-version-check --no-input --no-compile "${@:2}"
}

# Lets an environment see the packages of others, so that pip does not fetch them once more. An earlier one goes first.
share() { # NAME OTHER…
    local other
    for other in "${@:2}"; do
        echo "$venvs/$other"/lib/python3*/site-packages
    done >"$(echo "$venvs/$1"/lib/python3*/site-packages)/shared.pth"
}

share_torch() { # NAME
    share "$1" torch
}

fill_torch() {
    pip_into torch torch==2.16.0 numpy
}

fill_deepspeed() {
    share_torch deepspeed &&
        pip_into deepspeed setuptools wheel einops hjson huggingface_hub msgpack ninja packaging psutil py-cpuinfo \
            pydantic pyyaml safetensors tqdm &&
        pip_into deepspeed --no-deps --no-build-isolation deepspeed==0.20.4 megatron-core==0.16.1 accelerate==1.16.0
}

fill_ray() {
    share_torch ray && pip_into ray 'ray[train]==2.61.0'
}

# Tools that call PyTorch's launcher themselves.
fill_tools() {
    share_torch tools && pip_into tools lightning-fabric==2.6.6 click torchtune==0.6.1 torchao==0.10.0 torchvision==0.29.2
}

# What training programs commonly import, and JAX.
fill_trainer() {
    share_torch trainer &&
        pip_into trainer transformers==5.27.1 accelerate==1.16.0 datasets==5.3.0 lightning==2.6.6 hydra-core==1.3.8 \
            jax==0.10.2 jaxlib==0.10.2 torchdata==0.11.0
}

# Trainer and Lightning with DeepSpeed, PEFT and TRL. Trainer imports what it finds, which would slow other tests.
fill_finetuning() {
    share finetuning torch trainer deepspeed && pip_into finetuning --no-deps peft==0.22.0 trl==1.21.1
}

# torchtitan with the versions that it asks for, but without wandb and its kernels for GPUs.
fill_torchtitan() {
    share torchtitan torch trainer &&
        pip_into torchtitan 'datasets==4.7.*' 'pyarrow<26' grain==0.2.18 renderers==0.1.12 spmd_types==0.3.1 \
            torch_remat==0.2.2 torch_checkpointing==0.1.1 einops pillow tensorboard &&
        pip_into torchtitan --no-deps torchtitan==0.4.0
}

# The frameworks that snapshots serve, a year older than the others.
fill_older() {
    pip_into older torch==2.9.1 numpy transformers==4.57.3 accelerate==1.12.0 lightning==2.5.6 torchdata==0.11.0 \
        datasets==4.4.1 peft==0.18.0 pytorch-lightning==2.5.6 setuptools wheel einops hjson msgpack ninja psutil \
        py-cpuinfo pydantic &&
        pip_into older --no-deps --no-build-isolation deepspeed==0.18.3
}

# The first transformers and Lightning that snapshots serve, with packages of their time.
fill_earliest() {
    pip_into earliest torch==2.5.1 'numpy<2' transformers==4.46.1 accelerate==1.0.1 peft==0.13.2 lightning==2.1.0 \
        pytorch-lightning==2.1.0 torchmetrics==1.5.1 'setuptools<76' wheel hjson msgpack ninja psutil py-cpuinfo \
        'pydantic==2.9.*' &&
        pip_into earliest --no-deps --no-build-isolation deepspeed==0.15.4
}

# Wheels that ask for Python 3.12, or for a newer glibc. Their Python files also run on Debian 12.
unpack_wheels() { # NAME REQUIREMENT…
    local machine
    machine=$(uname -m)
    pip_into "$1" --no-deps --python-version 3.12 --ignore-requires-python --platform "manylinux_2_28_$machine" \
        --platform "manylinux_2_39_$machine" --target "$(echo "$venvs/$1"/lib/python3*/site-packages)" "${@:2}"
}

# Megatron-LM's training loop, which megatron-core has had since 0.17.
fill_megatron() {
    share_torch megatron && pip_into megatron omegaconf packaging psutil pyyaml &&
        unpack_wheels megatron megatron-core==0.21.0
}

fill_megatron_older() {
    share megatron_older megatron torch && unpack_wheels megatron_older megatron-core==0.17.1
}

# Megatron with nvidia-resiliency-ext, which its --async-save needs.
fill_megatron_resiliency() {
    share megatron_resiliency megatron torch &&
        pip_into megatron_resiliency defusedxml grpcio httpx nvidia-ml-py protobuf &&
        unpack_wheels megatron_resiliency nvidia-resiliency-ext==0.7.1
}

# NVIDIA's ft_launcher, and torchrun's etcd client. The wheel asks for a newer glibc, which only its profiler needs.
fill_resiliency() {
    share_torch resiliency &&
        pip_into resiliency defusedxml grpcio httpx nvidia-ml-py packaging protobuf psutil pyyaml python-etcd==0.4.5 &&
        pip_into resiliency --no-deps --platform "manylinux_2_39_$(uname -m)" \
            --target "$(echo "$venvs"/resiliency/lib/python3*/site-packages)" nvidia-resiliency-ext==0.6.0
}

# DLRover for the goodput benchmark, whose script also needs the packages of `trainer`.
fill_dlrover() {
    share_torch dlrover && pip_into dlrover dlrover==0.6.1 grpcio protobuf kubernetes tornado &&
        share dlrover torch trainer
}

# Its Python files alone: its library takes minutes to build.
fill_horovod() {
    pip_into horovod setuptools wheel cloudpickle psutil pyyaml packaging cffi &&
        HOROVOD_SKIP_COMPILE=1 pip_into horovod --no-deps --no-build-isolation horovod==0.28.1
}

fill_lint() {
    pip_into lint -r tests/lint/requirements.txt
}

# Headers and libraries to compile and link with, where the system has none.
fill_nccl() {
    pip_into nccl --no-deps nvidia-nccl-cu13==2.28.9 nvidia-cuda-runtime==13.0.96 nvidia-cuda-crt==13.0.88 \
        nvidia-cuda-cccl==13.0.85
}

# The simulated GPUs also run the same programs with these two libraries.
fill_nccl_oldest() {
    pip_into nccl_oldest --no-deps nvidia-nccl-cu12==2.18.1
}

fill_nccl_newest() {
    pip_into nccl_newest --no-deps nvidia-nccl-cu13==2.32.7
}

# Unpacks Debian packages without installing them. It keeps package lists of its own, so it needs no root.
unpack_debs() ( # FOLDER PACKAGE…
    mkdir -p "$1/apt/lists/partial" && cd "$1/apt" || exit
    apt=(apt-get -qq -o "Dir::State::Lists=$PWD/lists" -o "Dir::Cache=$PWD" -o "APT::Sandbox::User=$(id -un)")
    "${apt[@]}" update && "${apt[@]}" download "${@:2}" || exit
    for file in *.deb; do dpkg -x "$file" "$1" || exit; done
    rm -r "$1/apt"
)

# The programs of tests/interop/kubelab, and the schema of Kubeflow Trainer.
fill_kubernetes() {
    pip_into kubernetes 'py-rattler==0.25.*' pyyaml kubeflow-trainer-api==2.3.0 &&
        "$venvs/kubernetes/bin/python" tests/setup/conda_install.py "$venvs/kubernetes/conda" \
            'kubernetes-server 1.34.*' 'kubernetes-client 1.34.*' etcd coredns &&
        unpack_debs "$venvs/kubernetes/debian" containerd runc containernetworking-plugins busybox-static
}

# The tools that docs/guide/questions.md has recipes for. conda-forge has nsys only as a part of Nsight Compute.
fill_recipes() {
    local install=("$venvs/recipes/bin/python" tests/setup/conda_install.py)
    pip_into recipes 'py-rattler==0.30.*' debugpy==1.8.23 uv==0.14.0 &&
        "${install[@]}" "$venvs/recipes/apptainer" 'apptainer 1.4.*' &&
        "${install[@]}" "$venvs/recipes/nsight" 'nsight-compute 2026.1.*'
}

# The programs of tests/interop/sgelab.
fill_gridengine() {
    unpack_debs "$venvs/gridengine/debian" gridengine-master gridengine-exec gridengine-client gridengine-common \
        libjemalloc2
}

# The compilers of tests/integration/test_compilers.py, each in a folder of its own. g++ 7 and 8 come with the
# libstdc++ of their time, and with the glibc of RHEL 8.
fill_compilers() {
    local install=("$venvs/compilers/bin/python" tests/setup/conda_install.py) folder=$venvs/compilers
    pip_into compilers 'py-rattler==0.30.*' &&
        "${install[@]}" "$folder/gcc8" 'gxx_impl_linux-64 8.5.*' 'libstdcxx-ng 8.5.*' 'sysroot_linux-64 2.28.*' &&
        "${install[@]}" "$folder/nvcc12" 'cuda-nvcc-impl 12.9.*' &&
        "${install[@]}" "$folder/nvcc13" 'cuda-nvcc-impl 13.2.*' &&
        "${install[@]}" "$folder/gcc7" 'gxx_impl_linux-64 7.5.*' 'libstdcxx-ng 7.5.*' 'sysroot_linux-64 2.28.*' &&
        "${install[@]}" "$folder/gcc16" 'gxx_impl_linux-64 16.2.*' 'sysroot_linux-64 2.39.*' &&
        "${install[@]}" "$folder/clang23" 'clangxx 23.1.*' 'sysroot_linux-64 2.39.*'
}

# Unpacks Debian packages for arm64, and all that they depend on. The machine's dpkg does not learn of them.
unpack_arm64_debs() ( # FOLDER PACKAGE…
    set -o pipefail
    mkdir -p "$1"/apt/{lists,archives}/partial "$1"/usr/{bin,sbin,lib} && cd "$1" && touch apt/status || exit
    ln -s usr/{bin,sbin,lib} .
    apt=(apt-get -qq -o APT::Architecture=arm64 -o APT::Architectures=arm64 -o "APT::Sandbox::User=$(id -un)"
         -o "Dir::State=$PWD/apt" -o "Dir::State::Status=$PWD/apt/status" -o "Dir::Cache=$PWD/apt")
    "${apt[@]}" update && "${apt[@]}" install --download-only --no-install-recommends "${@:2}" || exit
    for file in apt/archives/*.deb; do
        dpkg-deb --fsys-tarfile "$file" | tar -x --keep-directory-symlink --no-same-owner || exit
    done
    rm -r apt
    # The cross linker would follow an absolute link out of the folder.
    find usr/lib -lname '/*' | while read -r link; do ln -sfnr "$PWD$(readlink "$link")" "$link"; done
)

# A Debian for arm64. The cross compiler takes its libraries from there, and tests/aarch64/emulate boots it.
# The kernel has pages of 16 KiB, so that code fails if it counts on the 4 KiB of x86-64.
fill_aarch64() {
    local root=$venvs/aarch64/root kernel
    unpack_arm64_debs "$root" linux-image-6.12-arm64-16k busybox-static base-files base-passwd bash coreutils dash \
        findutils grep hostname iproute2 libc-bin mount netbase procps sed util-linux \
        cmake g++ openssl python3-numpy python3-pytest \
        libasio-dev libcli11-dev libcurl4-openssl-dev libdw-dev libgmock-dev libhwloc-dev libspdlog-dev libssl-dev \
        libyaml-cpp-dev nlohmann-json3-dev || return
    # The libstdc++ of GCC 16 replaces Debian's, whose g++ only compiles the tests' small programs.
    pip_into aarch64 'py-rattler==0.30.*' &&
        "$venvs/aarch64/bin/python" tests/setup/conda_install.py "$venvs/aarch64/conda" \
            'libstdcxx-devel_linux-aarch64 16.*' 'libgcc-devel_linux-aarch64 16.*' &&
        cp -a "$venvs"/aarch64/conda/lib/gcc/*/16.*/libstdc++.so.6* "$root/usr/lib/aarch64-linux-gnu" || return
    # The rest is what the packages' own scripts would do. Python's bytecode is the same on each processor.
    kernel=$(ls "$root/lib/modules")
    ln -s gcc "$root/usr/bin/cc" && ln -s g++ "$root/usr/bin/c++" &&
        ln -sr "$root"/usr/lib/aarch64-linux-gnu/{blas/libblas,lapack/liblapack}.so.3 "$root/usr/lib" &&
        cp "$root/usr/share/base-passwd/passwd.master" "$root/etc/passwd" &&
        cp "$root/usr/share/base-passwd/group.master" "$root/etc/group" &&
        /sbin/depmod --basedir "$root" "$kernel" &&
        /usr/bin/python3 -m compileall -q -x '/tests?/' "$root"/usr/lib/python3*
}

# The tests' workers write no bytecode. pip would also compile the packages' own tests and the hundreds of models of
# transformers, which takes longer than unpacking them. Some packages hold files that are no valid Python 3.11.
compile_packages() { # NAME
    local unused='/tests/|/transformers/models/(?!(auto|bert|gpt2|llama)/)\w+/'
    "$venvs/$1/bin/python" -m compileall -qq -x "$unused" "$venvs/$1"/lib/python3*/site-packages || true
}

# tests/support/warm_start/README.md explains this hook.
add_warm_start() { # NAME
    cp tests/support/warm_start/warm_start.pth "$venvs/$1"/lib/python3*/site-packages
}

recipe_of() { # NAME
    declare -f "fill_$1" add_warm_start
    if [ "$1" = lint ]; then cat tests/lint/requirements.txt; fi
}

# provide NAME…: makes each environment that is missing or whose recipe has changed.
provide() (
    mkdir -p "$venvs"
    [ -d .venvs ] || ln -sfn "$venvs" .venvs
    exec {lock}>"$venvs/.lock" && flock "$lock" # another clone may be installing
    for name; do
        [ "$(cat "$venvs/$name/packages" 2>/dev/null)" = "$(recipe_of "$name")" ] && continue
        log=$results/pip-$name.log
        echo "installing with pip into .venvs/$name (log: ${log#"$PWD"/})"
        if { python3 -m venv --clear "$venvs/$name" && "fill_$name" && add_warm_start "$name"; } >"$log" 2>&1; then
            compile_packages "$name"
            recipe_of "$name" >"$venvs/$name/packages"
        else
            tail -n 5 "$log" >&2
            note "failed install .venvs/$name"
        fi
    done
)

provide_nccl() {
    local folder
    for folder in /usr/local/cuda/include /usr/include /usr/local/include; do
        [ -e "$folder/nccl.h" ] && return
    done
    provide nccl
    NCCL_ROOT=$(echo "$venvs"/nccl/lib/python3*/site-packages/nvidia)
    export NCCL_ROOT
}
