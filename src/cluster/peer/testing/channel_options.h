#pragma once

#include "cluster/peer/peer_channels.h"

namespace vectron::testing {

// Returns options with long timeouts, because a server on a loaded test machine can be slow to
// respond.
inline cluster::PeerChannels::Options OptionsWithLongTimeouts() {
  cluster::PeerChannels::Options options;
  options.channel.connection.connect_timeout = std::chrono::minutes(10);
  options.channel.connection.keepalive_timeout = std::chrono::minutes(10);
  return options;
}

}  // namespace vectron::testing
