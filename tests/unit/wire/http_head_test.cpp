// The head of an HTTP request, as the web server and Horovod's store read it.
#include "wire/http_head.hpp"

#include <gtest/gtest.h>

namespace ddl::wire {
namespace {

TEST(HttpHead, HasTheRequestLineAndTwoHeaders) {
    const auto head = parse_http_head("PUT /A/b?c HTTP/1.1\r\nHOST: LocalHost:80\r\nX-Host: x\r\ncontent-Length:  5 ");
    ASSERT_TRUE(head);
    EXPECT_EQ(head->method, "PUT");
    EXPECT_EQ(head->target, "/A/b?c");
    EXPECT_EQ(head->host, "localhost");
    EXPECT_EQ(head->content_length, "5");
    EXPECT_EQ(parse_http_head("GET / HTTP/1.0\r\nHost: [::1]:9400").value_or(HttpHead{}).host, "::1");
}

TEST(HttpHead, RefusesOtherProtocols) {
    for (const char* text : {"", "GET /", "GET x HTTP/1.1", "GET / HTTP/2.0", "GET /a b HTTP/1.1"}) {
        EXPECT_FALSE(parse_http_head(text)) << text;
    }
}

}  // namespace
}  // namespace ddl::wire
