#include "stacks/frame_names.hpp"

#include <gmock/gmock.h>

#include "frame_texts.hpp"

namespace ddl::stacks {
namespace {

using ::testing::ElementsAre;

NativeFrame frame(const char* symbol, const char* module = "/job/train") {
    NativeFrame result;
    result.add({symbol, module, "5e1f", 0x12ab, "", 0, false});
    return result;
}

NativeFrame in_libc(const char* symbol = "") {
    return frame(symbol, "/lib/libc.so.6");
}

wire::Stack stack_of(const std::vector<NativeFrame>& frames) {
    std::vector<const NativeFrame*> pointers;
    std::ranges::transform(frames, std::back_inserter(pointers), [](const NativeFrame& one) { return &one; });
    return native_stack(pointers);
}

TEST(FrameNames, AreShort) {
    const std::vector<std::pair<const char*, const char*>> rows = {
        {"_ZN12_GLOBAL__N_14lostEi", "lost"},
        {"_ZNKSt8functionIFviEEclEi", "std::function<...>::operator()"},
        {"_ZZ4mainENKUliE_clEi", "main::{...}::operator()"},
        {"_ZN3LogIiElsEi", "Log<...>::operator<<"},
        {"_Z4stepIiEvT_.cold", "step<...>"},
        {"_Z4nameB5cxx11v", "name"},
        {"_Znwm", "operator new"},
        {"pthread_cond_wait@@GLIBC_2.3.2", "pthread_cond_wait"},
        {"f", "f"},  // as a mangled type, that would be "float"
    };
    for (const auto& [symbol, name] : rows) {
        EXPECT_EQ(frame(symbol).calls.at(0).function, name);
    }
}

TEST(FrameNames, OfStrippedCodeHaveModuleOffsetAndBuildId) {
    EXPECT_THAT(texts_of(frame("").calls), ElementsAre("0x12ab (train, build id 5e1f)"));
}

TEST(FrameNames, LeaveOutWhatTheCppLibraryInlines) {
    NativeFrame one;
    one.add({"_ZNSt6vectorIiE2atEm", "/job/train", "", 1, "/usr/include/c++/12/bits/stl_vector.h", 1123, true});
    one.add({"decode", "/job/train", "", 1, "/src/data.hpp", 4, true});
    one.add({"main", "/job/train", "", 1, "/src/train.cpp", 9, false});
    EXPECT_THAT(texts_of(one.calls), ElementsAre("decode (data.hpp:4)", "main (train.cpp:9)"));
}

TEST(FrameNames, KeepTheDirectoryOfTheSource) {
    NativeFrame one;
    one.add({"main", "/job/train", "", 1, "/job/build/../src/train.cpp", 9, false});
    EXPECT_EQ(one.calls.at(0).file, "/job/src/train.cpp");
}

TEST(NativeStack, HasOneFrameOfTheRuntime) {
    EXPECT_THAT(texts_of(stack_of({in_libc(), in_libc("raise"), in_libc("abort"), frame("check"), frame("main"),
                                   in_libc(), in_libc("__libc_start_main"), frame("_start")})
                             .frames),
                ElementsAre("abort (libc.so.6)", "check (train)", "main (train)"));
    EXPECT_THAT(texts_of(stack_of({in_libc("epoll_wait"), frame("cut_short")}).frames),
                ElementsAre("epoll_wait (libc.so.6)", "cut_short (train)"));
}

TEST(NativeStack, HasOneRoundOfARecursion) {
    const NativeFrame even = frame("even");
    const NativeFrame odd = frame("odd");
    const NativeFrame main = frame("main");
    const std::vector frames{&even, &odd, &even, &odd, &even, &main};
    EXPECT_THAT(texts_of(native_stack(frames).frames), ElementsAre("even (train)", "odd (train)", "main (train)"));
}

TEST(NativeStack, KeepsBothEndsOfADeepOne) {
    std::vector<NativeFrame> frames(300, frame("layer"));
    frames.front() = frame("inner");
    frames.back() = frame("main");
    const std::vector<std::string> texts = texts_of(stack_of(frames).frames);
    EXPECT_THAT((std::vector{texts.at(0), texts.at(40), texts.at(50)}),
                ElementsAre("inner (train)", "...", "main (train)"));
}

TEST(NativeStack, IsNamedByTheFunctionThatItsThreadBeganIn) {
    const auto thread_of = [](const char* outermost) {
        return stack_of(
                   {frame("load"), frame("train"), frame(outermost), frame("", "libstdc++.so.6"), in_libc(), in_libc()})
            .thread;
    };
    EXPECT_EQ(thread_of("_ZNSt6thread11_State_implINS_8_InvokerISt5tupleIJPFvvEEEEEE6_M_runEv"), "train");
    EXPECT_EQ(thread_of("_ZNSt6thread11_State_implINS_8_InvokerISt5tupleIJZ4mainEUlvE0_EEEEE6_M_runEv"),
              "main::lambda#2");
    EXPECT_EQ(thread_of("_ZNSt6thread11_State_implINS_8_InvokerISt5tupleIJZN4PoolC4EiEUlvE_EEEEE6_M_runEv"),
              "Pool::Pool::lambda#1");
}

TEST(NativeStack, IsNamedByItsTaskInAPool) {
    const NativeFrame function = frame("_ZNKSt8functionIFvvEEclEv");
    const NativeFrame once = frame("_ZZSt9call_onceIiEvRSt9once_flagOT_ENKUlvE_clEv");
    EXPECT_EQ(stack_of({frame("hook"), function, frame("step"), frame("train"), function, frame("pool")}).thread,
              "train");
    EXPECT_EQ(stack_of({frame("load"), frame("train"), once}).thread, "train");
}

TEST(FrameNames, OfPySpyAreTheMainThreads) {
    EXPECT_THAT(texts_of(frames_of_py_spy(
                    "Process 812: python3 train.py\nPython v3.11.2\n\n"
                    "Thread 811 (active): \"loader\"\n    read (io.py:7)\n"
                    "Thread 812 (idle): \"MainThread\"\n    wait (threading.py:320)\n    <module> (x.py:3)\n")),
                ElementsAre("wait (threading.py:320)", "<module> (x.py:3)"));
}

}  // namespace
}  // namespace ddl::stacks
