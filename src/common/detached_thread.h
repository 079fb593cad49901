#pragma once

#include <functional>
#include <system_error>
#include <thread>
#include <utility>

namespace vectron {

// Runs `body` on a thread that is never joined. Only for system calls that can block for long and
// cannot be cancelled, which must not delay shutdown. `body` owns everything it uses. Returns false
// if no thread could be started.
[[nodiscard]] inline bool RunDetached(std::function<void()> body) {
  try {
    std::thread(std::move(body)).detach();
    return true;
  } catch (const std::system_error&) {
    return false;
  }
}

}  // namespace vectron
