// <ddlaunch/gloo.hpp> with both forms of Gloo: built twice, with a stand-in for each (tests/support/stand_in_gloo).
#include "ddlaunch/gloo.hpp"

#include <gmock/gmock.h>
#include <gtest/gtest.h>

#include "unit/worker/loopback.hpp"

namespace ddlaunch::gloo {
namespace {

using namespace std::chrono_literals;

class GlooForms : public testing::Test {
protected:
    std::shared_ptr<Context> connected() {
        World world;
        world.launched = true;
        world.master_addr = "127.0.0.1";
        world.master_port = server_.port();
        Options options;
        options.timeout = 10s;
        return make_context(world, store_, options);
    }

    ddl::test::LoopbackStore server_;
    Store store_{"127.0.0.1", server_.port(), {10s, 10s, false}};
};

TEST_F(GlooForms, ConnectThroughTheJobsStore) {
    const auto context = connected();
    ASSERT_NE(context, nullptr);
    EXPECT_THAT(store_.list_keys(), testing::IsEmpty());
#ifdef STAND_IN_GLOO_KEEPS_STORE
    ASSERT_NE(context->kept, nullptr);
    context->kept->set("later", {'y'});
    EXPECT_EQ(context->kept->get("later"), std::vector<char>{'y'}) << "Gloo may use the store later on";
#endif
}

TEST_F(GlooForms, BuffersEndByAnAbort) {
    const auto context = connected();
    int value = 0;
    const auto buffer = context->createUnboundBuffer(&value, sizeof value);
    EXPECT_TRUE(buffer->waitRecv(nullptr, 1s));
    context->abort();
    EXPECT_THROW(buffer->waitRecv(nullptr, 1s), ::gloo::Exception);
}

#ifdef STAND_IN_GLOO_KEEPS_STORE
TEST_F(GlooForms, KeysOfBuffersArePassedOn) {
    const auto context = connected();
    int value = 0;
    EXPECT_EQ(context->createUnboundBuffer(&value, sizeof value)->getRemoteKey()->text, "key");
}
#endif

}  // namespace
}  // namespace ddlaunch::gloo
