#pragma once

#include "net/event_loop.h"

namespace vectron::net {

// The loop of client channels. Its thread does their I/O and runs the callbacks of their calls.
// Stopping it fails those calls.
using ClientLoop = EventLoop;

}  // namespace vectron::net
