#include "api/rest/http/multipart.h"

#include <fmt/format.h>

#include <algorithm>
#include <utility>

namespace vectron::api::rest {
namespace {

constexpr size_t kMultipartSkippedBytesMax = 64 << 10;

}  // namespace

MultipartFieldReader::MultipartFieldReader(std::string_view boundary, std::string field,
                                           ChunkSource body)
    : delimiter_(fmt::format("\r\n--{}", boundary)),
      field_(std::move(field)),
      body_(std::move(body)) {}

StatusOr<std::string> MultipartFieldReader::Read() {
  if (state_ == State::kBeforeField) VECTRON_RETURN_IF_ERROR(SkipToField());
  while (state_ == State::kInField) {
    size_t bytes = buffer_.find(delimiter_);
    if (bytes == 0) {
      VECTRON_RETURN_IF_ERROR(SkipRest());
      break;
    }
    // If no delimiter was found, keep the last bytes in the buffer, because they may be the start
    // of a delimiter.
    if (bytes == std::string::npos) {
      bytes = buffer_.size() - std::min(buffer_.size(), delimiter_.size());
    }
    if (bytes > 0) {
      std::string chunk = std::exchange(buffer_, buffer_.substr(bytes));
      chunk.resize(bytes);
      return chunk;
    }
    VECTRON_RETURN_IF_ERROR(Fill());
  }
  return std::string();
}

Status MultipartFieldReader::SkipToField() {
  for (;;) {
    VECTRON_RETURN_IF_ERROR(SkipPast(delimiter_).status());
    VECTRON_ASSIGN_OR_RETURN(std::string header, SkipPast("\r\n\r\n"));
    std::erase_if(header, [](char c) { return c == '"' || c == ' '; });
    std::replace(header.begin(), header.end(), '\r', ';');
    if ((header + ";").contains(fmt::format(";name={};", field_))) break;
  }
  state_ = State::kInField;
  return OkStatus();
}

StatusOr<std::string> MultipartFieldReader::SkipPast(std::string_view delimiter) {
  size_t at = 0;
  while ((at = buffer_.find(delimiter)) == std::string::npos) {
    if (buffer_.size() > kMultipartSkippedBytesMax) return CountSkipped(buffer_.size());
    VECTRON_RETURN_IF_ERROR(Fill());
  }
  VECTRON_RETURN_IF_ERROR(CountSkipped(at + delimiter.size()));
  std::string skipped = buffer_.substr(0, at);
  buffer_.erase(0, at + delimiter.size());
  return skipped;
}

Status MultipartFieldReader::SkipRest() {
  while (!buffer_.empty()) {
    VECTRON_RETURN_IF_ERROR(CountSkipped(buffer_.size()));
    VECTRON_ASSIGN_OR_RETURN(buffer_, body_());
  }
  state_ = State::kDone;
  return OkStatus();
}

Status MultipartFieldReader::CountSkipped(size_t bytes) {
  skipped_bytes_ += bytes;
  if (skipped_bytes_ <= kMultipartSkippedBytesMax) return OkStatus();
  return InvalidArgument(fmt::format("the form has more than {} bytes outside the field '{}'",
                                     kMultipartSkippedBytesMax, field_));
}

Status MultipartFieldReader::Fill() {
  VECTRON_ASSIGN_OR_RETURN(const std::string chunk, body_());
  if (chunk.empty()) {
    return InvalidArgument(fmt::format("the form has no complete field '{}'", field_));
  }
  buffer_ += chunk;
  return OkStatus();
}

}  // namespace vectron::api::rest
