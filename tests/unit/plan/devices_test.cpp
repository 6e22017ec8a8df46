// CUDA_VISIBLE_DEVICES and --devices, with and without knowledge of the machine.
#include "plan/devices/devices.hpp"

#include <gmock/gmock.h>
#include <gtest/gtest.h>

#include "base/text.hpp"

namespace ddl::plan {
namespace {

using ::testing::ElementsAre;
using ::testing::HasSubstr;
using ::testing::IsEmpty;

const GpuInventory kUnknown;
const GpuInventory kFour{true,
                         {{"GPU-aaaa1111", "0000:01:00.0", "A", false, {}},
                          {"GPU-aaaa2222", "0000:02:00.0", "A", false, {}},
                          {"GPU-bbbb3333", "0000:03:00.0", "A", false, {}},
                          {"GPU-cccc4444", "0000:04:00.0", "A", false, {}}}};
const GpuInventory kFilesOnly{true, {{}, {}}};
const GpuInventory kSplit{true,
                          {{"GPU-aaaa1111", "0000:01:00.0", "A", true, {"MIG-1111", "MIG-2222"}},
                           {"GPU-bbbb3333", "0000:03:00.0", "A", true, {"MIG-3333"}}}};
const GpuInventory kMixed{true,
                          {{"GPU-aaaa1111", "", "A", true, {"MIG-1111", "MIG-2222"}},
                           {"GPU-bbbb3333", "", "A", false, {}},
                           {"GPU-cccc4444", "", "A", false, {}}}};

std::string texts_of(const std::vector<VisibleDevice>& devices) {
    std::vector<std::string> texts;
    for (const VisibleDevice& device : devices) {
        texts.push_back(device.text);
    }
    return join(texts, " ");
}

struct Case {
    const char* variable;  // null: not set
    const GpuInventory& inventory;
    const char* visible;
    int count;     // for processes that see all of them
    int one_each;  // for --virtual-local-rank
};

TEST(VisibleDevices, AreReadAsCudaReadsThem) {
    const std::vector<Case> cases = {
        {nullptr, kFour, "0 1 2 3", 4, 4},
        {"", kFour, "", 0, 0},
        {"-1", kFour, "", 0, 0},
        {"NoDevFiles", kFour, "", 0, 0},
        {"2,0", kFour, "2 0", 2, 2},
        {" 1 , 3", kFour, "1 3", 2, 2},
        {"0,-1,2", kFour, "0", 1, 1},
        {"1,9,2", kFour, "1", 1, 1},
        {"0,1,0", kFour, "", 0, 0},
        {"99999999999", kFour, "", 0, 0},
        {"GPU-bbbb3333,GPU-aaaa1111", kFour, "GPU-bbbb3333 GPU-aaaa1111", 2, 2},
        {"GPU-b,GPU-aaaa2", kFour, "GPU-b GPU-aaaa2", 2, 2},
        {"GPU-aaaa", kFour, "", 0, 0},
        {"GPU-dddd,0", kFour, "", 0, 0},
        {nullptr, kUnknown, "", 0, 0},
        {"0,1, 3", kUnknown, "0 1 3", 3, 3},
        {"GPU-x,GPU-y", kUnknown, "GPU-x GPU-y", 2, 2},
        {"MIG-x,MIG-y", kUnknown, "MIG-x MIG-y", 1, 2},
        {"0,0", kUnknown, "", 0, 0},
        {nullptr, kFilesOnly, "0 1", 2, 2},
        {"1,2", kFilesOnly, "1", 1, 1},
        {"GPU-anything", kFilesOnly, "GPU-anything", 1, 1},
        {nullptr, kSplit, "MIG-1111 MIG-2222 MIG-3333", 1, 3},
        {"MIG-3333,MIG-1111", kSplit, "MIG-3333 MIG-1111", 1, 2},
        {"MIG-GPU-aaaa1111/1/0", kSplit, "MIG-GPU-aaaa1111/1/0", 1, 1},
        {"MIG-GPU-dddd/1/0", kSplit, "", 0, 0},
        {"MIG-9", kSplit, "", 0, 0},
        {"0", kSplit, "0", 1, 1},
        {nullptr, kMixed, "GPU-bbbb3333 GPU-cccc4444 MIG-1111 MIG-2222", 2, 4},
    };
    for (const Case& one : cases) {
        const auto variable = one.variable == nullptr ? std::nullopt : std::optional<std::string>(one.variable);
        const auto devices = visible_devices(variable, one.inventory);
        const std::string what = variable.value_or("not set");
        EXPECT_EQ(texts_of(devices), one.visible) << what;
        EXPECT_EQ(device_count(devices, false), one.count) << what;
        EXPECT_EQ(device_count(devices, true), one.one_each) << what;
    }
}

TEST(VisibleDevices, KnowTheirGpu) {
    EXPECT_THAT(visible_devices("GPU-b,GPU-aaaa1", kFour),
                ElementsAre(VisibleDevice{"GPU-b", 2, false}, VisibleDevice{"GPU-aaaa1", 0, false}));
    EXPECT_THAT(visible_devices("MIG-3333", kSplit), ElementsAre(VisibleDevice{"MIG-3333", 1, true}));
    EXPECT_THAT(visible_devices("MIG-GPU-bbbb3333/7/0", kSplit),
                ElementsAre(VisibleDevice{"MIG-GPU-bbbb3333/7/0", 1, true}));
    EXPECT_THAT(visible_devices("7", kUnknown), ElementsAre(VisibleDevice{"7", -1, false}));
}

std::string chosen(std::string_view text, const std::optional<std::string>& variable, const GpuInventory& inventory) {
    const auto devices = choose_devices(text, visible_devices(variable, inventory), inventory);
    return devices ? texts_of(*devices) : devices.error().message;
}

TEST(ChosenDevices, ArePlacesAmongTheVisibleOnes) {
    EXPECT_EQ(chosen("1,3", std::nullopt, kFour), "1 3");
    EXPECT_EQ(chosen("1,0", "3,2", kFour), "2 3") << "not the machine's 1 and 0";
    EXPECT_EQ(chosen(" 0 , 1", "GPU-b,GPU-c", kFour), "GPU-b GPU-c");
    EXPECT_EQ(chosen("GPU-c,0", "GPU-b,GPU-c", kFour), "GPU-c GPU-b");
    EXPECT_EQ(chosen("MIG-2222,2", std::nullopt, kSplit), "MIG-2222 MIG-3333");
}

TEST(ChosenDevices, KeepTheirUuids) {
    EXPECT_EQ(chosen("GPU-bbbb3333", std::nullopt, kFour), "GPU-bbbb3333");
    EXPECT_EQ(chosen("GPU-b", "3,2", kFour), "GPU-b");
    EXPECT_EQ(chosen("0,GPU-c", std::nullopt, kFour), "GPU-aaaa1111 GPU-c");
    EXPECT_EQ(chosen("MIG-2,MIG-3", std::nullopt, kSplit), "MIG-2 MIG-3");
    EXPECT_EQ(chosen("MIG-2222", "MIG-2", kSplit), "MIG-2222");
    EXPECT_EQ(chosen("MIG-1111,MIG-2222", "0", kSplit), "MIG-1111 MIG-2222") << "instances of a visible GPU";
    EXPECT_EQ(chosen("1", std::nullopt, kMixed), "GPU-cccc4444");
}

TEST(ChosenDevices, SayWhatIsWrong) {
    EXPECT_EQ(chosen("MIG-1111,MIG-1", std::nullopt, kSplit), "\"MIG-1\" is named twice");
    EXPECT_THAT(chosen("MIG-2222", "MIG-1111", kSplit), HasSubstr("is not among the 1 visible"));
    EXPECT_THAT(chosen("MIG-3333", "0", kSplit), HasSubstr("is not among the 1 visible"));
    EXPECT_THAT(chosen("GPU-aaaa1111", std::nullopt, kSplit), HasSubstr("is in MIG mode; name its instances"));
    EXPECT_THAT(chosen("GPU-aaaa", std::nullopt, kFour), HasSubstr("matches 2 devices"));
    EXPECT_EQ(chosen("4", std::nullopt, kFour), "\"4\" is not among the 4 visible devices, counted from 0");
    EXPECT_EQ(chosen("2", "3,2", kFour), "\"2\" is not among the 2 visible devices, counted from 0");
    EXPECT_EQ(chosen("0", std::nullopt, kUnknown), "\"0\" is not among the 0 visible devices");
    EXPECT_EQ(chosen("1,1", std::nullopt, kFour), "\"1\" is named twice");
    EXPECT_EQ(chosen("2,GPU-bbbb3333", std::nullopt, kFour), "\"GPU-bbbb3333\" is named twice");
    EXPECT_THAT(chosen("GPU-cccc4444", "0,1", kFour), HasSubstr("is not among the 2 visible devices, as CUDA"));
    for (const char* text : {"", "a", "-1", "1,", "0-3", "99999999999"}) {
        EXPECT_THAT(chosen(text, std::nullopt, kFour),
                    HasSubstr("is neither the index of a visible device nor a UUID; try 0,2 or GPU-..."))
            << text;
    }
}

TEST(Devices, OfSlots) {
    struct Row {
        const char* slots;
        std::optional<std::string> variable;
        const char* devices;
    };
    const std::vector<Row> rows = {{"1,2", std::nullopt, "1,2"},
                                   {"1,2", "4,5,6,7", "5,6"},
                                   {"0", "GPU-a, MIG-b", "GPU-a"},
                                   {"0", "3,0", "3"},
                                   {"0,1", "", ""},
                                   {"0,1", "-1", "-1"},
                                   {"0,1", "NoDevFiles", "NoDevFiles"}};
    for (const Row& row : rows) {
        const Result<std::string> devices = devices_of_slots(row.slots, row.variable);
        EXPECT_EQ(devices ? *devices : devices.error().message, row.devices) << row.variable.value_or("not set");
    }
    const Result<std::string> more = devices_of_slots("1,2", "4,5");
    EXPECT_THAT(more ? "no error" : more.error().message, HasSubstr("unset CUDA_VISIBLE_DEVICES=4,5 if you may use"));
}

}  // namespace
}  // namespace ddl::plan
