#include "cluster/peer/peer_server.h"

#include <gtest/gtest.h>

#include "base/runtime.h"
#include "base/sync_call.h"
#include "cluster/peer/testing/channel_options.h"
#include "cluster/peer/testing/random_value.h"

namespace vectron::cluster {
namespace {

using std::chrono::seconds;
using vectron::testing::RandomValue;
using vectron::testing::Same;

// The Hello RPC returns a node's identity and bootstrap state. It must work while the node is still
// starting, before its worker and placement driver exist.
TEST(PeerServerTest, ServesHelloDuringStartup) {
  auto hello = RandomValue<ProcessHello>(1);
  hello.clear_address();  // The server reports the address of its IdentityService.
  const auto server = PeerServer::Start(&SystemRuntime(), {.listen = "127.0.0.1:0"}, hello);
  ASSERT_TRUE(server.ok()) << server.status();
  const auto channels =
      PeerChannels::Start(&SystemRuntime(), vectron::testing::OptionsWithLongTimeouts());
  ASSERT_TRUE(channels.ok()) << channels.status();
  const auto fetch_hello = [&](const std::string& address) {
    return SyncCall<ProcessHello>([&](auto done) {
      FetchHello(channels->get(), address, SystemRuntime().Now() + seconds(20), std::move(done));
    });
  };
  EXPECT_TRUE(Same(*fetch_hello((*server)->address()), hello));
  hello = RandomValue<ProcessHello>(2);
  hello.clear_address();
  (*server)->hello().Set(hello);
  EXPECT_TRUE(Same(*fetch_hello((*server)->address()), hello));
  EXPECT_EQ(ReasonOf(fetch_hello("127.0.0.1:1").status()), Reason::kUnavailable);
  EXPECT_EQ(ReasonOf(fetch_hello("nowhere").status()), Reason::kInvalidArgument);
}

// A store id identifies a data directory. A cluster started from copied directories has the same
// store ids as the original cluster, so the cluster id must be checked too.
TEST(PeerServerTest, RejectsMatchingStoreIdInDifferentCluster) {
  const auto identity = std::make_shared<IdentityService>();
  identity->SetSelf({"original", StoreId(7), ""});
  const auto server =
      PeerServer::Start(&SystemRuntime(), {.listen = "127.0.0.1:0", .identity = identity}, {});
  ASSERT_TRUE(server.ok()) << server.status();
  const auto call_from = [&](const std::string& cluster_id) {
    const auto channels =
        PeerChannels::Start(&SystemRuntime(), vectron::testing::OptionsWithLongTimeouts());
    (*channels)->SetClusterId(cluster_id);
    const auto hello = SyncCall<ProcessHello>([&](auto done) {
      FetchHello(channels->get(), (*server)->address(), SystemRuntime().Now() + seconds(20),
                 std::move(done), {.store = StoreId(7)});
    });
    return ReasonOf(hello.status());
  };
  EXPECT_EQ(call_from("original"), Reason::kNone);
  EXPECT_EQ(call_from("original/copy"), Reason::kUnavailable);
}

TEST(PeerServerTest, ListenErrorIncludesAddress) {
  const auto first = PeerServer::Start(&SystemRuntime(), {.listen = "127.0.0.1:0"}, {});
  ASSERT_TRUE(first.ok());
  const auto second = PeerServer::Start(&SystemRuntime(), {.listen = (*first)->address()}, {});
  EXPECT_EQ(ReasonOf(second.status()), Reason::kUnavailable);
  EXPECT_NE(second.status().message().find((*first)->address()), std::string::npos);
}

}  // namespace
}  // namespace vectron::cluster
