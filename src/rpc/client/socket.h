#pragma once

#include <cstdint>
#include <string>
#include <vector>

#include "common/clock.h"
#include "common/error.h"
#include "rpc/owned_fd.h"

// System calls for outgoing TCP connections. IP addresses are text, IPv6 without brackets.

namespace vectron::rpc {

bool IsIpAddress(const std::string& host);

// The IP addresses of `host`, best first. May block for many seconds. UNAVAILABLE.
StatusOr<std::vector<std::string>> LookUpHost(const std::string& host);

// Starts a non-blocking connect. UNAVAILABLE if it fails immediately.
StatusOr<OwnedFd> BeginConnect(const std::string& ip, uint16_t port);

// The local IP address of a connected socket; empty on error.
std::string LocalIp(int socket);

struct SendProgress {
  Duration round_trip{};  // smoothed; includes queueing in the network
  uint64_t acknowledged_bytes = 0;
  bool has_backlog = false;  // the kernel holds data that it could not send yet
};
// All zero on error.
SendProgress SendProgressOf(int socket);

}  // namespace vectron::rpc
