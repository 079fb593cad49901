#include "shard/fields/text_postings.h"

#include <string>

#include "common/budget.h"

namespace vectron::shard {

void TextPostings::Add(std::string_view string) {
  const uint32_t number = string_count_++;
  analyzer_->ForEachToken(string, TextAnalyzer::Role::kStored, [&](std::string_view token) {
    const auto it = having_.find(token);
    (it != having_.end() ? it->second : having_[std::string(token)]).add(number);
  });
}

::Roaring TextPostings::Find(const MatchText& match) const {
  const bool is_any = match.kind == MatchText::Kind::kAny;
  ::Roaring found;
  for (size_t i = 0; i < match.tokens.size(); ++i) {
    const auto it = having_.find(match.tokens[i]);
    if (it == having_.end()) {
      if (is_any) continue;
      return {};
    }
    if (!ChargeWork(work::kLookup + found.getSizeInBytes())) break;
    if (is_any || i == 0) {
      found |= it->second;
    } else {
      found &= it->second;
    }
  }
  return found;
}

::Roaring TextPostings::FindToken(std::string_view token) const {
  const auto it = having_.find(token);
  return it == having_.end() ? ::Roaring() : it->second;
}

}  // namespace vectron::shard
