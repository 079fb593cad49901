#pragma once

#include <optional>
#include <string_view>

#include "base/budget.h"
#include "model/payload/path.h"

namespace vectron::gateway {

// Bounds the memory that a front end allocates while it decodes one request on this thread. The
// body size alone does not: two bytes of JSON can become an object of a few hundred bytes.
//
// Only decoders charge it, so it may stay open while the handler calls the gateway. The memory is
// returned to the pool when the scope closes.
class DecodeScope {
 public:
  // `options` outlives the scope; only its memory limit and pool are used.
  explicit DecodeScope(const Budget::Options* options);
  ~DecodeScope();
  DecodeScope(const DecodeScope&) = delete;
  DecodeScope& operator=(const DecodeScope&) = delete;

 private:
  friend Status ChargeDecoded(size_t bytes);

  const Budget::Options* const options_;
  DecodeScope* const outer_;
  size_t uncharged_bytes_ = 0;
  std::optional<MemoryCharge> memory_;  // Created lazily, so small requests never need one.
};

// Charges this thread's DecodeScope, if it has one. Errors: those of MemoryCharge::Add.
Status ChargeDecoded(size_t bytes);

// Charges an estimate of what parsing this filter allocates.
Status ChargeDecodedFilter(std::string_view json);

Status ChargeDecodedPath(const PayloadPath& path);

// PayloadPath::Parse, with the result charged.
StatusOr<PayloadPath> DecodePayloadPath(std::string_view text);

}  // namespace vectron::gateway
