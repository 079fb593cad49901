#include <gtest/gtest.h>

#include <string>

#include "placement/catalog_codec.h"
#include "placement/testing/catalog_fixture.h"

namespace vectron::placement {
namespace {

ApiKey ReadOnlyKey(const std::string& name) {
  return {.name = name,
          .secret_hash = HashApiKeySecret(name),
          .permissions = {.global = Access::kRead}};
}

TEST(ApiKeysTest, ClusterMapContainsKeyUntilItIsRevoked) {
  Catalog catalog = testing::ClusterOf(1);
  const ApiKey key = ReadOnlyKey("app");
  const uint64_t created_version =
      testing::ApplyOk(commands::CreateApiKey(key), &catalog).map_version;
  EXPECT_EQ(MakeClusterMap(catalog)->api_keys.at(key.secret_hash), key);
  // Creating the same key again changes nothing.
  EXPECT_EQ(testing::ApplyOk(commands::CreateApiKey(key), &catalog).map_version, created_version);
  EXPECT_GT(testing::ApplyOk(commands::RevokeApiKey("app"), &catalog).map_version, created_version);
  EXPECT_TRUE(MakeClusterMap(catalog)->api_keys.empty());
}

TEST(ApiKeysTest, RejectsConflictsInvalidKeysAndUnknownNames) {
  Catalog catalog = testing::ClusterOf(1);
  testing::ApplyOk(commands::CreateApiKey(ReadOnlyKey("app")), &catalog);
  const Catalog before = catalog;
  ApiKey same_name = ReadOnlyKey("other");
  same_name.name = "app";
  ApiKey same_secret = ReadOnlyKey("app");
  same_secret.name = "other";
  for (const Command& command :
       {commands::CreateApiKey(same_name), commands::CreateApiKey(same_secret),
        commands::CreateApiKey(ReadOnlyKey("a b")), commands::RevokeApiKey("ap")}) {
    EXPECT_EQ(ReasonOf(ApplyCommand(command, &catalog).status()), Reason::kInvalidArgument);
  }
  EXPECT_EQ(catalog, before);
}

TEST(ApiKeysTest, LimitsTheNumberOfKeys) {
  Catalog catalog = testing::ClusterOf(1);
  for (size_t i = 0; i < kApiKeysMax; ++i) {
    catalog.api_keys[std::to_string(i)] = ReadOnlyKey(std::to_string(i));
  }
  EXPECT_EQ(ReasonOf(ApplyCommand(commands::CreateApiKey(ReadOnlyKey("app")), &catalog).status()),
            Reason::kLimitExceeded);
}

TEST(ApiKeysTest, CommandAndCheckpointEncodingsPreserveEveryField) {
  const Permissions permissions{Access::kRead, {{"a", Access::kWrite}}, "acme"};
  ApiKey key{"app", HashApiKeySecret("app"), 5, 6, permissions, 7};
  for (const auto& tenant : {permissions.tenant, std::optional<std::string>()}) {
    key.permissions.tenant = tenant;
    const Command create = DecodeCommand(EncodeCommand(commands::CreateApiKey(key))).value();
    CheckpointState state;
    state.catalog = testing::ClusterOf(1);
    testing::ApplyOk(create, &state.catalog);
    EXPECT_EQ(state.catalog.api_keys.at("app"), key);
    EXPECT_EQ(DecodeCheckpoint(EncodeCheckpoint(state)).value().catalog, state.catalog);
  }
}

}  // namespace
}  // namespace vectron::placement
