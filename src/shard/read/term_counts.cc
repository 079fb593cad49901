#include "shard/read/term_counts.h"

#include <map>
#include <optional>
#include <string>
#include <vector>

#include "base/budget.h"
#include "base/string_map.h"
#include "index/postings/terms.h"

namespace vectron::shard {
namespace {

// Returns the first tokens in one scope that match `pattern`, in any segment.
StatusOr<std::vector<std::string>> FindTokens(const index::Postings& postings,
                                              const index::PostingCounter& counter,
                                              const std::string& scope,
                                              const TermPattern& pattern) {
  std::vector<index::TermCursor> cursors;
  for (const index::SegmentPtr& segment : postings.segments()) {
    cursors.emplace_back(segment.get()).Seek(scope);
  }
  const std::string end = scope + index::LengthTerm(0);
  std::string target;
  const auto seek = [&] {
    std::string_view least = end;
    for (index::TermCursor& cursor : cursors) {
      if (cursor.valid() && cursor.term() < target) cursor.Next();
      if (cursor.valid() && cursor.term() < target) cursor.Seek(target);
      if (cursor.valid() && cursor.term() < least) least = cursor.term();
    }
    return least;
  };
  // The words of deleted points must not use up the matches of a prefix.
  const std::string prefix = scope + pattern.text;
  const auto skips = [&](std::string_view term) {
    if (pattern.edits_max > 0 || !term.starts_with(prefix) || term == end) return false;
    for (size_t i = 0; i < cursors.size(); ++i) {
      if (!cursors[i].valid() || cursors[i].term() != term) continue;
      const index::SegmentList list{postings.segments()[i].get(), nullptr, cursors[i].list()};
      if (counter.Count({&list, 1}) > 0) return false;
    }
    return ChargeWork(work::kRecord);
  };
  std::vector<std::string> tokens =
      FindTerms(pattern, [&](std::string_view from) -> std::optional<std::string_view> {
        target.assign(scope).append(from);
        std::string_view least = seek();
        for (; skips(least); least = seek()) target.assign(least).push_back('\0');
        if (least == end) return std::nullopt;
        return least.substr(scope.size());
      });
  for (const index::TermCursor& cursor : cursors) VECTRON_RETURN_IF_ERROR(cursor.status());
  VECTRON_RETURN_IF_ERROR(ChargeWorkOrFail(work::kLookup));
  return tokens;
}

}  // namespace

StatusOr<AggregationResult> CountTerms(const TermAggregation& spec, const index::Postings& postings,
                                       const index::PostingCounter& counter,
                                       std::string_view tenant) {
  VECTRON_ASSIGN_OR_RETURN(const auto scopes, index::ScopesOf(postings, tenant));
  AggregationResult result;
  std::map<std::string, uint64_t> counts;
  MemoryCharge memory;
  for (const std::string& scope : scopes) {
    const auto count = [&](const std::string& term) -> StatusOr<uint64_t> {
      VECTRON_ASSIGN_OR_RETURN(const auto lists, postings.Find(scope + term));
      return counter.Count(lists);
    };
    VECTRON_ASSIGN_OR_RETURN(const uint64_t point_count, count(""));
    if (point_count == 0) continue;
    result.point_count += point_count;
    for (int bit = 0; bit < index::kLengthBits; ++bit) {
      VECTRON_ASSIGN_OR_RETURN(const uint64_t with_bit, count(index::LengthTerm(bit)));
      result.length_sum += with_bit << bit;
    }
    StringSet terms(spec.terms.begin(), spec.terms.end());
    for (const TermPattern& pattern : spec.patterns) {
      VECTRON_ASSIGN_OR_RETURN(const auto tokens, FindTokens(postings, counter, scope, pattern));
      terms.insert(tokens.begin(), tokens.end());
    }
    for (const std::string& term : terms) {
      VECTRON_ASSIGN_OR_RETURN(const uint64_t with_term, count(term));
      if (with_term == 0) continue;
      const auto [entry, is_new] = counts.emplace(term, 0);
      entry->second += with_term;
      if (is_new) VECTRON_RETURN_IF_ERROR(memory.Add(2 * (sizeof(*entry) + term.size())));
    }
  }
  result.counts.assign(counts.begin(), counts.end());
  return result;
}

}  // namespace vectron::shard
