#pragma once

#include <absl/status/statusor.h>

#include <utility>

#include "base/callback.h"
#include "base/error.h"

namespace vectron {

// Owns a Callback and guarantees that it is invoked. If the Responder is destroyed before it has
// been called, it responds with SHUTTING_DOWN, so its holder (a timer, a queue or another callback)
// can safely be dropped. Not thread-safe.
template <typename T>
class Responder {
 public:
  explicit Responder(Callback<T> done) : done_(std::move(done)) {}
  ~Responder() {
    if (done_) (*this)(MakeError(Reason::kShuttingDown, "the process is shutting down"));
  }
  Responder(Responder&& other) noexcept : done_(std::exchange(other.done_, nullptr)) {}
  Responder(const Responder&) = delete;
  Responder& operator=(const Responder&) = delete;

  // Returns true until the callback has been invoked.
  bool pending() const { return static_cast<bool>(done_); }

  // Invokes the callback. Must be called at most once.
  void operator()(absl::StatusOr<T> result) { std::exchange(done_, nullptr)(std::move(result)); }

 private:
  Callback<T> done_;
};

}  // namespace vectron
