#include "auth/access_control.h"

#include <gtest/gtest.h>
#include <openssl/err.h>

#include "auth/session.h"
#include "base/runtime.h"
#include "gateway/testing/gateway_fixture.h"

namespace vectron::auth {
namespace {

class AccessControlTest : public gateway::GatewayFixture {
 protected:
  AccessControl without_keys_{{.clock = &SystemRuntime()}};
};

TEST_F(AccessControlTest, RequestsDuringStartupReportProgress) {
  const Status early = without_keys_.Authenticate({}).status();
  EXPECT_EQ(ReasonOf(early), Reason::kStarting);
  EXPECT_EQ(DetailsOf(early), (ErrorDetails{{"retry_after_ms", "1000"}}));
  without_keys_.SetStartupProgress("shard 17 is being replayed");
  EXPECT_EQ(without_keys_.Authenticate({}).status().message(),
            "the server is starting: shard 17 is being replayed");

  Create(Config(2));
  ASSERT_TRUE(Write(gateway::PointsOnLine(0, 3))->status.ok());
  without_keys_.Open(gateway_.get());
  const std::shared_ptr<Session> session = without_keys_.Authenticate({}).value();
  const auto count = [&](auto done) { session->Count(kName, {}, {}, std::move(done)); };
  EXPECT_EQ(gateway::Await<gateway::CountResult>(count)->count, 3u);
}

// A named key is an API key that starts with "vk_" and is stored in the cluster metadata. It cannot
// be verified while the node is starting.
TEST_F(AccessControlTest, NamedKeyNeverFallsBackToAnonymousAccess) {
  EXPECT_TRUE(
      without_keys_.Authenticate({.api_key = "some-other-key", .needs_gateway = false}).ok());
  EXPECT_EQ(
      ReasonOf(without_keys_.Authenticate({.api_key = "vk_00", .needs_gateway = false}).status()),
      Reason::kStarting);
}

TEST_F(AccessControlTest, RequiringCredentialsEndsAnonymousSessions) {
  without_keys_.Open(gateway_.get());
  const auto session = without_keys_.Authenticate({});
  ASSERT_TRUE(session.ok());
  EXPECT_TRUE((*session)->RequireGlobalAccess(Access::kManage).ok());
  without_keys_.RequireCredentials();
  EXPECT_EQ(ReasonOf((*session)->RequireGlobalAccess(Access::kRead)), Reason::kUnauthenticated);
  EXPECT_EQ(ReasonOf(without_keys_.Authenticate({}).status()), Reason::kUnauthenticated);
}

TEST_F(AccessControlTest, ForgedTokenLeavesNoOpenSslErrorOnTheThread) {
  AccessControl control({.clock = &SystemRuntime(), .api_key = "secret"});
  // The JWT's header decodes to {"alg":"RS256"}.
  EXPECT_FALSE(control.Authenticate({"eyJhbGciOiJSUzI1NiJ9.e30.AAAA", "", "", ""}).ok());
  EXPECT_EQ(ERR_peek_error(), 0u);
}

}  // namespace
}  // namespace vectron::auth
