#pragma once

#include <functional>
#include <string>
#include <string_view>

#include "base/error.h"

namespace vectron::api::rest {

// Extracts one field from a multipart/form-data body (RFC 7578) as the body arrives, in bounded
// memory. Not thread-safe.
class MultipartFieldReader {
 public:
  // Returns the next chunk of a stream, which is empty only at the end.
  using ChunkSource = std::function<StatusOr<std::string>()>;

  MultipartFieldReader(std::string_view boundary, std::string field, ChunkSource body);

  // Returns the next chunk of the field's value. At the end of the value, consumes the rest of the
  // body and returns an empty chunk. Propagates errors from reading the body. Returns
  // INVALID_ARGUMENT if the form is malformed, lacks the field or has over 64 KiB outside it.
  StatusOr<std::string> Read();

 private:
  enum class State { kBeforeField, kInField, kDone };

  Status SkipToField();
  // Consumes the text up to and including `delimiter`, and returns what precedes the delimiter.
  StatusOr<std::string> SkipPast(std::string_view delimiter);
  Status SkipRest();
  Status CountSkipped(size_t bytes);
  Status Fill();

  const std::string delimiter_;
  const std::string field_;
  const ChunkSource body_;
  State state_ = State::kBeforeField;
  // `delimiter_` starts with a line break, which the first boundary in a body may lack. The buffer
  // starts with a line break so that the first boundary matches too.
  std::string buffer_ = "\r\n";
  size_t skipped_bytes_ = 0;
};

}  // namespace vectron::api::rest
