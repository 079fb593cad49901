#pragma once

#include "net/event_loop.h"

namespace vectron::net {

// The event loop that client channels run on. Its thread does their I/O and runs the callbacks of
// their calls. Stopping the loop fails all in-flight calls.
using ClientLoop = EventLoop;

}  // namespace vectron::net
