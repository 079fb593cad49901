#include "net/listener.h"

#include <gmock/gmock.h>
#include <gtest/gtest.h>
#include <sys/resource.h>
#include <sys/socket.h>
#include <unistd.h>

#include <atomic>
#include <ctime>

#include "base/runtime.h"
#include "base/testing/eventually.h"
#include "net/testing/raw_connection.h"

namespace vectron::net {
namespace {

using std::chrono::milliseconds;
using ::testing::HasSubstr;
using vectron::testing::Connect;
using vectron::testing::PortOf;

// Keeps the streams that its listeners accept.
class ListenerTest : public ::testing::Test {
 protected:
  ~ListenerTest() override {
    loop_->RunAndWait([&] { streams_.clear(); });
  }

  StatusOr<std::unique_ptr<Listener>> Listen(const ListenerOptions& options) {
    return Listener::Start(options, loop_.get(), [this](std::unique_ptr<Stream> stream) {
      streams_.push_back(std::move(stream));
      ++admitted_;
    });
  }

  // Opens a connection and waits until it is accepted.
  void AddClient(const Listener& listener) {
    clients_.push_back(Connect(listener.port()));
    ASSERT_TRUE(Eventually([&] { return admitted_ == std::ssize(clients_); }));
  }
  Reason Identify(size_t index, std::string_view client) {
    Status status;
    loop_->RunAndWait([&] { status = streams_[index]->Identify(ClientIdOf(client)); });
    return ReasonOf(status);
  }
  // Blocks unless the server has ended the connection.
  bool IsEvicted(size_t index) {
    char byte = 0;
    return recv(clients_[index].get(), &byte, 1, 0) == 0;
  }

  const std::unique_ptr<EventLoop> loop_ = *EventLoop::Start(&SystemRuntime(), {.name = "test"});
  std::vector<std::unique_ptr<Stream>> streams_;
  std::atomic<int> admitted_ = 0;
  std::vector<OwnedFd> clients_;
};

TEST_F(ListenerTest, AtTheLimitAClientWithFewerConnectionsEvictsTheLargest) {
  const auto listener = *Listen({.listen = "127.0.0.1:0", .limits = {.connections_max = 3}});
  for (int i = 0; i < 6; ++i) AddClient(*listener);
  for (size_t i = 0; i < 3; ++i) EXPECT_EQ(Identify(i, "greedy"), Reason::kNone);
  EXPECT_EQ(Identify(3, "greedy"), Reason::kTooManyConnections);
  EXPECT_EQ(Identify(4, "other"), Reason::kNone);
  EXPECT_TRUE(IsEvicted(0));
  EXPECT_EQ(Identify(5, "other"), Reason::kTooManyConnections);
  loop_->RunAndWait([&] { streams_[1].reset(); });
  EXPECT_EQ(Identify(3, "greedy"), Reason::kNone);
}

TEST_F(ListenerTest, SilentConnectionsAboveTheLimitGiveWayToNewOnes) {
  const auto listener =
      *Listen({.listen = "127.0.0.1:0", .limits = {.connections_max = 2, .candidates_max = 2}});
  for (int i = 0; i < 5; ++i) AddClient(*listener);
  EXPECT_TRUE(IsEvicted(2));
  EXPECT_EQ(Identify(4, "client"), Reason::kNone);
  EXPECT_TRUE(IsEvicted(0));
  listener->Stop();
  EXPECT_FALSE(Connect(listener->port()));
}

TEST_F(ListenerTest, ListensOnIpv4Ipv6AndHostNames) {
  for (const std::string host : {"127.0.0.1", "localhost", "0.0.0.0", "[::]", "[::1]"}) {
    auto listener = Listen({.listen = host + ":0"});
    if (!listener.ok() && host.front() == '[') continue;  // This machine has no IPv6.
    ASSERT_TRUE(listener.ok()) << listener.status();
    const std::string address = (*listener)->address();
    EXPECT_EQ(address.substr(0, host.size() + 1), host + ":");
    EXPECT_NE(PortOf(address), 0);
    if (host != "[::1]") {
      EXPECT_TRUE(Connect(PortOf(address))) << address;
    }
    // A second listener cannot bind the same port.
    const auto duplicate = Listen({.listen = address});
    EXPECT_EQ(ReasonOf(duplicate.status()), Reason::kUnavailable);
    EXPECT_THAT(std::string(duplicate.status().message()), HasSubstr(address));
    EXPECT_THAT(std::string(duplicate.status().message()), HasSubstr("in use"));
  }
}

TEST_F(ListenerTest, RejectsInvalidAddresses) {
  for (const char* listen :
       {"nowhere", "", ":1", "127.0.0.1:", "127.0.0.1:65536", "127.0.0.1:x", "::1:5", "[::1:5"}) {
    EXPECT_EQ(ReasonOf(Listen({.listen = listen}).status()), Reason::kInvalidArgument) << listen;
  }
  EXPECT_EQ(ReasonOf(Listen({.listen = "no-such-host.invalid:1"}).status()), Reason::kUnavailable);
}

TEST_F(ListenerTest, BacksOffWhenOutOfFileDescriptors) {
  auto listener = Listen({.listen = "127.0.0.1:0"});
  ASSERT_TRUE(listener.ok()) << listener.status();
  const OwnedFd client = Connect(PortOf((*listener)->address()));
  ASSERT_TRUE(Eventually([&] { return admitted_ == 1; }));

  rlimit original_limit{};
  ASSERT_EQ(getrlimit(RLIMIT_NOFILE, &original_limit), 0);
  OwnedFd waiting(socket(AF_INET, SOCK_STREAM | SOCK_CLOEXEC, 0));
  // Fill the gaps in the descriptor table, then lower the limit so that no descriptor is free.
  std::vector<OwnedFd> filler_fds;
  do {
    filler_fds.emplace_back(dup(waiting.get()));
  } while (filler_fds.back().get() < waiting.get());
  rlimit lowered_limit = original_limit;
  lowered_limit.rlim_cur = static_cast<rlim_t>(filler_fds.back().get()) + 1;
  ASSERT_EQ(setrlimit(RLIMIT_NOFILE, &lowered_limit), 0);
  sockaddr_in to{};
  to.sin_family = AF_INET;
  to.sin_port = htons(PortOf((*listener)->address()));
  to.sin_addr.s_addr = htonl(INADDR_LOOPBACK);
  ASSERT_EQ(connect(waiting.get(), reinterpret_cast<sockaddr*>(&to), sizeof(to)), 0);
  const std::clock_t cpu_before = std::clock();
  SystemRuntime().SleepFor(milliseconds(400));
  const double cpu_seconds = static_cast<double>(std::clock() - cpu_before) / CLOCKS_PER_SEC;
  ASSERT_EQ(setrlimit(RLIMIT_NOFILE, &original_limit), 0);
  EXPECT_LT(cpu_seconds, 0.1);
  EXPECT_TRUE(Eventually([&] { return admitted_ == 2; }));
}

}  // namespace
}  // namespace vectron::net
