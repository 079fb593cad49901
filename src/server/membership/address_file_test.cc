#include "server/membership/address_file.h"

#include <gtest/gtest.h>

#include <filesystem>

#include "base/atomic_file.h"
#include "base/testing/temp_dir.h"

namespace vectron::server {
namespace {

TEST(AddressFileTest, CopiedDirectoryKeepsRetiredAddressesButDropsIps) {
  const vectron::testing::TempDir original;
  const vectron::testing::TempDir copy;
  const SavedAddresses saved{{{"b", "192.0.2.2"}}, {{NodeId(3), "c:1"}}};
  ASSERT_TRUE(WriteFileAtomically(original.path() + "/FORMAT", "").ok());
  EXPECT_EQ(*LoadAddresses(original.path()), SavedAddresses());
  ASSERT_TRUE(SaveAddresses(original.path(), saved).ok());
  std::filesystem::copy(original.path(), copy.path());
  EXPECT_EQ(*LoadAddresses(original.path()), saved);
  EXPECT_EQ(*LoadAddresses(copy.path()), (SavedAddresses{{}, saved.retired}));
}

TEST(AddressFileTest, AddressesAreRetiredOnlyIfTheNodeAndAllSeedsAreNew) {
  Identity identity;
  identity.node = NodeId(1);
  identity.last_seen_nodes = {{NodeId(1), StoreId(1), "a:1"}, {NodeId(2), StoreId(2), "b:1"}};
  EXPECT_EQ(AddressesToRetire(identity, "x:1", {"x:1", "y:1"}),
            (cluster::PeerDirectory::NodeAddressMap{{NodeId(2), "b:1"}}));
  EXPECT_TRUE(AddressesToRetire(identity, "x:1", {"x:1", "b:1"}).empty());
  EXPECT_TRUE(AddressesToRetire(identity, "x:1", {}).empty());
  EXPECT_TRUE(AddressesToRetire(identity, "a:1", {"service:1"}).empty());
}

}  // namespace
}  // namespace vectron::server
