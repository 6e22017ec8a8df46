// Limits of cpu time and memory in both versions of cgroups, in made-up hierarchies.
#include "os/cpu_quota.hpp"

#include <gmock/gmock.h>
#include <unistd.h>

#include <cstdlib>
#include <filesystem>
#include <fstream>

#include "os/memory_room.hpp"

namespace ddl::os {
namespace {

TEST(Quota, IsReadFromEitherVersionsFiles) {
    EXPECT_DOUBLE_EQ(quota_in_cpu_max("150000 100000\n"), 1.5);
    EXPECT_DOUBLE_EQ(quota_in_cpu_max("max 100000\n"), 0);
    EXPECT_DOUBLE_EQ(quota_in_cpu_max(""), 0);
    EXPECT_DOUBLE_EQ(quota_in_cpu_max("100000"), 0);
    EXPECT_DOUBLE_EQ(quota_in_cpu_max("1 0"), 0);
    EXPECT_DOUBLE_EQ(quota_in_cfs("50000\n", "100000\n"), 0.5);
    EXPECT_DOUBLE_EQ(quota_in_cfs("-1\n", "100000\n"), 0);
    EXPECT_DOUBLE_EQ(quota_in_cfs("", ""), 0);
}

class Hierarchy : public ::testing::Test {
protected:
    void SetUp() override {
        char path[] = "/tmp/ddl_quota_XXXXXX";
        root = ::mkdtemp(path);
    }
    void TearDown() override {
        std::filesystem::remove_all(root);
    }
    // A group below the mount point `mount`; "" is the mount point itself.
    void group(const std::string& mount, const std::string& name, const std::string& file, const std::string& text) {
        const std::string folder = root + "/" + mount + name;
        std::filesystem::create_directories(folder);
        std::ofstream(folder + "/cgroup.procs") << "1\n";
        if (!file.empty()) {
            std::ofstream(folder + "/" + file) << text;
        }
    }
    [[nodiscard]] std::string mounts() const {
        return "30 20 0:27 / " + root + "/v2 rw - cgroup2 cgroup2 rw\n31 20 0:28 / " + root +
               "/v1 rw - cgroup cgroup rw,cpu,cpuacct\n";
    }
    std::string root;
};

TEST_F(Hierarchy, TheSmallestLimitOnTheWayUpCounts) {
    group("v2", "", "", "");
    group("v2", "/pod", "cpu.max", "400000 100000");
    group("v2", "/pod/c", "cpu.max", "max 100000");
    EXPECT_DOUBLE_EQ(cpu_quota(mounts(), "0::/pod/c\n"), 4);
    group("v2", "/pod/c", "cpu.max", "250000 100000");
    EXPECT_DOUBLE_EQ(cpu_quota(mounts(), "0::/pod/c\n"), 2.5);
    EXPECT_DOUBLE_EQ(cpu_quota(mounts(), "0::/\n"), 0);
}

auto is_limit(std::int64_t total, std::int64_t used, std::int64_t shared, bool kills = true) {
    return ::testing::FieldsAre(::testing::_, total, used, shared, kills);
}

TEST_F(Hierarchy, MemoryIsLimitedByEachGroup) {
    group("v2", "", "", "");
    group("v2", "/pod", "memory.max", "1000\n");
    group("v2", "/pod", "memory.high", "600\n");
    group("v2", "/pod", "memory.current", "800\n");
    group("v2", "/pod", "memory.stat", "shmem 70\ninactive_file 200\nactive_file 50\n");
    group("v2", "/pod/c", "memory.max", "max\n");
    EXPECT_THAT(MemoryMeter(mounts(), "0::/pod/c\n", "", "").read(),
                ::testing::ElementsAre(is_limit(1000, 550, 70), is_limit(600, 550, 70, false)));
    group("memory", "", "memory.limit_in_bytes", "9223372036854771712\n");
    group("memory", "/job", "memory.limit_in_bytes", "2000\n");
    group("memory", "/job", "memory.usage_in_bytes", "900\n");
    group("memory", "/job", "memory.stat", "inactive_file 1\ntotal_inactive_file 100\ntotal_shmem 5\n");
    const std::string mount = "31 20 0:28 / " + root + "/memory rw - cgroup cgroup rw,memory\n";
    EXPECT_THAT(MemoryMeter(mount, "4:memory:/job\n", "", "").read(), ::testing::ElementsAre(is_limit(2000, 800, 5)));
}

TEST_F(Hierarchy, AParentsOutdatedStatisticsAreCorrectedByTheGroupsBelowIt) {
    const auto set_use = [this](const std::string& name, const std::string& usage, const std::string& stat) {
        group("v2", name, "memory.current", usage);
        group("v2", name, "memory.stat", stat);
    };
    const auto read = [this] {
        return MemoryMeter(mounts(), "0::/job/step/task\n", "", "").read();
    };
    group("v2", "/job", "memory.max", "1000\n");
    set_use("/job/step/task", "990", "shmem 500\ninactive_file 90\n");
    set_use("/job/step", "990", "shmem 0\ninactive_file 590\n");
    set_use("/job", "1000", "shmem 0\ninactive_file 600\n");
    EXPECT_THAT(read(), ::testing::ElementsAre(is_limit(1000, 900, 500))) << "snapshots have displaced cached files";

    set_use("/job/step/task", "990", "shmem 0\ninactive_file 590\n");
    set_use("/job", "1000", "shmem 500\ninactive_file 100\n");
    EXPECT_THAT(read(), ::testing::ElementsAre(is_limit(1000, 410, 10))) << "cached files have replaced snapshots";

    set_use("/job/step/task", "500", "shmem 100\ninactive_file 50\n");
    set_use("/job/step", "500", "shmem 100\ninactive_file 50\n");
    set_use("/job", "1000", "shmem 300\ninactive_file 250\n");
    EXPECT_THAT(read(), ::testing::ElementsAre(is_limit(1000, 750, 300))) << "another step's memory counts";

    set_use("/job/step", "1000", "shmem 400\ninactive_file 250\n");
    EXPECT_THAT(read(), ::testing::ElementsAre(is_limit(1000, 750, 400))) << "another task's memory counts";

    set_use("/job", "300", "shmem 0\ninactive_file 250\n");
    EXPECT_THAT(read(), ::testing::ElementsAre(is_limit(1000, 50, 50))) << "memory was freed during the reading";
}

TEST_F(Hierarchy, TheOwnGroupIsFoundInAMountAboveTheNamespace) {
    group("v2", "", "memory.max", "3000\n");
    group("v2", "/step_0", "memory.max", "1000\n");
    group("v2", "/step_0/task_0", "", "");
    group("v2", "/step_1", "memory.max", "2000\n");
    const std::string mount = "30 20 0:27 /../.. " + root + "/v2 ro - cgroup2 cgroup2 rw\n";
    EXPECT_THAT(MemoryMeter(mount, "0::/\n", "", "").read(), ::testing::ElementsAre(is_limit(3000, 0, 0)));
    group("v2", "/step_1/task_0", "cgroup.procs", "1\n" + std::to_string(::getpid()) + "\n");
    EXPECT_THAT(MemoryMeter(mount, "0::/\n", "", "").read(),
                ::testing::ElementsAre(is_limit(2000, 0, 0), is_limit(3000, 0, 0)));
}

TEST_F(Hierarchy, SlurmsVariablesGiveALimitThatVersion2Hides) {
    using Variables = std::vector<std::pair<const char*, const char*>>;
    const auto mebibytes = [this](const Variables& variables) {
        for (const auto& [name, value] : variables) {
            ::setenv(name, value, 1);
        }
        const std::vector<MemoryLimit> limits = MemoryMeter(mounts(), "0::/\n", "", "").read();
        for (const auto& [name, value] : variables) {
            ::unsetenv(name);
        }
        return limits.empty() ? 0 : limits.back().total / 1024 / 1024;
    };
    group("v2", "", "", "");
    EXPECT_EQ(mebibytes({{"SLURM_MEM_PER_NODE", "400"}}), 0) << "the whole hierarchy is visible";
    group("v2", "", "memory.max", "max\n");
    group("v2", "", "memory.current", "5000000\n");
    EXPECT_EQ(mebibytes({{"SLURM_MEM_PER_NODE", "400"}}), 400);
    EXPECT_EQ(mebibytes({{"SLURM_MEM_PER_CPU", "100"}, {"SLURM_CPUS_ON_NODE", "3"}}), 300);
    EXPECT_EQ(mebibytes({{"SLURM_MEM_PER_GPU", "100"}, {"SLURM_GPUS_ON_NODE", "8"}}), 800);
    for (const char* const no_limit : {"0", "4", "much", "99999999999999999"}) {
        EXPECT_EQ(mebibytes({{"SLURM_MEM_PER_NODE", no_limit}}), 0) << no_limit;
    }
    group("v2", "", "memory.max", "524288000\n");
    EXPECT_EQ(mebibytes({{"SLURM_MEM_PER_NODE", "400"}}), 500);
}

TEST_F(Hierarchy, TheMemoryOfGpusThatAreNumaNodesIsLeftOut) {
    const auto read = [this] {
        return MemoryMeter("", "", root + "/proc/meminfo", root + "/nodes").read();
    };
    group("proc", "", "meminfo", "MemTotal:   1000 kB\nMemFree:  1 kB\nMemAvailable:   600 kB\nShmem:   9 kB\n");
    group("nodes", "", "has_cpu", "0\n");
    group("nodes", "/node0", "cpulist", "0-71\n");
    group("nodes", "/node0", "meminfo",
          "Node 0 MemTotal:  500 kB\nNode 0 MemUsed:  450 kB\nNode 0 Inactive(file):  60 kB\nNode 0 Shmem: 9 kB\n");
    const auto machine = is_limit(1000 << 10, 400 << 10, 9 << 10);
    EXPECT_THAT(read(), ::testing::ElementsAre(machine));
    group("nodes", "/node1", "cpulist", "\n");
    group("nodes", "/node1", "meminfo", "Node 1 MemTotal:  500 kB\nNode 1 MemUsed:  10 kB\n");
    EXPECT_THAT(read(), ::testing::ElementsAre(machine, is_limit(500 << 10, 390 << 10, 9 << 10, false)));
}

TEST_F(Hierarchy, Version1Beside2) {
    group("v2", "", "", "");
    group("v1", "", "cpu.cfs_quota_us", "-1");
    group("v1", "/a", "cpu.cfs_quota_us", "300000");
    group("v1", "/a", "cpu.cfs_period_us", "100000");
    EXPECT_DOUBLE_EQ(cpu_quota(mounts(), "2:cpu,cpuacct:/a\n0::/\n"), 3);
}

TEST(OwnQuota, IsNoNegativeNumber) {
    EXPECT_GE(cpu_quota(), 0);
    EXPECT_DOUBLE_EQ(cpu_quota("", ""), 0);
}

}  // namespace
}  // namespace ddl::os
