// Requests and replies of etcd's gateway. The replies are what etcd 3.4.23 has said, cut to what is looked at.
#include "wire/etcd.hpp"

#include <gmock/gmock.h>
#include <gtest/gtest.h>

#include <nlohmann/json.hpp>

namespace ddl::wire {
namespace {

using nlohmann::json;
using testing::HasSubstr;

json parsed(const std::string& text) {
    return json::parse(text);
}

TEST(EtcdBase64, IsThatOfRfc4648) {
    const std::vector<std::pair<std::string, std::string>> pairs = {
        {"", ""}, {"f", "Zg=="}, {"fo", "Zm8="}, {"foo", "Zm9v"}, {"foob", "Zm9vYg=="}, {"\xFF\xFE", "//4="}};
    for (const auto& [bytes, text] : pairs) {
        EXPECT_EQ(base64(bytes), text);
        EXPECT_EQ(from_base64(text), bytes);
    }
}

TEST(EtcdBase64, GivesEveryByteBack) {
    std::string bytes;
    for (int i = 0; i < 512; ++i) {
        bytes += static_cast<char>(i * 7);
        EXPECT_EQ(from_base64(base64(bytes)), bytes);
    }
}

TEST(EtcdBase64, RefusesWhatIsNot) {
    for (const char* text : {"Zg=", "Zg", "Z===", "====", "Zg==Zg==", "Z g=", "Zm9\n", "Zm9-", "=m9v"}) {
        EXPECT_EQ(from_base64(text), std::nullopt) << text;
    }
}

TEST(EtcdRequest, Transaction) {
    const EtcdTxn request{"a", 7, {EtcdPut{"a", "b", 3}, EtcdRange{"q"}}, {EtcdDelete{"z"}}};
    EXPECT_EQ(parsed(encode(request)), json::parse(R"({
        "compare": [{"key": "YQ==", "target": "CREATE", "result": "EQUAL", "create_revision": "7"}],
        "success": [{"request_put": {"key": "YQ==", "value": "Yg==", "lease": "3"}}, {"request_range": {"key": "cQ=="}}],
        "failure": [{"request_delete_range": {"key": "eg=="}}]})"));
}

TEST(EtcdRequest, TransactionWithNothingElse) {
    const json body = parsed(encode(EtcdTxn{"a", 0, {EtcdRange{"a"}}, {}}));
    EXPECT_EQ(body["compare"][0]["create_revision"], "0");
    EXPECT_EQ(body["failure"], json::array());
}

TEST(EtcdRequest, RangeOfOneKeyAndOfAPrefix) {
    EXPECT_EQ(parsed(encode(EtcdRange{"a"})), json::parse(R"({"key": "YQ=="})"));
    EXPECT_EQ(parsed(encode(EtcdRange{"a/", true, true})),
              json::parse(R"({"key": "YS8=", "range_end": "YTA=", "count_only": true})"));
}

TEST(EtcdRequest, APrefixEndsBehindItsLastKey) {
    EXPECT_EQ(parsed(encode(EtcdRange{"a\xFF", true}))["range_end"], "Yg==");
    EXPECT_EQ(parsed(encode(EtcdRange{"\xFF\xFF", true}))["range_end"], "AA==") << "to the very end";
}

TEST(EtcdRequest, WatchGrantLeaseAndUser) {
    EXPECT_EQ(parsed(encode(EtcdWatch{"a", 12})),
              json::parse(R"({"create_request": {"key": "YQ==", "start_revision": "12"}})"));
    EXPECT_EQ(parsed(encode(EtcdGrant{5})), json::parse(R"({"TTL": "5"})"));
    EXPECT_EQ(parsed(encode(EtcdLeaseId{4111120364081825797})), json::parse(R"({"ID": "4111120364081825797"})"));
    EXPECT_EQ(parsed(encode(EtcdUser{"ro\"ot", "p\\w"})), json({{"name", "ro\"ot"}, {"password", "p\\w"}}));
}

TEST(EtcdRequest, TextsThatAreNoUtf8AreSentAllTheSame) {
    EXPECT_NO_THROW((void)encode(EtcdUser{"\xFF", "\xC3"}));
    EXPECT_EQ(parsed(encode(EtcdTxn{"\xFF", 0, {EtcdPut{"\xFF", "\xC3", 0}}, {}}))["compare"][0]["key"], "/w==");
}

TEST(EtcdReply, TransactionThatSucceeded) {
    const auto reply = decode_etcd_txn(
        R"({"header":{"cluster_id":"11005849259809973908","revision":"3","raft_term":"2"},"succeeded":true,)"
        R"("responses":[{"response_put":{"header":{"revision":"3"}}},{"response_range":{"header":{"revision":"3"}}}]})");
    ASSERT_TRUE(reply.has_value()) << reply.error().message;
    EXPECT_TRUE(reply->succeeded);
    EXPECT_EQ(reply->revision, 3);
    EXPECT_EQ(reply->results, (std::vector<EtcdFound>{{}, {}}));
}

TEST(EtcdReply, TransactionThatDidNotSucceed) {
    const auto reply = decode_etcd_txn(
        R"({"header":{"revision":"2"},"responses":[{"response_range":{"header":{"revision":"2"},"kvs":[{"key":"YQ==",)"
        R"("create_revision":"2","mod_revision":"4","version":"1","value":"Yg==","lease":"77"}],"count":"1"}}]})");
    ASSERT_TRUE(reply.has_value()) << reply.error().message;
    EXPECT_FALSE(reply->succeeded);
    EXPECT_EQ(reply->results, (std::vector<EtcdFound>{{{{"a", "b", 2, 4, 77}}, 1}}));
}

TEST(EtcdReply, RangeThatFoundNothing) {
    const auto reply = decode_etcd_range(R"({"header":{"revision":"9"}})");
    ASSERT_TRUE(reply.has_value());
    EXPECT_EQ(reply->revision, 9);
    EXPECT_TRUE(reply->found.pairs.empty());
}

TEST(EtcdReply, RangeThatCounted) {
    const auto reply = decode_etcd_range(R"({"header":{"revision":"2"},"count":"3"})");
    ASSERT_TRUE(reply.has_value());
    EXPECT_EQ(reply->found.count, 3);
}

TEST(EtcdReply, GrantAndKeepAlive) {
    const auto granted = decode_etcd_lease(R"({"header":{"revision":"1"},"ID":"4111120364081825797","TTL":"2"})");
    ASSERT_TRUE(granted.has_value());
    EXPECT_EQ(granted->id, 4111120364081825797);
    EXPECT_EQ(granted->seconds, 2);
    const auto kept = decode_etcd_lease("{\"result\":{\"header\":{\"revision\":\"3\"},\"ID\":\"12\",\"TTL\":\"2\"}}\n");
    ASSERT_TRUE(kept.has_value());
    EXPECT_EQ(kept->seconds, 2);
}

TEST(EtcdReply, ADeadLeaseHasNoTimeLeft) {
    const auto kept = decode_etcd_lease(R"({"result":{"header":{"revision":"1"},"ID":"123"}})");
    ASSERT_TRUE(kept.has_value());
    EXPECT_EQ(kept->seconds, 0);
}

TEST(EtcdReply, ALeaseHasAName) {
    EXPECT_FALSE(decode_etcd_lease(R"({"header":{"revision":"1"},"TTL":"2"})").has_value());
}

TEST(EtcdReply, Watch) {
    const auto created = decode_etcd_watch(R"({"result":{"header":{"revision":"2"},"created":true}})");
    ASSERT_TRUE(created.has_value());
    EXPECT_FALSE(created->cancelled);
    EXPECT_TRUE(created->changes.empty());
    const auto changed = decode_etcd_watch(
        R"({"result":{"header":{"revision":"4"},"events":[)"
        R"({"kv":{"key":"bGs=","create_revision":"3","mod_revision":"3","version":"1","value":"Yg==","lease":"8"}},)"
        R"({"type":"DELETE","kv":{"key":"bGs=","mod_revision":"4"}}]}})");
    ASSERT_TRUE(changed.has_value()) << changed.error().message;
    ASSERT_EQ(changed->changes.size(), 2U);
    EXPECT_FALSE(changed->changes[0].deleted);
    EXPECT_EQ(changed->changes[0].pair, (EtcdKeyValue{"lk", "b", 3, 3, 8}));
    EXPECT_TRUE(changed->changes[1].deleted);
    EXPECT_EQ(changed->changes[1].pair.mod_revision, 4);
}

TEST(EtcdReply, WatchThatIsRefused) {
    const auto refused = decode_etcd_watch(
        R"({"result":{"header":{"revision":"4"},"watch_id":"-1","created":true,"canceled":true,)"
        R"("cancel_reason":"rpc error: code = Unauthenticated desc = etcdserver: invalid auth token"}})");
    ASSERT_TRUE(refused.has_value());
    EXPECT_TRUE(refused->cancelled);
    EXPECT_THAT(refused->why, HasSubstr("invalid auth token"));
}

TEST(EtcdReply, WatchOfWhatWasCompacted) {
    const auto line =
        decode_etcd_watch(R"({"result":{"header":{"revision":"9"},"canceled":true,"compact_revision":"8"}})");
    ASSERT_TRUE(line.has_value());
    EXPECT_TRUE(line->cancelled);
    EXPECT_THAT(line->why, HasSubstr("compacted"));
}

TEST(EtcdReply, Token) {
    EXPECT_EQ(decode_etcd_token(R"({"header":{},"token":"AXBEzJSlRVRSFfyO.24"})"), "AXBEzJSlRVRSFfyO.24");
    EXPECT_FALSE(decode_etcd_token(R"({"header":{}})").has_value());
    EXPECT_FALSE(decode_etcd_token(R"({"token":"a\r\nHost: x"})").has_value()) << "it becomes a line of a head";
}

TEST(EtcdReply, Errors) {
    EXPECT_EQ(etcd_error(401, R"({"error":"etcdserver: invalid auth token","message":"etcdserver: invalid auth token",)"
                              R"("code":16})"),
              "etcdserver: invalid auth token");
    EXPECT_EQ(etcd_error(503, R"({"error":{"grpc_code":14,"http_code":503,"message":"etcdserver: no leader"}})"),
              "etcdserver: no leader");
    EXPECT_EQ(etcd_error(418, R"({"error":"only this"})"), "only this");
    EXPECT_EQ(etcd_error(404, "Not Found\n"), "HTTP status 404");
    EXPECT_EQ(etcd_error(500, R"({"error":{"message":7}})"), "HTTP status 500");
    EXPECT_EQ(etcd_error(500, R"({"message":")" + std::string(5000, 'x') + "\"}").size(), 300U);
}

TEST(EtcdReply, WhenToSignInAgain) {
    for (const char* text : {"etcdserver: invalid auth token", "etcdserver: revision of auth store is old",
                             "auth: revision in header is old", "etcdserver: user name is empty"}) {
        EXPECT_TRUE(etcd_wants_sign_in(500, text)) << text;
    }
    EXPECT_TRUE(etcd_wants_sign_in(401, ""));
    for (const char* text : {"etcdserver: permission denied", "etcdserver: no leader",
                             "etcdserver: mvcc: required revision has been compacted"}) {
        EXPECT_FALSE(etcd_wants_sign_in(400, text)) << text;
    }
}

TEST(EtcdReply, DeepNestingIsRefusedUnread) {
    const std::string deep = R"({"a":)" + std::string(100'000, '[') + std::string(100'000, ']') + "}";
    const auto reply = decode_etcd_range(deep);
    ASSERT_FALSE(reply.has_value());
    EXPECT_TRUE(reply.error().message.starts_with("etcd's reply is nested deeper than 32 levels;"));
}

TEST(EtcdReply, AnErrorInAStreamIsOne) {
    const std::string line = R"({"error":{"grpc_code":14,"http_code":503,"message":"etcdserver: no leader"}})";
    for (const std::string& message : {decode_etcd_lease(line).error().message, decode_etcd_watch(line).error().message,
                                       decode_etcd_txn(line).error().message}) {
        EXPECT_THAT(message, HasSubstr("no leader"));
    }
}

TEST(EtcdReply, NumbersMayBeNumbersToo) {
    const auto lease = decode_etcd_lease(R"({"ID":12,"TTL":2})");
    ASSERT_TRUE(lease.has_value());
    EXPECT_EQ(lease->id, 12);
}

class BadReply : public testing::TestWithParam<const char*> {};

TEST_P(BadReply, IsRefused) {
    EXPECT_FALSE(decode_etcd_txn(GetParam()).has_value());
    EXPECT_FALSE(decode_etcd_range(GetParam()).has_value());
    EXPECT_FALSE(decode_etcd_lease(GetParam()).has_value());
    EXPECT_FALSE(decode_etcd_watch(GetParam()).has_value());
    EXPECT_FALSE(decode_etcd_token(GetParam()).has_value());
}

INSTANTIATE_TEST_SUITE_P(Bodies, BadReply,
                         testing::Values("", "x", "7", "[]", "null", "{", R"({"result":7})", R"({"error":"x"})",
                                         R"({"result":[]})"));

TEST(EtcdReply, FieldsOfAnotherKindAreRefused) {
    EXPECT_FALSE(decode_etcd_txn(R"({"succeeded":"true"})").has_value());
    EXPECT_FALSE(decode_etcd_txn(R"({"header":[]})").has_value());
    EXPECT_FALSE(decode_etcd_txn(R"({"responses":{}})").has_value());
    EXPECT_FALSE(decode_etcd_txn(R"({"responses":[7]})").has_value());
    EXPECT_FALSE(decode_etcd_range(R"({"kvs":[{"key":"%%%%"}]})").has_value());
    EXPECT_FALSE(decode_etcd_range(R"({"kvs":[{"key":"YQ==","lease":"9223372036854775808"}]})").has_value());
    EXPECT_FALSE(decode_etcd_range(R"({"count":18446744073709551615})").has_value());
    EXPECT_FALSE(decode_etcd_range(R"({"count":1.5})").has_value());
    EXPECT_FALSE(decode_etcd_watch(R"({"events":[{"type":"PUT"}]})").has_value()) << "an event without a key";
    EXPECT_FALSE(decode_etcd_watch(R"({"events":[{"type":"MOVE","kv":{}}]})").has_value());
    EXPECT_FALSE(decode_etcd_lease(R"({"ID":"1","TTL":true})").has_value());
}

TEST(EtcdReply, ListsAndBodiesHaveLimits) {
    json list = json::array();
    for (std::size_t i = 0; i <= kMaxEtcdItems; ++i) {
        list.push_back(json::object());
    }
    EXPECT_FALSE(decode_etcd_range(json{{"kvs", list}}.dump()).has_value());
    list.erase(list.begin());
    EXPECT_TRUE(decode_etcd_range(json{{"kvs", list}}.dump()).has_value());
    EXPECT_THAT(decode_etcd_range("{\"x\":\"" + std::string(kMaxEtcdReply, 'x') + "\"}").error().message,
                HasSubstr("too long"));
}

}  // namespace
}  // namespace ddl::wire
