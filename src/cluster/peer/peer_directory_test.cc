#include "cluster/peer/peer_directory.h"

#include <gtest/gtest.h>

#include <string>

namespace vectron::cluster {
namespace {

constexpr NodeId kNode{2};
constexpr StoreId kStore{7};

NodeInfo NodeWithAddress(const std::string& address) {
  NodeInfo info;
  info.node = kNode;
  info.store = kStore;
  info.addresses.internal = address;
  return info;
}

class PeerDirectoryTest : public ::testing::Test {
 protected:
  PeerDirectoryTest() { directory_.Update({NodeWithAddress("old")}); }

  std::string Address() const { return directory_.Find(kNode)->addresses.internal; }

  PeerDirectory directory_;
};

// Update supplies the addresses from the cluster map. OverrideAddress replaces one node's address.
TEST_F(PeerDirectoryTest, AddressOverrideLastsUntilClusterMapHasNewAddress) {
  const uint64_t version = directory_.version();
  EXPECT_TRUE(directory_.OverrideAddress(kNode, kStore, "found"));
  EXPECT_FALSE(directory_.OverrideAddress(kNode, kStore, "found"));
  EXPECT_GT(directory_.version(), version);
  directory_.Update({NodeWithAddress("old")});
  EXPECT_EQ(Address(), "found");
  directory_.Update({NodeWithAddress("")});
  EXPECT_EQ(Address(), "found");
  directory_.Update({NodeWithAddress("new")});
  EXPECT_EQ(Address(), "new");
  directory_.Update({NodeWithAddress("old")});
  EXPECT_EQ(Address(), "old") << "the override must not apply again";
}

TEST_F(PeerDirectoryTest, RelocateIgnoresUnknownNodeOrStore) {
  EXPECT_FALSE(directory_.OverrideAddress(kNode, StoreId(8), "found"));
  EXPECT_FALSE(directory_.OverrideAddress(NodeId(3), kStore, "found"));
  EXPECT_EQ(Address(), "old");
}

}  // namespace
}  // namespace vectron::cluster
