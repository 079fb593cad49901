#include "auth/access_control.h"

#include <gtest/gtest.h>
#include <openssl/err.h>

#include "auth/session.h"
#include "gateway/starting_gateway.h"

namespace vectron::auth {
namespace {

class AccessControlTest : public ::testing::Test {
 protected:
  gateway::StartingGateway gateway_;
  AccessControl without_keys_{{.gateway = &gateway_, .clock = &SystemClock()}};
};

// A named key is an API key that starts with "vk_" and is stored in the cluster metadata. It cannot
// be verified while the node is starting.
TEST_F(AccessControlTest, NamedKeyNeverFallsBackToAnonymousAccess) {
  EXPECT_TRUE(without_keys_.Authenticate({"some-other-key", "", "", ""}).ok());
  EXPECT_EQ(ReasonOf(without_keys_.Authenticate({"vk_00", "", "", ""}).status()),
            Reason::kStarting);
}

TEST_F(AccessControlTest, RequiringCredentialsEndsAnonymousSessions) {
  const auto session = without_keys_.Authenticate({});
  ASSERT_TRUE(session.ok());
  EXPECT_TRUE((*session)->RequireGlobalAccess(Access::kManage).ok());
  without_keys_.RequireCredentials();
  EXPECT_EQ(ReasonOf((*session)->RequireGlobalAccess(Access::kRead)), Reason::kUnauthenticated);
  EXPECT_EQ(ReasonOf(without_keys_.Authenticate({}).status()), Reason::kUnauthenticated);
}

TEST_F(AccessControlTest, ForgedTokenLeavesNoOpenSslErrorOnTheThread) {
  AccessControl control({.gateway = &gateway_, .clock = &SystemClock(), .api_key = "secret"});
  // The JWT's header decodes to {"alg":"RS256"}.
  EXPECT_FALSE(control.Authenticate({"eyJhbGciOiJSUzI1NiJ9.e30.AAAA", "", "", ""}).ok());
  EXPECT_EQ(ERR_peek_error(), 0u);
}

}  // namespace
}  // namespace vectron::auth
