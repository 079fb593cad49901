#include "shard/fields/text_postings.h"

#include <string>

#include "base/budget.h"

namespace vectron::shard {

bool TextPostings::Add(std::string_view string, GrowthGuard* guard) {
  // Estimated memory for a new token's posting list, a bitmap with one element.
  constexpr size_t kBytesPerToken = 128;
  const uint32_t string_number = string_count_++;
  bool fits = ChargeWork(string.size() * work::kTokenizedByte);
  analyzer_->ForEachToken(string, TextAnalyzer::Role::kDocument, [&](std::string_view token) {
    if (!fits) return;
    if (const auto it = postings_.find(token); it != postings_.end()) {
      fits = guard->Admit(sizeof(string_number));
      return it->second.add(string_number);
    }
    // An Abseil hash table doubles its capacity when it is 7/8 full.
    const size_t capacity = postings_.capacity();
    const size_t new_slots = postings_.size() >= capacity - capacity / 8 ? 2 * capacity : 0;
    fits = guard->Admit(kBytesPerToken + token.size() + new_slots * sizeof(*postings_.begin()));
    if (fits) postings_[std::string(token)].add(string_number);
  });
  return fits;
}

::Roaring TextPostings::Find(const MatchText& match) const {
  const bool is_any = match.kind == MatchText::Kind::kAny;
  ::Roaring found;
  for (size_t i = 0; i < match.tokens.size(); ++i) {
    const auto it = postings_.find(match.tokens[i]);
    if (it == postings_.end()) {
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
  const auto it = postings_.find(token);
  return it == postings_.end() ? ::Roaring() : it->second;
}

}  // namespace vectron::shard
