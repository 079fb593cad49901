#pragma once

#include <cstddef>
#include <string>
#include <string_view>

#include "base/error.h"

namespace vectron {

// A single-pass JSON scanner that validates the full RFC 8259 grammar without converting values, so
// it accepts numbers with any number of digits. (simdjson, the parser used elsewhere, rejects
// integers that do not fit in 64 bits.) The caller must have validated the text as UTF-8. A scanner
// can be used only once, is not thread-safe, and does not own the text.
//
// The scanner is stricter than the grammar in two ways: escaped surrogates must be paired, and
// numbers must not overflow a double. The server stores scanned JSON and later returns it to
// clients, whose parsers might otherwise reject it.
class JsonScanner {
 public:
  // With kEnabled, every skipped value, including nested values, counts against the current
  // request's work budget (see base/budget.h).
  enum class WorkAccounting { kDisabled, kEnabled };
  JsonScanner(std::string_view text, size_t depth_max,
              WorkAccounting accounting = WorkAccounting::kDisabled);

  void SkipSpace() {
    while (position_ != end_ &&
           (*position_ == ' ' || *position_ == '\n' || *position_ == '\r' || *position_ == '\t')) {
      ++position_;
    }
  }
  bool AtEnd() const { return position_ == end_; }
  size_t offset() const { return static_cast<size_t>(position_ - begin_); }

  // Returns the next byte, or '\0' at the end of the text.
  char Peek() const { return AtEnd() ? '\0' : *position_; }
  // Skips `count` bytes that the caller has already inspected.
  void Advance(size_t count) { position_ += count; }
  // Consumes `c` if it is the next byte.
  bool TryConsume(char c) {
    if (position_ == end_ || *position_ != c) return false;
    ++position_;
    return true;
  }
  // Consumes `c`, or fails with INVALID_ARGUMENT "expected <expected_token>".
  Status Consume(char c, std::string_view expected_token);
  // Consumes a string literal and sets `*raw` to its contents, without quotes and still escaped.
  Status ConsumeString(std::string_view* raw);
  // Skips one value of any type. `depth` is the number of enclosing containers.
  Status SkipValue(size_t depth);

  Status Error(std::string_view message) const;

 private:
  Status SkipObject(size_t depth);
  Status SkipArray(size_t depth);
  Status SkipNumber();
  Status SkipLiteral(std::string_view word);
  Status SkipEscape();
  // Consumes the four hex digits after "\u".
  Status ConsumeHex4(unsigned* value);

  const char* const begin_;
  const char* const end_;
  const char* position_;
  const size_t depth_max_;
  const bool charges_work_budget_;
};

// Returns the JSON path at `offset` in `text`, such as "a.b[3]", or "" for the root. `text` must be
// valid up to `offset`. Used to locate scanner errors.
std::string JsonPathTo(std::string_view text, size_t offset);

// Resolves the escapes in `raw`, which must come from ConsumeString.
std::string UnescapeJsonString(std::string_view raw);

}  // namespace vectron
