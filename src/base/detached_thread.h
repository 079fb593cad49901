#pragma once

#include <functional>
#include <system_error>
#include <thread>
#include <utility>

namespace vectron {

// Runs `body` on a detached thread. Use this only for system calls that may block for a long time,
// cannot be cancelled, and must not delay shutdown. `body` must own everything it uses. Returns
// false if the thread could not be started.
[[nodiscard]] inline bool RunDetached(std::function<void()> body) {
  try {
    std::thread(std::move(body)).detach();
    return true;
  } catch (const std::system_error&) {
    return false;
  }
}

}  // namespace vectron
