#pragma once

#include <cstdint>
#include <string>
#include <vector>

#include "base/clock.h"
#include "base/error.h"
#include "net/owned_fd.h"

// Socket helpers for outgoing TCP connections. IP addresses are strings, with IPv6 unbracketed.

namespace vectron::net {

bool IsIpAddress(const std::string& host);

// Resolves `host` to IP addresses, best first. May block for many seconds. Returns UNAVAILABLE on
// failure.
StatusOr<std::vector<std::string>> LookUpHost(const std::string& host);

// Starts a non-blocking connect. Returns UNAVAILABLE if it fails immediately.
StatusOr<OwnedFd> BeginConnect(const std::string& ip, uint16_t port);

// The local IP address of a connected socket; empty on error.
std::string LocalIp(int socket);

struct SendProgress {
  Duration round_trip{};  // Smoothed. Includes queueing in the network.
  uint64_t acknowledged_bytes = 0;
  bool has_backlog = false;  // The kernel holds data that it could not send yet.
};
// Reads TCP_INFO. Returns all zeros on error.
SendProgress SendProgressOf(int socket);

}  // namespace vectron::net
