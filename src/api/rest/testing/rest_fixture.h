#pragma once

#include <fmt/format.h>
#include <gmock/gmock.h>
#include <gtest/gtest.h>

#include <memory>
#include <string>
#include <string_view>

#include "api/rest/rest_api.h"
#include "api/rest/testing/fake_gateway.h"
#include "api/rest/testing/test_client.h"
#include "base/metrics.h"
#include "base/runtime.h"

namespace vectron::api::rest {

// Runs the full REST server over loopback on top of a FakeGateway.
class RestFixture : public ::testing::Test {
 protected:
  using Response = TestClient::Response;

  static constexpr char kUuid[] = "550e8400-e29b-41d4-a716-446655440000";

  void SetUp() override { Start({}); }

  void Start(RestOptions options) {
    options.http.listen = "127.0.0.1:0";
    server_ = std::make_unique<RestServer>(options, &access_, &registry_, &SystemRuntime());
    ASSERT_TRUE(server_->Start().ok());
    client_ = std::make_unique<TestClient>(server_->port());
  }

  void TearDown() override {
    gateway_.UnblockResponses();
    server_->Stop();
  }

  Response Do(std::string_view method, std::string_view target, std::string_view body = {},
              std::string_view headers = {}) {
    Response response = client_->Do(method, target, body, headers);
    // Strip the "time" member, which differs between runs.
    const size_t time = response.body.rfind(",\"time\":");
    if (time != std::string::npos) response.body.resize(time);
    return response;
  }

  // Sends a request that must succeed and returns the JSON text of its "result".
  std::string Result(std::string_view method, std::string_view target, std::string_view body = {}) {
    const Response response = Do(method, target, body);
    EXPECT_EQ(response.status, 200) << response.body;
    EXPECT_THAT(response.body, ::testing::StartsWith("{\"result\":"));
    const size_t end = response.body.rfind(",\"status\":\"ok\"");
    EXPECT_NE(end, std::string::npos) << response.body;
    return response.body.substr(10, end - 10);
  }

  // Sends a request and returns its status code and error message as "CODE MESSAGE".
  std::string Error(std::string_view method, std::string_view target, std::string_view body = {},
                    std::string_view headers = {}) {
    const Response response = Do(method, target, body, headers);
    constexpr std::string_view kBegin = "\"status\":{\"error\":\"";
    const size_t begin = response.body.find(kBegin);
    if (begin == std::string::npos) return fmt::format("{} {}", response.status, response.body);
    std::string message = response.body.substr(begin + kBegin.size());
    const size_t end = message.find("\",\"reason\"");
    if (end != std::string::npos) message.resize(end);
    for (size_t at = 0; (at = message.find("\\\"", at)) != std::string::npos;) message.erase(at, 1);
    return fmt::format("{} {}", response.status, message);
  }

  void CreateTestCollection(std::string_view distance = "Euclid") {
    ASSERT_EQ(Result("PUT", "/collections/c",
                     fmt::format(R"({{"vectors":{{"size":2,"distance":"{}"}}}})", distance)),
              "true");
  }

  // Upserts points 1, 2 and 3 at (1,0), (2,0) and (3,0), and a point with a UUID at (9,0).
  void UpsertFourPoints() {
    ASSERT_EQ(Result("PUT", "/collections/c/points?wait=true",
                     fmt::format(R"({{"points":[
      {{"id":1,"vector":[1,0],"payload":{{"n":1,"tag":"a"}}}},
      {{"id":2,"vector":[2,0],"payload":{{"n":2.50}}}},
      {{"id":3,"vector":[3,0]}},
      {{"id":"{}","vector":[9,0],"payload":null}}]}})",
                                 kUuid)),
              R"({"operation_id":1,"status":"completed","changed_count":4})");
  }

  MetricsRegistry registry_;
  FakeGateway gateway_;
  auth::AccessControl access_{{.gateway = &gateway_, .clock = &SystemRuntime()}};
  std::unique_ptr<RestServer> server_;
  std::unique_ptr<TestClient> client_;
};

}  // namespace vectron::api::rest
