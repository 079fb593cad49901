#include "gateway/decode_budget.h"

#include <algorithm>
#include <memory>
#include <utility>

namespace vectron::gateway {
namespace {

thread_local DecodeScope* current_decode_scope = nullptr;

}  // namespace

DecodeScope::DecodeScope(const Budget::Options* options)
    : options_(options), outer_(std::exchange(current_decode_scope, this)) {}

DecodeScope::~DecodeScope() { current_decode_scope = outer_; }

Status ChargeDecoded(size_t bytes) {
  constexpr size_t kChunkBytes = 64 << 10;
  DecodeScope* const scope = current_decode_scope;
  if (scope == nullptr) return OkStatus();
  scope->uncharged_bytes_ += bytes;
  if (scope->uncharged_bytes_ < kChunkBytes) return OkStatus();
  if (!scope->memory_) scope->memory_.emplace(std::make_shared<Budget>(*scope->options_));
  return scope->memory_->Add(std::exchange(scope->uncharged_bytes_, 0));
}

Status ChargeDecodedFilter(std::string_view json) {
  // Each listed value and each further step of a path follows one of these characters.
  constexpr size_t kItemBytes = 64;
  const size_t item_count = std::count_if(json.begin(), json.end(),
                                          [](char c) { return c == ',' || c == '.' || c == '['; });
  return ChargeDecoded(json.size() + item_count * kItemBytes);
}

Status ChargeDecodedPath(const PayloadPath& path) {
  return ChargeDecoded(path.steps.capacity() * sizeof(PayloadPath::Step));
}

StatusOr<PayloadPath> DecodePayloadPath(std::string_view text) {
  VECTRON_ASSIGN_OR_RETURN(PayloadPath path, PayloadPath::Parse(text));
  VECTRON_RETURN_IF_ERROR(ChargeDecodedPath(path));
  return path;
}

}  // namespace vectron::gateway
