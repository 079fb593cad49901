#include "server/membership/identity.h"

#include <gtest/gtest.h>

#include "base/atomic_file.h"
#include "base/runtime.h"
#include "base/testing/temp_dir.h"

namespace vectron::server {
namespace {

TEST(IdentityTest, StoreIdIsStableAndUniquePerDirectory) {
  const vectron::testing::TempDir dir;
  const auto first = LoadOrCreateIdentity(dir.path(), &SystemRuntime());
  ASSERT_TRUE(first.ok()) << first.status();
  EXPECT_NE(first->store, StoreId());
  EXPECT_EQ(first->node, NodeId());
  EXPECT_EQ(*LoadOrCreateIdentity(dir.path(), &SystemRuntime()), *first);
  const vectron::testing::TempDir other;
  EXPECT_NE(LoadOrCreateIdentity(other.path(), &SystemRuntime())->store, first->store);
}

TEST(IdentityTest, AllFieldsRoundTrip) {
  const vectron::testing::TempDir dir;
  Identity identity = *LoadOrCreateIdentity(dir.path(), &SystemRuntime());
  identity.node = NodeId(3);
  identity.cluster_id = "c1/copy";
  identity.address = "b:1";
  identity.initial_members = {{NodeId(1), StoreId(~uint64_t{0}), "[::1]:6335"},
                              {NodeId(3), StoreId(5), "b:1", {false, true, false}},
                              {NodeId(4), StoreId(6), ""}};
  identity.is_bootstrapped = true;
  identity.cluster_version = 7;
  identity.placement_replica = ReplicaId(2);
  identity.last_seen_nodes = {{NodeId(9), StoreId(7), "c:1"}};
  ASSERT_TRUE(SaveIdentity(dir.path(), identity).ok());
  EXPECT_EQ(*LoadOrCreateIdentity(dir.path(), &SystemRuntime()), identity);
}

TEST(IdentityTest, SurvivesDamageToEitherFileButNotToBoth) {
  const vectron::testing::TempDir dir;
  const Identity identity = *LoadOrCreateIdentity(dir.path(), &SystemRuntime());
  for (const char* name : {"identity", "identity.copy", "identity"}) {
    ASSERT_TRUE(WriteFileAtomically(dir.Join(name), "damaged").ok());
    EXPECT_EQ(LoadOrCreateIdentity(dir.path(), &SystemRuntime()).value_or(Identity()), identity)
        << name;
  }
  ASSERT_TRUE(WriteFileAtomically(dir.Join("identity"), "damaged").ok());
  ASSERT_TRUE(WriteFileAtomically(dir.Join("identity.copy"), "damaged").ok());
  EXPECT_EQ(ReasonOf(LoadOrCreateIdentity(dir.path(), &SystemRuntime()).status()),
            Reason::kCorruption);
}

TEST(IdentityTest, IsNotCreatedBesideAnExistingLog) {
  const vectron::testing::TempDir dir;
  ASSERT_TRUE(MakeDirectories(dir.Join("raft")).ok());
  EXPECT_EQ(ReasonOf(LoadOrCreateIdentity(dir.path(), &SystemRuntime()).status()),
            Reason::kCorruption);
}

}  // namespace
}  // namespace vectron::server
