#pragma once

#include <absl/functional/any_invocable.h>
#include <absl/status/statusor.h>

namespace vectron {

// The completion callback of an asynchronous call. It is invoked exactly once, on any thread,
// possibly before the call returns. It must not block.
template <typename T>
using Callback = absl::AnyInvocable<void(absl::StatusOr<T>)>;

}  // namespace vectron
