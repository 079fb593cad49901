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

// Inverted index from tokens to strings for one analyzer, so that each string is tokenized once
// instead of by every filter. Strings are numbered from 0.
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
  // Adds the next string. Returns false if `guard` rejects the growth; the postings are then
  // incomplete.
  [[nodiscard]] bool Add(std::string_view string, GrowthGuard* guard);
  // Returns the strings that contain all of the tokens (any, for kAny), ignoring token order.
  ::Roaring Find(const MatchText& match) const;
  // Returns the strings that contain `token`.
  ::Roaring FindToken(std::string_view token) const;

 private:
  std::shared_ptr<const TextAnalyzer> analyzer_;
  uint32_t string_count_ = 0;
  StringMap<::Roaring> postings_;  // Token -> string numbers.
};

}  // namespace vectron::shard
