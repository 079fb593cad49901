#pragma once

#include <cstdint>
#include <string>
#include <string_view>
#include <vector>

#include "base/budget.h"
#include "base/error.h"
#include "base/json_scanner.h"

namespace vectron::api::rest {

// Whether `name` is one of Qdrant's URL parameters that cannot change the result of a request.
// Qdrant ignores what it does not know, so some clients send these to every route, or in the body.
bool IsHarmlessOption(std::string_view name);

// A single-pass JSON reader that parses a request directly into its target types, without building
// a DOM. Each value is validated as it is read. Errors are INVALID_ARGUMENT and include the
// location: "points[3].vector[7]: expected a number at byte 1234".
//
// A float is the one nearest to its decimal digits, as with std::from_chars. Converting the nearest
// double would round twice.
//
// Duplicate members are rejected as ambiguous. `text` must be UTF-8 (see CheckUtf8) and must
// outlive the reader. Reading fails once the current request's work budget (base/budget.h) is
// exhausted. Not thread-safe.
class JsonReader {
 public:
  explicit JsonReader(std::string_view text);

  // Returns INVALID_ARGUMENT unless `text` is valid UTF-8.
  static Status CheckUtf8(std::string_view text);

  enum class Kind { kObject, kArray, kString, kNumber, kBool, kNull, kNone };
  // Returns the type of the next value based on its first byte, or kNone if no value starts here.
  Kind Peek();
  // If the next value is null, consumes it and returns true. Otherwise leaves it unread.
  bool TryReadNull();
  Status ReadBool(bool* value);
  Status ReadUint(uint64_t* value);
  Status ReadDouble(double* value);
  // Fails if the number is too large for a float.
  Status ReadFloat(float* value);
  Status ReadString(std::string* value);
  // Validates the next value, of any type, and sets `value` to its JSON text.
  Status ReadRaw(std::string_view* value);
  // Reads an array of numbers. Fails if any of them is too large for a float.
  Status ReadFloats(std::vector<float>* values);
  // Accepts two forms:
  // - A flat array of numbers. Stores them in `values` and sets `count` to 0.
  // - An array of equal-length arrays of numbers. Concatenates the inner arrays in `values` and
  //   sets `count` to the number of inner arrays.
  Status ReadFloatArrays(std::vector<float>* values, uint32_t* count);

  // Calls `visit`(key) for each member. `visit` must read the value and return a Status.
  template <typename Visit>
  Status ReadObject(Visit visit);
  // Calls `visit`() for each element. `visit` must read the element and return a Status.
  template <typename Visit>
  Status ReadArray(Visit visit);

  // Fails if anything but whitespace remains.
  Status Finish();

  // Returns an error located at the current or most recently read value.
  Status Error(std::string_view message) const;
  // Returns a validation error (HTTP 422, as in Qdrant) for a value that has the right type but
  // violates a constraint. `message` states the constraint. `member`, if given, is appended to the
  // JSON path in the error's location.
  Status ValidationError(std::string_view message, std::string_view member = {}) const;
  // Returns the error for an unrecognized member, whose value must be unread. Instead skips a
  // member of the outermost object for which IsHarmlessOption is true.
  Status UnknownField(std::string_view key);
  // Returns the error for a member that is recognized but not supported.
  Status Unsupported(std::string_view message) const;

 private:
  // One level of the path to the current value.
  struct Step {
    std::string_view key;  // Member name, still escaped.
    size_t index = 0;      // Array index.
    bool is_index = false;
  };

  Status AnnotateWithPath(const Status& status) const;
  std::string CurrentPath() const;
  Status ReadMemberKey(std::string_view* raw, std::vector<std::string_view>* seen);
  // Adds a level to `path_` for an object or array, or fails if the nesting is too deep. ReadRaw
  // does not call this, because the scanner checks the depth of the values that it skips.
  Status Enter();

  const std::string_view text_;
  JsonScanner scanner_;
  std::vector<Step> path_;
};

// Template implementations.

template <typename Visit>
Status JsonReader::ReadObject(Visit visit) {
  if (Peek() != Kind::kObject) return Error("expected an object");
  VECTRON_RETURN_IF_ERROR(Enter());
  scanner_.TryConsume('{');
  scanner_.SkipSpace();
  if (!scanner_.TryConsume('}')) {
    std::vector<std::string_view> seen;
    seen.reserve(8);
    for (;;) {
      std::string_view raw;
      VECTRON_RETURN_IF_ERROR(ReadMemberKey(&raw, &seen));
      path_.back().key = raw;
      VECTRON_RETURN_IF_ERROR(
          !raw.contains('\\') ? visit(raw) : visit(std::string_view(UnescapeJsonString(raw))));
      path_.back().key = {};
      scanner_.SkipSpace();
      if (scanner_.TryConsume('}')) break;
      if (!scanner_.TryConsume(',')) return Error("expected ',' or '}'");
      scanner_.SkipSpace();
    }
  }
  path_.pop_back();
  return OkStatus();
}

template <typename Visit>
Status JsonReader::ReadArray(Visit visit) {
  if (Peek() != Kind::kArray) return Error("expected an array");
  VECTRON_RETURN_IF_ERROR(Enter());
  scanner_.TryConsume('[');
  scanner_.SkipSpace();
  if (!scanner_.TryConsume(']')) {
    path_.back().is_index = true;
    for (;;) {
      if (!ChargeWork(work::kStep)) return CheckBudget();
      VECTRON_RETURN_IF_ERROR(visit());
      scanner_.SkipSpace();
      if (scanner_.TryConsume(']')) break;
      if (!scanner_.TryConsume(',')) return Error("expected ',' or ']'");
      ++path_.back().index;
    }
  }
  path_.pop_back();
  return OkStatus();
}

}  // namespace vectron::api::rest
