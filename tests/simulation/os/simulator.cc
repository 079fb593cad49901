#include "simulator.h"

#include <sys/socket.h>
#include <unistd.h>

#include <cstdio>
#include <cstdlib>

#include "base/random.h"

namespace vectron::simulation {
namespace {

constexpr int kChannelFd = STDIN_FILENO;

Reply Receive() {
  Reply reply;
  // The process must not outlive the simulator.
  if (recv(kChannelFd, &reply, sizeof(reply), 0) != sizeof(reply)) _exit(EXIT_FAILURE);
  return reply;
}

// The simulator starts the first turn with a reply.
Reply& Latest() {
  static Reply latest = Receive();
  return latest;
}

}  // namespace

Reply Ask(const Request& request) {
  Reply& latest = Latest();
  send(kChannelFd, &request, sizeof(request), MSG_NOSIGNAL);
  return latest = Receive();
}

const Reply& LatestReply() { return Latest(); }

const char* Setting(const char* name) {
  const char* const value = std::getenv(name);
  if (value == nullptr) {
    std::fprintf(stderr, "%s is not set; only the simulator can load this library\n", name);
    _exit(EXIT_FAILURE);
  }
  return value;
}

uint64_t NextRandom() {
  static Random random(std::strtoull(Setting("SIMULATION_SEED"), nullptr, 10));
  return random.Next();
}

}  // namespace vectron::simulation
