// A stand-in for NVIDIA's libnvidia-ml.so.1, for tests on machines without a GPU; found by LD_LIBRARY_PATH alone. The
// file named by STAND_IN_NVML has one line for each GPU, "UUID DOMAIN:BUS:DEVICE MODEL [MIG-UUID…]" ("-": MIG is on,
// without instances). Without the file, nvmlInit fails as it does without a driver.
// STAND_IN_DRIVER is the driver's version, and STAND_IN_PROCESS, "GPU PID BYTES", a process that uses a GPU.
// Or the file named by STAND_IN_PROCESS_FILE has "GPU PID BYTES PERCENT [PERCENT]", with how busy that GPU and its
// memory are. STAND_IN_CLOCKS, "GPU REASONS MHZ", holds down a GPU's clock of 2000 MHz, for a hexadecimal mask of
// reasons.
#include <stdio.h>
#include <stdlib.h>
#include <string.h>

enum { kOk = 0, kInvalid = 2, kNotFound = 6, kNoDriver = 9, kMostGpus = 16, kMostWords = 16, kLine = 1024 };
enum { kSmClock = 1, kMostMegahertz = 2000 };

struct Pci {
    char old_address[16];
    unsigned domain, bus, device, pci_device_id, pci_subsystem_id;
    char address[32];
};

struct Thing {  // a GPU, or an instance, which has its UUID alone
    const char* words[kMostWords];
    unsigned count;
    struct Thing* instances;
    char line[kLine];
};

static struct Thing gpus[kMostGpus];
static unsigned gpu_count;

#define EXPORT __attribute__((visibility("default")))

EXPORT int nvmlInit_v2(void) {
    const char* path = getenv("STAND_IN_NVML");
    FILE* file = path == NULL ? NULL : fopen(path, "re");
    if (file == NULL) {
        return kNoDriver;
    }
    gpu_count = 0;
    while (gpu_count < kMostGpus && fgets(gpus[gpu_count].line, kLine, file) != NULL) {
        struct Thing* gpu = &gpus[gpu_count++];
        gpu->count = 0;
        for (char* word = strtok(gpu->line, " \n"); word != NULL && gpu->count < kMostWords;
             word = strtok(NULL, " \n")) {
            gpu->words[gpu->count++] = word;
        }
    }
    fclose(file);
    return kOk;
}

EXPORT int nvmlShutdown(void) {
    for (unsigned i = 0; i < kMostGpus; ++i) {
        free(gpus[i].instances);
        gpus[i].instances = NULL;
    }
    return kOk;
}

EXPORT int nvmlDeviceGetCount_v2(unsigned* count) {
    *count = gpu_count;
    return kOk;
}

EXPORT int nvmlDeviceGetHandleByIndex_v2(unsigned index, void** device) {
    if (index >= gpu_count) {
        return kInvalid;
    }
    *device = &gpus[index];
    return kOk;
}

static int tell(const char* text, char* out, unsigned size) {
    return snprintf(out, size, "%s", text) < (int)size ? kOk : kInvalid;
}

EXPORT int nvmlSystemGetDriverVersion(char* out, unsigned size) {
    const char* version = getenv("STAND_IN_DRIVER");
    return version == NULL ? kNotFound : tell(version, out, size);
}

struct Process {
    unsigned pid;
    unsigned long long bytes;
};

static const char* process_text(void) {
    static char line[kLine];
    const char* path = getenv("STAND_IN_PROCESS_FILE");
    FILE* file = path == NULL ? NULL : fopen(path, "re");
    if (file == NULL) {
        return getenv("STAND_IN_PROCESS");
    }
    const char* text = fgets(line, kLine, file);
    fclose(file);
    return text;
}

EXPORT int nvmlDeviceGetUtilizationRates(void* device, unsigned* gpu_and_memory) {
    (void)device;
    const char* text = process_text();
    return text != NULL && sscanf(text, "%*s %*s %*s %u %u", gpu_and_memory, gpu_and_memory + 1) >= 1 ? kOk : kNotFound;
}

EXPORT int nvmlDeviceGetComputeRunningProcesses(void* device, unsigned* count, struct Process* out) {
    const char* text = process_text();
    unsigned gpu = 0;
    const int given = text != NULL && *count > 0 && sscanf(text, "%u %u %llu", &gpu, &out->pid, &out->bytes) == 3;
    *count = given && gpu < gpu_count && device == &gpus[gpu] ? 1 : 0;
    return kOk;
}

static void read_clocks(const void* device, unsigned long long* reasons, unsigned* megahertz) {
    const char* text = getenv("STAND_IN_CLOCKS");
    unsigned gpu = 0;
    if (text == NULL || sscanf(text, "%u %llx %u", &gpu, reasons, megahertz) != 3 || gpu >= gpu_count ||
        device != &gpus[gpu]) {
        *reasons = 0;
        *megahertz = kMostMegahertz;
    }
}

EXPORT int nvmlDeviceGetCurrentClocksEventReasons(void* device, unsigned long long* reasons) {
    unsigned megahertz = 0;
    read_clocks(device, reasons, &megahertz);
    return kOk;
}

EXPORT int nvmlDeviceGetClockInfo(void* device, int clock, unsigned* megahertz) {
    unsigned long long reasons = 0;
    read_clocks(device, &reasons, megahertz);
    return clock == kSmClock ? kOk : kInvalid;
}

EXPORT int nvmlDeviceGetMaxClockInfo(void* device, int clock, unsigned* megahertz) {
    (void)device;
    *megahertz = kMostMegahertz;
    return clock == kSmClock ? kOk : kInvalid;
}

EXPORT int nvmlDeviceGetUUID(void* device, char* out, unsigned size) {
    return tell(((struct Thing*)device)->words[0], out, size);
}

EXPORT int nvmlDeviceGetName(void* device, char* out, unsigned size) {
    return tell(((struct Thing*)device)->words[2], out, size);
}

EXPORT int nvmlDeviceGetPciInfo_v3(void* device, struct Pci* pci) {
    memset(pci, 0, sizeof *pci);
    return sscanf(((struct Thing*)device)->words[1], "%x:%x:%x", &pci->domain, &pci->bus, &pci->device) == 3 ? kOk
                                                                                                             : kInvalid;
}

EXPORT int nvmlDeviceGetMigMode(void* device, unsigned* now, unsigned* after_reset) {
    *now = *after_reset = ((struct Thing*)device)->count > 3 ? 1 : 0;
    return kOk;
}

EXPORT int nvmlDeviceGetMaxMigDeviceCount(void* device, unsigned* count) {
    (void)device;
    *count = 7;
    return kOk;
}

EXPORT int nvmlDeviceGetMigDeviceHandleByIndex(void* device, unsigned index, void** instance) {
    struct Thing* gpu = device;
    if (index + 3 >= gpu->count || strcmp(gpu->words[index + 3], "-") == 0) {
        return kNotFound;
    }
    if (gpu->instances == NULL) {
        gpu->instances = calloc(kMostWords, sizeof *gpu->instances);
    }
    gpu->instances[index].words[0] = gpu->words[index + 3];
    *instance = &gpu->instances[index];
    return kOk;
}
