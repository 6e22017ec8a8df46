// limits GIB: measures what this machine can do at best when state is saved from a GPU, outlives its process, and is
// loaded by the next one. It does not use ddlaunch.
//
// The main process plays the agent, which only holds descriptors and never uses CUDA. Its two children play the worker
// that is killed and the worker that resumes.
#include <cuda.h>
#include <cuda_runtime.h>
#include <signal.h>
#include <sys/mman.h>
#include <sys/socket.h>
#include <sys/wait.h>
#include <unistd.h>

#include <array>
#include <atomic>
#include <cerrno>
#include <chrono>
#include <cstdio>
#include <cstdlib>
#include <cstring>
#include <functional>
#include <string>
#include <thread>
#include <vector>

namespace {

constexpr std::size_t kPiece = 64 << 20;
constexpr std::size_t kChunk = 8 << 20;
constexpr std::size_t kHugePage = 2 << 20;
constexpr int kMaxThreads = 12;
constexpr char kContent = 7;
// Older C libraries lack the names of these values for madvise().
constexpr int kPopulateRead = 22;
constexpr int kPopulateWrite = 23;
constexpr int kCollapse = 25;

std::size_t bytes = 0;

// Prints the time of an action that returns 0 or an error code, and returns whether it has worked.
bool timed(const std::string& what, const std::function<int()>& action, bool has_rate = true) {
    const auto began = std::chrono::steady_clock::now();
    const int error = action();
    const double seconds = std::chrono::duration<double>(std::chrono::steady_clock::now() - began).count();
    if (error != 0) {
        std::printf("%-64s error %d\n", what.c_str(), error);
    } else if (has_rate) {
        std::printf("%-64s %7.3f s %7.1f GB/s\n", what.c_str(), seconds, static_cast<double>(bytes) / seconds / 1e9);
    } else {
        std::printf("%-64s %7.3f s\n", what.c_str(), seconds);
    }
    std::fflush(stdout);
    return error == 0;
}

int copy(char* to, const char* from) {
    int error = 0;
    for (std::size_t at = 0; at < bytes && error == 0; at += kPiece) {
        error = cudaMemcpyAsync(to + at, from + at, kPiece, cudaMemcpyDefault);
    }
    return error != 0 ? error : cudaDeviceSynchronize();
}

void in_threads(int count, const std::function<void(int)>& work) {
    std::vector<std::jthread> threads;
    for (int thread = 0; thread < count; ++thread) {
        threads.emplace_back(work, thread);
    }
}

int new_file() {
    const int file = memfd_create("state", 0);
    return ftruncate(file, static_cast<off_t>(bytes)) == 0 ? file : -1;
}

char* map_file(int file) {
    return static_cast<char*>(mmap(nullptr, bytes, PROT_READ | PROT_WRITE, MAP_SHARED, file, 0));
}

int pin(char* start) {
    int error = 0;
    for (std::size_t at = 0; at < bytes && error == 0; at += kPiece) {
        error = cudaHostRegister(start + at, kPiece, cudaHostRegisterPortable);
    }
    return error;
}

// Each thread loads its share through two chunks of the pinned `ring`.
int load_through(char* ring, char* gpu, char* from, int threads) {
    in_threads(threads, [=](int thread) {
        std::array<cudaStream_t, 2> streams{};
        for (cudaStream_t& stream : streams) {
            cudaStreamCreateWithFlags(&stream, cudaStreamNonBlocking);
        }
        for (std::size_t at = thread * kChunk, turn = 0; at < bytes; at += threads * kChunk, turn ^= 1U) {
            char* const chunk = ring + (2 * thread + turn) * kChunk;
            cudaStreamSynchronize(streams[turn]);
            madvise(from + at, kChunk, kPopulateRead);
            std::memcpy(chunk, from + at, kChunk);
            cudaMemcpyAsync(gpu + at, chunk, kChunk, cudaMemcpyHostToDevice, streams[turn]);
        }
    });
    return cudaDeviceSynchronize();
}

int map_handle(CUmemGenericAllocationHandle handle, bool is_on_host, char*& start) {
    const CUmemAccessDesc access[] = {{{CU_MEM_LOCATION_TYPE_DEVICE, 0}, CU_MEM_ACCESS_FLAGS_PROT_READWRITE},
                                      {{CU_MEM_LOCATION_TYPE_HOST_NUMA, 0}, CU_MEM_ACCESS_FLAGS_PROT_READWRITE}};
    CUdeviceptr address = 0;
    int error = cuMemAddressReserve(&address, bytes, 0, 0, 0);
    error = error != 0 ? error : cuMemMap(address, bytes, 0, handle, 0);
    start = reinterpret_cast<char*>(address);
    return error != 0 ? error : cuMemSetAccess(address, bytes, access, is_on_host ? 2 : 1);
}

// Sends or receives one descriptor, which may be -1.
void pass_descriptor(int socket, int& file, bool sends) {
    char has_file = file >= 0 ? 1 : 0;
    alignas(cmsghdr) char space[CMSG_SPACE(sizeof file)] = {};
    iovec data{&has_file, 1};
    msghdr message{nullptr, 0, &data, 1, space, sizeof space, 0};
    cmsghdr* const header = CMSG_FIRSTHDR(&message);
    if (sends) {
        header->cmsg_level = SOL_SOCKET;
        header->cmsg_type = SCM_RIGHTS;
        header->cmsg_len = CMSG_LEN(sizeof file);
        std::memcpy(CMSG_DATA(header), &file, sizeof file);
        message.msg_controllen = has_file != 0 ? sizeof space : 0;
        sendmsg(socket, &message, 0);
    } else if (recvmsg(socket, &message, 0) == 1 && has_file != 0) {
        std::memcpy(&file, CMSG_DATA(header), sizeof file);
    }
}

void measure_new_pages(bool are_huge) {
    const int file = new_file();
    char* const start = map_file(file);
    const std::size_t share = bytes / 8;
    timed(are_huge ? "memory file: new huge pages, 8 threads" : "memory file: new pages, 8 threads", [=] {
        std::atomic<int> error = 0;
        in_threads(8, [&](int thread) {
            char* const own = start + thread * share;
            for (std::size_t at = 0; are_huge && at < share; at += kHugePage) {
                own[at] = 0;
            }
            if (madvise(own, share, are_huge ? kCollapse : kPopulateWrite) != 0) {
                error = errno;
            }
        });
        return error.load();
    });
    if (are_huge && timed("memory file: pin those", [=] { return pin(start); })) {
        for (std::size_t at = 0; at < bytes; at += kPiece) {
            cudaHostUnregister(start + at);
        }
    }
    munmap(start, bytes);
    close(file);
}

// Copies the state into memory of the driver that can outlive this process. Returns its descriptor, or -1.
int export_copy(const char* gpu, bool is_on_host) {
    CUmemAllocationProp properties{};
    properties.type = CU_MEM_ALLOCATION_TYPE_PINNED;
    properties.location.type = is_on_host ? CU_MEM_LOCATION_TYPE_HOST_NUMA : CU_MEM_LOCATION_TYPE_DEVICE;
    properties.requestedHandleTypes = CU_MEM_HANDLE_TYPE_POSIX_FILE_DESCRIPTOR;
    int file = -1;
    char* start = nullptr;
    const auto create = [&] {
        CUmemGenericAllocationHandle handle = 0;
        int error = cuMemCreate(&handle, bytes, &properties, 0);
        error = error != 0 ? error : map_handle(handle, is_on_host, start);
        return error != 0 ? error : cuMemExportToShareableHandle(&file, handle, properties.requestedHandleTypes, 0);
    };
    if (timed(is_on_host ? "cuMemCreate on the host, with export" : "cuMemCreate on the GPU, with export", create)) {
        timed("  from the GPU to it", [=] { return copy(start, gpu); });
    }
    return file;
}

void first_worker(int socket, int file) {
    char* gpu = nullptr;
    char* pinned = nullptr;
    char* const mapped = map_file(file);
    const auto start_driver = [] {
        return cuInit(0);
    };
    const auto make_context = [] {
        return cudaFree(nullptr);
    };
    if (!timed("cuInit", start_driver, false) || !timed("a context", make_context, false)) {
        return;
    }
    cudaMalloc(&gpu, bytes);
    cudaMemset(gpu, kContent, bytes);
    if (timed("cudaHostAlloc", [&] { return cudaHostAlloc(&pinned, bytes, 0); })) {
        timed("  from the GPU to it", [=] { return copy(pinned, gpu); });
        timed("  from it to the GPU", [=] { return copy(gpu, pinned); });
        timed("cudaFreeHost", [=] { return cudaFreeHost(pinned); });
    }
    timed("memory file: new pages, 1 thread", [=] { return madvise(mapped, bytes, kPopulateWrite); });
    timed("memory file: from the GPU to it, not pinned", [=] { return copy(mapped, gpu); });
    timed("memory file: pin it in pieces of 64 MiB", [=] { return pin(mapped); });
    timed("memory file: from the GPU to it, pinned", [=] { return copy(mapped, gpu); });
    measure_new_pages(false);
    measure_new_pages(true);
    for (const bool is_on_host : {false, true}) {
        int exported = export_copy(gpu, is_on_host);
        pass_descriptor(socket, exported, true);
    }
    pause();
}

void measure_load(const std::string& what, char* gpu, const std::function<int()>& load) {
    cudaMemset(gpu, 0, bytes);
    cudaDeviceSynchronize();
    char last = 0;
    if (timed(what, load) && (cudaMemcpy(&last, gpu + bytes - 1, 1, cudaMemcpyDefault), last != kContent)) {
        std::puts("  error: the bytes are wrong");
    }
}

void second_worker(int file, const std::array<int, 2>& exported) {
    char* gpu = nullptr;
    char* ring = nullptr;
    const auto make_context = [] {
        return cudaFree(nullptr);
    };
    if (!timed("next process: cuInit and a context", make_context, false)) {
        return;
    }
    cudaMalloc(&gpu, bytes);
    cudaHostAlloc(&ring, 2 * kMaxThreads * kChunk, 0);
    for (const bool is_on_host : {false, true}) {
        char* start = nullptr;
        const auto import_and_map = [&] {
            CUmemGenericAllocationHandle handle = 0;
            void* const descriptor = reinterpret_cast<void*>(static_cast<long>(exported[is_on_host ? 1 : 0]));
            const int error =
                cuMemImportFromShareableHandle(&handle, descriptor, CU_MEM_HANDLE_TYPE_POSIX_FILE_DESCRIPTOR);
            return error != 0 ? error : map_handle(handle, is_on_host, start);
        };
        if (timed(std::string("import the dead process's ") + (is_on_host ? "host" : "GPU") + " memory",
                  import_and_map)) {
            measure_load("  from it to the GPU", gpu, [=] { return copy(gpu, start); });
        }
    }
    measure_load("new mapping: to the GPU, not pinned", gpu, [=] { return copy(gpu, map_file(file)); });
    for (const int threads : {4, 8, kMaxThreads}) {
        measure_load("new mapping: to the GPU through a pinned ring, " + std::to_string(threads) + " threads", gpu,
                     [=] { return load_through(ring, gpu, map_file(file), threads); });
    }
    measure_load("new mapping: pin it, and then to the GPU", gpu, [=] {
        char* const start = map_file(file);
        const int error = pin(start);
        return error != 0 ? error : copy(gpu, start);
    });
}

}  // namespace

int main(int argc, char** args) {
    bytes = static_cast<std::size_t>(argc > 1 ? std::atoi(args[1]) : 4) << 30U;
    const int file = new_file();
    std::array<int, 2> sockets{};
    if (file < 0 || socketpair(AF_UNIX, SOCK_STREAM, 0, sockets.data()) != 0) {
        return 1;
    }
    std::printf("The machine's limits, for %zu GiB:\n", bytes >> 30U);
    std::fflush(stdout);
    const pid_t first = fork();
    if (first == 0) {
        first_worker(sockets[1], file);
        return 1;
    }
    close(sockets[1]);
    std::array<int, 2> exported{-1, -1};
    for (int& one : exported) {
        pass_descriptor(sockets[0], one, false);
    }
    int status = 0;
    const auto end_first = [&] {
        return kill(first, SIGKILL) != 0 || waitpid(first, &status, 0) < 0;
    };
    if (first < 0 || !timed("from SIGKILL until the process is reaped", end_first, false) || !WIFSIGNALED(status)) {
        return 1;
    }
    if (fork() == 0) {
        second_worker(file, exported);
        return 0;
    }
    return wait(&status) < 0 || status != 0 ? 1 : 0;
}
