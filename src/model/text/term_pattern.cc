#include "model/text/term_pattern.h"

#include <algorithm>
#include <numeric>
#include <utility>

#include "base/budget.h"
#include "model/text/unicode.h"

namespace vectron {
namespace {

// Computes the edit distances between a word and the prefixes of a term, one row per character.
class EditMatcher {
 public:
  explicit EditMatcher(const TermPattern& pattern) : edits_max_(pattern.edits_max) {
    for (std::string_view rest = pattern.text; !rest.empty();) {
      characters_.push_back(FirstCharacters(rest, 1));
      word_.push_back(ConsumeCodePoint(&rest));
    }
  }

  // Returns the distance if `term` matches. Sets `next` to a lower bound of the later matches.
  std::optional<uint32_t> Match(std::string_view term, std::string* next) {
    row_.resize(word_.size() + 1);
    std::iota(row_.begin(), row_.end(), 0);
    uint32_t limit = edits_max_;
    int32_t previous = -1;
    for (std::string_view rest = term; !rest.empty();) {
      const size_t offset = term.size() - rest.size();
      const int32_t c = ConsumeCodePoint(&rest);
      if (offset == 0 && (word_.empty() || c != word_[0])) limit = 1;
      if (AddRow(c, std::exchange(previous, c)) <= limit) continue;
      SkipTo(term.substr(0, offset), term.substr(offset), limit, next);
      return std::nullopt;
    }
    next->assign(term).push_back('\0');
    return row_.back() <= limit ? std::optional(row_.back()) : std::nullopt;
  }

 private:
  // Returns the minimum of the new row.
  uint32_t AddRow(int32_t c, int32_t previous) {
    ChargeWork(word_.size() * work::kParsedByte);
    second_last_.swap(last_);
    last_ = row_;
    ++row_[0];
    for (size_t i = 1; i <= word_.size(); ++i) {
      row_[i] = std::min({last_[i] + 1, row_[i - 1] + 1, last_[i - 1] + (word_[i - 1] != c)});
      if (i > 1 && previous >= 0 && word_[i - 1] == previous && word_[i - 2] == c) {
        row_[i] = std::min(row_[i], second_last_[i - 2] + 1);
      }
    }
    return *std::min_element(row_.begin(), row_.end());
  }

  // `prefix` has used up the edits, so only a character of the word can follow it: the one after
  // a part of the word that is within the limit. `last_` has the distances of `prefix`.
  void SkipTo(std::string_view prefix, std::string_view rejected, uint32_t limit,
              std::string* next) const {
    std::string_view best = "\xff";  // Greater than any UTF-8 text.
    for (size_t i = 0; i < characters_.size(); ++i) {
      if (last_[i] <= limit && characters_[i] > rejected) best = std::min(best, characters_[i]);
    }
    next->assign(prefix).append(best);
  }

  const uint32_t edits_max_;
  std::vector<int32_t> word_;
  std::vector<std::string_view> characters_;  // The same, in UTF-8.
  std::vector<uint32_t> row_, last_, second_last_;
};

}  // namespace

std::optional<uint32_t> MatchTerm(const TermPattern& pattern, std::string_view term) {
  if (pattern.edits_max == 0) {
    return term.starts_with(pattern.text) ? std::optional<uint32_t>(0) : std::nullopt;
  }
  std::string next;
  return EditMatcher(pattern).Match(term, &next);
}

std::vector<std::string> FindTerms(const TermPattern& pattern, SeekTerm seek) {
  std::vector<std::string> matches;
  EditMatcher matcher(pattern);
  const bool is_prefix = pattern.edits_max == 0;
  std::string from = is_prefix ? pattern.text : "";
  while (matches.size() < kPatternMatchesMax) {
    const std::optional<std::string_view> term = seek(from);
    if (!term.has_value() || !ChargeWork(work::kRecord)) break;
    if (is_prefix && !term->starts_with(pattern.text)) break;
    if (is_prefix || matcher.Match(*term, &from).has_value()) matches.emplace_back(*term);
    if (is_prefix) from = matches.back() + '\0';
  }
  return matches;
}

}  // namespace vectron
