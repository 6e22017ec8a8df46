# Sourced by examples/run and tests/run at the top of the clone: a build that shows its progress in plain lines.

# One compiler for each core, as far as the memory allows. The largest unity batches need about 2 GB.
compile_jobs() {
    local cores bytes limit fitting
    cores=$(nproc)
    bytes=$((1024 * $(awk '/^MemAvailable:/ { print $2 }' /proc/meminfo)))
    limit=$(cat /sys/fs/cgroup/memory.max 2>/dev/null) || true # a container's
    if [[ $limit =~ ^[0-9]+$ ]] && ((limit < bytes)); then bytes=$limit; fi
    fitting=$((bytes / 2000000000))
    echo "${CMAKE_BUILD_PARALLEL_LEVEL:-$((fitting < 1 ? 1 : fitting < cores ? fitting : cores))}"
}

# Reads Ninja's output. Every 15 s, it prints the number of finished steps and the time since the script's start.
show_progress() {
    local line steps='' shown_at=$SECONDS
    while read -r -t 1 line || [ $? -gt 128 ]; do # a status above 128 is the time limit
        if [[ $line =~ ^\[([0-9]+)/([0-9]+)\] ]]; then steps="${BASH_REMATCH[1]} of ${BASH_REMATCH[2]}"; fi
        if ((SECONDS - shown_at >= 15)); then
            printf '   %d:%02d %s build steps are done\n' $((SECONDS / 60)) $((SECONDS % 60)) "${steps:-no}"
            shown_at=$SECONDS
        fi
    done
}

# compile LOG PRESET [TARGET…]: all output goes to LOG, and a failure's errors also go to stderr.
compile() (
    set -o pipefail
    export NINJA_STATUS='[%f/%t] '
    export GLIBC_TUNABLES=glibc.malloc.hugetlb=1 # a compiler is faster with transparent huge pages for its heap
    { cmake --preset "$2" && cmake --build --preset "$2" -- -j "$(compile_jobs)" "${@:3}"; } 2>&1 | tee "$1" |
        show_progress && exit
    { grep -A8 -E 'FAILED|[Ee]rror' "$1" || tail "$1"; } | sed -n 1,100p >&2
    echo "The build has failed; its whole output is in $1" >&2
    exit 1
)
