name: One tier of tests/run, or tests/newest

on:
  workflow_call:
    inputs:
      tier:
        type: string
        default: default
      stage:
        type: string
        default: ''
      compiler:
        type: string
        required: true
      runner:
        type: string
        default: ubuntu-24.04
      minutes:
        type: number
        required: true

permissions:
  contents: read

jobs:
  run:
    runs-on: ${{ inputs.runner }}
    timeout-minutes: ${{ inputs.minutes }}
    container:
      image: debian:12
      # The tests make namespaces and mounts, and expect process 1 to reap orphans. The memory tests create a cgroup,
      # which needs the host's cgroup namespace. Snapshots need more than Docker's 64 MB of /dev/shm, and the largest
      # jobs need 20,000 descriptors.
      options: --privileged --init --cgroupns=host --shm-size=4g --ulimit nofile=65536
      volumes:
        - /usr/local/.ghcup:/unused/haskell
        - /usr/local/lib/android:/unused/android
        - /usr/share/dotnet:/unused/dotnet
    env:
      CC: ${{ inputs.compiler == 'clang' && 'clang-22' || 'gcc' }}
      CXX: ${{ inputs.compiler == 'clang' && 'clang++-22' || 'g++' }}
      CCACHE_DIR: /tmp/ccache
      CCACHE_MAXSIZE: 1G # all caches of a repository share 10 GB
      PIP_NO_CACHE_DIR: 1 # it would keep a second copy of PyTorch
      TIER: ${{ inputs.tier }}
      STAGE: ${{ inputs.stage }}
      # The tests' Kubernetes needs cgroups version 1, and hosted runners have only version 2.
      DDLAUNCH_LEAVE_OUT: interop/kubernetes
    steps:
      - name: Make room, because a runner promises only 14 GB
        if: inputs.tier != 'default'
        run: find /unused -mindepth 2 -delete && df -h .
      - name: Let crashes leave core files, which Ubuntu would pipe to a program
        run: echo core >/proc/sys/kernel/core_pattern
      - name: Install git, and clang if it is the compiler
        run: |
          apt-get -qq update
          apt-get -qq install -y --no-install-recommends ca-certificates git zstd
          if [ "$CC" != gcc ]; then apt-get -qq install -y --no-install-recommends clang-22 libclang-rt-22-dev; fi
          git config --global --add safe.directory "$GITHUB_WORKSPACE"
      - uses: actions/checkout@v4
        with:
          fetch-depth: 0 # some checks compare with earlier releases
      - name: Install GCC 16 and CMake 4.4
        run: tests/setup/install_toolchain
      - id: cache
        uses: actions/cache/restore@v4
        with:
          path: /tmp/ccache
          key: ${{ inputs.runner }}-${{ inputs.compiler }}-${{ inputs.tier }}-${{ inputs.stage }}-${{ github.sha }}
          restore-keys: |
            ${{ inputs.runner }}-${{ inputs.compiler }}-${{ inputs.tier }}-${{ inputs.stage }}-
            ${{ inputs.runner }}-${{ inputs.compiler }}-full-
      - name: Run the tests
        run: |
          if [ "$TIER" = newest ]; then exec ./tests/newest; fi
          if [ "$TIER" != default ]; then set -- "--$TIER"; fi
          ./tests/run "$@" ${STAGE:+"--stage=$STAGE"}
      # The release stages start from the cache of --full, and save none of their own.
      - uses: actions/cache/save@v4
        if: ${{ !cancelled() && steps.cache.outputs.cache-hit != 'true' && inputs.tier != 'newest' && inputs.stage == '' }}
        with:
          path: /tmp/ccache
          key: ${{ steps.cache.outputs.cache-primary-key }}
      - uses: actions/upload-artifact@v4
        if: failure()
        with:
          name: results-${{ inputs.runner }}-${{ inputs.compiler }}-${{ inputs.tier }}-${{ inputs.stage }}
          path: build/test-results
