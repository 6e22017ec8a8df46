#include "wire/stack.hpp"

#include <gmock/gmock.h>

#include "support/stack_text.hpp"
#include "wire/throw_site.hpp"

namespace ddl::wire {
namespace {

using ::testing::ElementsAre;
using ::testing::IsEmpty;

Frames frames_of(std::string_view text) {
    return parse_stack(text).frames;
}

std::string shown(std::string_view text) {
    return call_chain(frames_of(text));
}

TEST(StackLines, OfNativeCodeAreInnermostFirst) {
    EXPECT_THAT(stack_lines(frames_of("abort (libc.so.6) < load (/job/src/data.cpp:28) < main (train)")),
                ElementsAre("abort (libc.so.6)", "load at /job/src/data.cpp:28", "main (train)"));
}

TEST(StackLines, OfPythonNeedNoSuffix) {
    EXPECT_THAT(stack_lines({{"load", python_module("/bin/train"), "train", 5}}),
                ElementsAre("File \"train\", line 5, in load"));
    EXPECT_THAT(stack_lines(frames_of("load (<string>:5)")), ElementsAre("File \"<string>\", line 5, in load"));
    EXPECT_EQ(shown("load (a/b.py:5) < main (c.py:9)"), "load (a/b.py:5) < main (c.py:9)");
}

TEST(StackLines, LeaveOutWrappers) {
    EXPECT_EQ(shown("__cxa_throw (libstdc++.so.6) < train (/a.cpp:3) < "
                    "std::__invoke_impl<...> (/usr/include/c++/12/bits/invoke.h:61) < "
                    "std::_Function_handler<...>::_M_invoke (train) < 0x12 (libddlaunch_worker.so.1, build id 5e) < "
                    "ddlaunch::ElasticRun::enter (train) < ddlaunch::run_elastic (train) < main (/a.cpp:9)"),
              "train at /a.cpp:3 < ddlaunch::run_elastic (train) < main at /a.cpp:9");
    EXPECT_EQ(shown("load (train) < std::thread::_State_impl<...>::_M_run (train)"), "load (train)");
    EXPECT_EQ(shown("load (/a.cpp:3) < std::__future_base::_State_baseV2::_M_do_set (train) < 0x8e (libc.so.6) < "
                    "__gthread_once (/usr/include/x86_64-linux-gnu/c++/12/bits/gthr-default.h:700)"),
              "load at /a.cpp:3");
}

TEST(StackLines, KeepTheOnlyTraceOfAnInlinedLambda) {
    EXPECT_EQ(shown("__cxa_throw (libstdc++.so.6) < std::_Function_handler<...>::_M_invoke (train) < "
                    "ddl::worker::ThrowWatch::call (train) < main (train)"),
              "std::_Function_handler<...>::_M_invoke (train) < main (train)");
}

TEST(StackLines, KeepTheLibrarysFunctionThatTheProgramHasCalled) {
    EXPECT_EQ(shown("memmove (libc.so.6) < std::__copy_move_a<...> (train) < std::copy<...> (train) < f (/a.cpp:3)"),
              "memmove (libc.so.6) < std::copy<...> (train) < f at /a.cpp:3");
    EXPECT_EQ(shown("__cxa_pure_virtual (libstdc++.so.6) < f (train)"),
              "__cxa_pure_virtual (libstdc++.so.6) < f (train)");
    EXPECT_EQ(shown("ddl::worker::send (train) < main (train)"), "ddl::worker::send (train) < main (train)");
}

TEST(StackLines, KeepAProgramsOwnSpecialisation) {
    EXPECT_EQ(shown("mix (/a.cpp:1) < std::hash<...>::operator() (/a.cpp:3) < main (/a.cpp:9)"),
              "mix at /a.cpp:1 < std::hash<...>::operator() at /a.cpp:3 < main at /a.cpp:9");
}

TEST(StackLines, KeepAStackThatHasOnlyWrappers) {
    EXPECT_EQ(shown("__cxa_throw (libstdc++.so.6) < std::thread::_State_impl<...>::_M_run (train)"),
              "__cxa_throw (libstdc++.so.6) < std::thread::_State_impl<...>::_M_run (train)");
}

TEST(StackText, HasAllFramesAndNoDirectoryOfNativeCode) {
    EXPECT_EQ(stack_text({frames_of("f (/job/a.cpp:3) < std::invoke<...> (train)")}),
              "f (a.cpp:3) < std::invoke<...> (train)");
    EXPECT_EQ(stack_text({frames_of("f (torch/a.py:3)")}), "f (torch/a.py:3)");
}

TEST(ThrowSite, IsFoundOnlyWhereItWasMarked) {
    const ThrowSite site{ThrowSite::mark_at(0x1010), {7, 8}};
    const std::string stack = std::string(16, 'x') + std::string(reinterpret_cast<const char*>(&site), sizeof site);
    EXPECT_THAT(find_throw_site(stack, 0x1000), ElementsAre(7, 8));
    EXPECT_THAT(find_throw_site(stack, 0x2000), IsEmpty());
    EXPECT_THAT(find_throw_site(stack.substr(0, stack.size() - 1), 0x1000), IsEmpty());
}

}  // namespace
}  // namespace ddl::wire
