#include "model/payload/datetime.h"

#include <absl/strings/ascii.h>
#include <absl/time/civil_time.h>

namespace vectron {
namespace {

constexpr int64_t kSecondUs = 1'000'000;

// Parses in a single pass without allocations, because this runs on every string in a payload field
// that a filter uses. absl::ParseTime would need one attempt for each combination of the optional
// parts.
class DatetimeParser {
 public:
  explicit DatetimeParser(std::string_view text) : rest_(text) {}

  std::optional<int64_t> Parse() {
    SkipSpaces();
    if (!ParseDate()) return std::nullopt;
    const bool has_space = SkipSpaces();
    if (rest_.empty()) return time_us_;
    if (!(Consume("t") || has_space) || !ParseTime()) return std::nullopt;
    SkipSpaces();
    if (!rest_.empty() && !ParseZone()) return std::nullopt;
    SkipSpaces();
    return rest_.empty() ? std::optional(time_us_) : std::nullopt;
  }

 private:
  bool ParseDate() {
    const int sign = ConsumeSign();
    int year = 0;
    int month = 0;
    int day = 0;
    if (!ConsumeDigits(4, sign == 0 ? 4 : 5, &year) || !Consume("-") ||
        !ConsumeDigits(1, 2, &month) || !Consume("-") || !ConsumeDigits(1, 2, &day)) {
      return false;
    }
    const absl::CivilDay date(sign < 0 ? -year : year, month, day);
    time_us_ = (absl::CivilSecond(date) - absl::CivilSecond(1970)) * kSecondUs;
    // Reject dates that do not exist. CivilDay normalizes them: February 30 becomes a day in March.
    return date.month() == month && date.day() == day;
  }

  bool ParseTime() {
    int hour = 0;
    int minute = 0;
    int second = 0;
    if (!ConsumeDigits(1, 2, &hour) || !Consume(":") || !ConsumeDigits(1, 2, &minute)) return false;
    if (Consume(":")) {
      if (!ConsumeDigits(1, 2, &second)) return false;
      if (Consume(".") && !ParseFraction()) return false;
    }
    time_us_ += ((hour * 60 + minute) * 60 + second) * kSecondUs;
    return hour < 24 && minute < 60 && second <= 60;  // 60 is a leap second
  }

  bool ParseFraction() {
    int64_t unit_us = kSecondUs;
    for (int digit = 0; ConsumeDigits(1, 1, &digit);) {
      unit_us /= 10;
      time_us_ += digit * unit_us;
    }
    return unit_us < kSecondUs;
  }

  bool ParseZone() {
    if (Consume("z") || Consume("utc")) return true;
    const int sign = ConsumeSign();
    int offset = 0;  // starts in hours; the loop below converts it to seconds
    if (sign == 0 || !ConsumeDigits(2, 2, &offset) || offset >= 24) return false;
    for (int i = 0; i < 2; ++i) {
      int part = 0;
      const bool has_colon = Consume(":");
      if ((!ConsumeDigits(2, 2, &part) && has_colon) || part >= 60) return false;
      offset = offset * 60 + part;
    }
    time_us_ -= sign * offset * kSecondUs;
    return true;
  }

  // Consumes `word` if the input starts with it, ignoring case. `word` must be in lower case.
  bool Consume(std::string_view word) {
    if (rest_.size() < word.size()) return false;
    for (size_t i = 0; i < word.size(); ++i) {
      if (absl::ascii_tolower(rest_[i]) != word[i]) return false;
    }
    rest_.remove_prefix(word.size());
    return true;
  }

  // Returns 1, -1, or 0 if there is no sign. ISO 8601 allows U+2212 MINUS SIGN.
  int ConsumeSign() {
    if (Consume("+")) return 1;
    return Consume("-") || Consume("\u2212") ? -1 : 0;
  }

  // Changes nothing on failure.
  bool ConsumeDigits(size_t count_min, size_t count_max, int* number) {
    int value = 0;
    size_t count = 0;
    while (count < count_max && count < rest_.size() && absl::ascii_isdigit(rest_[count])) {
      value = value * 10 + (rest_[count++] - '0');
    }
    if (count < count_min) return false;
    rest_.remove_prefix(count);
    *number = value;
    return true;
  }

  bool SkipSpaces() {
    const size_t size = rest_.size();
    while (!rest_.empty() && absl::ascii_isspace(rest_.front())) rest_.remove_prefix(1);
    return rest_.size() < size;
  }

  std::string_view rest_;
  int64_t time_us_ = 0;
};

}  // namespace

std::optional<int64_t> ParseTimeUs(std::string_view text) { return DatetimeParser(text).Parse(); }

}  // namespace vectron
