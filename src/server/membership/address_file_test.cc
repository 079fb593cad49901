#include "server/membership/address_file.h"

#include <gtest/gtest.h>

#include <filesystem>

#include "base/atomic_file.h"
#include "base/testing/temp_dir.h"

namespace vectron::server {
namespace {

// The file caches the IP addresses of peers. A copy of the data directory must ignore it, so that a
// cloned node does not connect to the original cluster.
TEST(AddressFileTest, CopiedOrCorruptFileIsIgnored) {
  const vectron::testing::TempDir original;
  const vectron::testing::TempDir copy;
  const net::Resolver::HostIps saved = {{"b", "192.0.2.2"}, {"c", "192.0.2.3"}};
  // A copy is detected by the inode number of the data directory's FORMAT file.
  ASSERT_TRUE(WriteFileAtomically(original.path() + "/FORMAT", "").ok());
  EXPECT_TRUE(LoadAddresses(original.path()).empty());
  ASSERT_TRUE(SaveAddresses(original.path(), saved).ok());
  std::filesystem::copy(original.path(), copy.path());
  EXPECT_EQ(LoadAddresses(original.path()), saved);
  EXPECT_TRUE(LoadAddresses(copy.path()).empty());
  ASSERT_TRUE(WriteFileAtomically(original.path() + "/addresses", "garbage").ok());
  EXPECT_TRUE(LoadAddresses(original.path()).empty());
}

}  // namespace
}  // namespace vectron::server
