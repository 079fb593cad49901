#pragma once

#include <cstddef>
#include <cstdint>
#include <memory>
#include <roaring/roaring.hh>
#include <string_view>
#include <utility>

#include "common/payload/filter.h"
#include "common/payload/index.h"
#include "common/string_map.h"
#include "common/text/text_analyzer.h"
#include "shard/fields/growth_guard.h"

namespace vectron::shard {

// Which strings have which tokens, so that each is cut into them once and not by every filter. For
// one way to do so. Strings are numbered from 0 on.
//
// Thread-safety: that of a container.
class TextPostings {
 public:
  explicit TextPostings(std::shared_ptr<const TextAnalyzer> analyzer)
      : analyzer_(std::move(analyzer)) {}

  // Whether its texts are read in this way.
  bool IsFor(const MatchText& match) const {
    return match.analyzer != nullptr && match.analyzer->analysis() == analyzer_->analysis();
  }
  const std::shared_ptr<const TextAnalyzer>& analyzer() const { return analyzer_; }
  // Adds the next string. False if `guard` refused; the postings are then incomplete.
  [[nodiscard]] bool Add(std::string_view string, GrowthGuard* guard);
  // The strings that have all of the tokens, or one for kAny. Ignores their order.
  ::Roaring Find(const MatchText& match) const;
  // The strings that have this token.
  ::Roaring FindToken(std::string_view token) const;

 private:
  std::shared_ptr<const TextAnalyzer> analyzer_;
  uint32_t string_count_ = 0;
  StringMap<::Roaring> having_;  // by token
};

}  // namespace vectron::shard
