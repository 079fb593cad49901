#pragma once

#include <string>

#include "base/error.h"
#include "index/postings/postings.h"
#include "index/postings/terms.h"
#include "model/payload/filter.h"

namespace vectron::shard {

// Evaluates predicates on the terms of one scope of an index (index/terms.h). Each call adds the
// matching numbers to `found`, whether they are live or not. It fails if a page cannot be read or
// the current request's work budget runs out.
class ValueLookup {
 public:
  ValueLookup(const index::Postings* postings, std::string scope, index::NumberSet* found)
      : postings_(*postings), scope_(std::move(scope)), found_(*found) {}

  // A MatchText that uses tokens needs a TEXT index, and any other predicate a VALUES index. For a
  // phrase, this finds all points that have its tokens.
  Status Add(const ValuePredicate& predicate);
  // The points whose field exists, and has a number of values within `bounds`.
  Status AddCounts(const Bounds<uint64_t>& bounds);
  Status AddNulls();
  Status AddTerm(const std::string& term);

 private:
  Status AddMatches(const MatchValues& match);
  Status AddMatches(const MatchText& match);
  Status AddMatches(const NumberRange& range);
  Status AddMatches(const TimeRange& range);
  template <typename Area>
  Status AddMatches(const Area& area);
  Status AddExcept(const MatchValues& match);
  Status AddTokens(const MatchText& match);
  template <typename Value, typename Bound>
  Status AddRange(index::ValueTag tag, const Bounds<Bound>& bounds);

  // `accepts` gets the terms that start with `prefix`, without their scope and tag.
  Status AddIf(const std::string& prefix, absl::FunctionRef<bool(std::string_view)> accepts);

  const index::Postings& postings_;
  const std::string scope_;
  index::NumberSet& found_;
};

}  // namespace vectron::shard
