#pragma once

#include <cstddef>
#include <cstdint>
#include <memory>
#include <roaring/roaring.hh>
#include <string_view>
#include <utility>

#include "base/string_map.h"
#include "model/payload/filter.h"
#include "model/payload/index.h"
#include "model/text/text_analyzer.h"
#include "shard/fields/growth_guard.h"

namespace vectron::shard {

// An inverted index that maps each token to the strings that contain it. All strings are tokenized
// by the same analyzer when they are added, so text filters need not tokenize them again. Strings
// are identified by numbers, which are assigned from 0 in the order of insertion.
//
// Concurrent reads are safe; writes require external synchronization.
class TextPostings {
 public:
  explicit TextPostings(std::shared_ptr<const TextAnalyzer> analyzer)
      : analyzer_(std::move(analyzer)) {}

  // Returns true if `match` uses the same analyzer settings.
  bool HasSameAnalyzer(const MatchText& match) const {
    return match.analyzer != nullptr && match.analyzer->analysis() == analyzer_->analysis();
  }
  const std::shared_ptr<const TextAnalyzer>& analyzer() const { return analyzer_; }
  // Adds a string under the next unused number. Returns false if `guard` does not allow the index
  // to grow (see GrowthGuard::Admit), which leaves the index incomplete.
  [[nodiscard]] bool Add(std::string_view string, GrowthGuard* guard);
  // Returns the strings that contain every token of `match`, in any order. If `match.kind`
  // is kAny, returns the strings that contain at least one of its tokens.
  ::Roaring Find(const MatchText& match) const;
  // Returns the strings that contain `token`.
  ::Roaring FindToken(std::string_view token) const;

 private:
  std::shared_ptr<const TextAnalyzer> analyzer_;
  uint32_t string_count_ = 0;
  StringMap<::Roaring> postings_;  // Token -> string numbers.
};

}  // namespace vectron::shard
