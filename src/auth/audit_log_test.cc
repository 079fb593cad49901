#include "auth/audit_log.h"

#include <gtest/gtest.h>

#include <algorithm>
#include <memory>
#include <string>

#include "base/atomic_file.h"
#include "base/testing/temp_dir.h"
#include "model/api_key.h"

namespace vectron::auth {
namespace {

class AuditLogTest : public ::testing::Test {
 protected:
  struct FixedClock final : Clock {
    TimePoint Now() const override { return {}; }
    int64_t WallTimeMs() const override { return 0; }
  };

  std::string Text() const { return ReadWholeFile(path_).value().value(); }

  vectron::testing::TempDir dir_;
  const std::string path_ = dir_.Join("audit.log");
  FixedClock clock_;
  const std::unique_ptr<AuditLog> log_ = AuditLog::Open(path_, &clock_).value();
};

TEST_F(AuditLogTest, RateLimitsDenialsPerReason) {
  for (int i = 0; i < 1'000; ++i) log_->RecordDenial({}, MakeError(Reason::kUnauthenticated, "no"));
  log_->RecordDenial({"key:app", "", "", ""}, MakeError(Reason::kPermissionDenied, "no"));
  const std::string text = Text();
  EXPECT_EQ(std::count(text.begin(), text.end(), '\n'), 31);
  EXPECT_NE(text.find("key:app"), std::string::npos);
  EXPECT_NE(text.find(R"("dropped_denials":970)"), std::string::npos);
}

TEST_F(AuditLogTest, MasksApiKeySecretSentAsKeyName) {
  const std::string secret = GenerateApiKeySecret();
  log_->RecordChange({"key:vk_app", "", "DELETE /cluster/keys/" + secret, "revoke " + secret},
                     InvalidArgument(secret));
  EXPECT_EQ(Text().find(secret), std::string::npos);
  EXPECT_NE(Text().find("key:vk_app"), std::string::npos);
}

}  // namespace
}  // namespace vectron::auth
