#pragma once

#include <absl/status/statusor.h>

#include <utility>

#include "base/callback.h"
#include "base/error.h"

namespace vectron {

// Owns a Callback and guarantees that the callback is invoked. If it is still pending, the
// destructor invokes it with a SHUTTING_DOWN error. A timer, queue or other callback that holds a
// Responder can therefore be destroyed without leaving a caller waiting. Not thread-safe.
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
