#include "api/rest/http/cors.h"

#include <gmock/gmock.h>
#include <gtest/gtest.h>

#include "api/rest/testing/rest_fixture.h"

namespace vectron::api::rest {
namespace {

using ::testing::HasSubstr;
using ::testing::Not;

constexpr char kAppOrigin[] = "Origin: https://app.example\r\n";
constexpr char kOtherOrigin[] = "Origin: https://other.example\r\n";
constexpr char kPreflightHeaders[] =
    "Access-Control-Request-Method: PUT\r\n"
    "Access-Control-Request-Headers: api-key,content-type\r\n";

class CorsTest : public RestFixture {
 protected:
  void SetUp() override {}  // Each test starts the server with its own policy.

  void StartWith(std::vector<std::string> origins) {
    RestOptions options;
    options.http.cors = CorsPolicy(std::move(origins));
    Start(std::move(options));
  }
  Response Preflight(const std::string& origin) {
    return Do("OPTIONS", "/collections/c/points", {}, origin + kPreflightHeaders);
  }
};

TEST_F(CorsTest, AllowsNoOriginByDefault) {
  StartWith({});
  EXPECT_THAT(Do("GET", "/", {}, kAppOrigin).head, Not(HasSubstr("Access-Control")));
  const Response preflight = Preflight(kAppOrigin);
  EXPECT_EQ(preflight.status, 204);
  EXPECT_THAT(preflight.head, Not(HasSubstr("Access-Control")));
}

TEST_F(CorsTest, AllowsOnlyListedOrigins) {
  StartWith({"http://localhost:3000", "https://app.example"});
  const Response preflight = Preflight(kAppOrigin);
  EXPECT_EQ(preflight.status, 204);
  EXPECT_EQ(preflight.Header("Access-Control-Allow-Origin"), "https://app.example");
  EXPECT_EQ(preflight.Header("Access-Control-Allow-Credentials"), "true");
  EXPECT_THAT(preflight.Header("Access-Control-Allow-Methods"), HasSubstr("PUT, PATCH, DELETE"));
  EXPECT_EQ(preflight.Header("Access-Control-Allow-Headers"), "api-key,content-type");
  EXPECT_EQ(preflight.Header("Access-Control-Max-Age"), "7200");
  const Response get_response = Do("GET", "/", {}, kAppOrigin);
  EXPECT_EQ(get_response.Header("Access-Control-Allow-Origin"), "https://app.example");
  EXPECT_THAT(get_response.Header("Access-Control-Expose-Headers"), HasSubstr("Vectron-Session"));
  EXPECT_EQ(get_response.Header("Vary"), "Origin");

  for (const std::string origin : {kOtherOrigin, "Origin: null\r\n", ""}) {
    EXPECT_THAT(Preflight(origin).head, Not(HasSubstr("Access-Control"))) << origin;
    const Response disallowed = Do("GET", "/", {}, origin);
    EXPECT_EQ(disallowed.status, 200);
    EXPECT_THAT(disallowed.head, Not(HasSubstr("Access-Control"))) << origin;
    EXPECT_EQ(disallowed.Header("Vary"), "Origin") << origin;
  }
}

TEST_F(CorsTest, WildcardDoesNotAllowCredentials) {
  StartWith({"*"});
  for (const Response& response :
       {Preflight(kOtherOrigin), Do("GET", "/", {}, kOtherOrigin), Do("GET", "/")}) {
    EXPECT_EQ(response.Header("Access-Control-Allow-Origin"), "*");
    EXPECT_THAT(response.head, Not(HasSubstr("Credentials")));
  }
}

TEST_F(CorsTest, ErrorResponsesHaveCorsHeaders) {
  StartWith({"*"});
  EXPECT_EQ(Do("OPTIONS", "/nowhere", {}, std::string(kAppOrigin) + kPreflightHeaders).status, 204);
  const std::string bad_expect = std::string(kAppOrigin) + "Expect: unknown\r\n";
  for (const Response& response :
       {Do("GET", "/nowhere", {}, kAppOrigin), Do("GET", "/", {}, bad_expect)}) {
    EXPECT_GE(response.status, 400);
    EXPECT_EQ(response.Header("Access-Control-Allow-Origin"), "*");
  }
}

TEST_F(CorsTest, RequestTooLargeResponseHasCorsHeaders) {
  StartWith({"https://app.example"});
  client_->Send(std::string("PUT /collections/c HTTP/1.1\r\nHost: x\r\n") + kAppOrigin +
                "Content-Length: 99999999999\r\n\r\n");
  const Response response = client_->Read();
  EXPECT_EQ(response.status, 413);
  EXPECT_EQ(response.Header("Access-Control-Allow-Origin"), "https://app.example");
}

TEST_F(CorsTest, RejectsCrossOriginWriteWithoutContentType) {
  StartWith({});
  CreateTestCollection();
  const std::string body = R"({"points":[1]})";
  const auto send = [&](const std::string& headers) {
    client_->Send(
        fmt::format("POST /collections/c/points/delete HTTP/1.1\r\nHost: x\r\n{}"
                    "Content-Length: {}\r\n\r\n{}",
                    headers, body.size(), body));
    return client_->Read().status;
  };
  EXPECT_EQ(send(""), 200);
  EXPECT_EQ(send(kOtherOrigin), 415);
  EXPECT_EQ(send(std::string(kOtherOrigin) + "Content-Type: text/plain\r\n"), 415);
  EXPECT_EQ(send(std::string(kOtherOrigin) + "Content-Type: application/json\r\n"), 200);
}

}  // namespace
}  // namespace vectron::api::rest
