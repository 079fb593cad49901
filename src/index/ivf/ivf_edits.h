#pragma once

#include <cstddef>
#include <functional>
#include <memory>
#include <span>
#include <utility>
#include <vector>

#include "base/error.h"
#include "index/common/live_numbers.h"
#include "index/common/vector_source.h"

namespace vectron::index {

// A payload edit gives a point a new number, but its vector stays in the lists under the old one,
// which is called its *member*. This table translates between the two, until the edits are so many
// that IvfUpdater::Renumber replaces all their members in one pass (ADR 96).
//
// Immutable. It consists of a few sorted runs, which copies share, so each read view has its own.
class IvfEdits {
 public:
  struct Edit {
    Number member = 0;
    Number number = 0;  // Always higher.
  };

  bool empty() const { return runs_.empty(); }
  // A point that was edited several times may count more than once.
  size_t size() const;
  size_t memory_bytes() const { return 2 * size() * sizeof(Edit); }

  // These return their argument if its point has not been edited.
  Number NumberOf(Number member) const;
  Number MemberOf(Number number) const;
  // Returns the members of those of the live `numbers` that have been edited.
  std::vector<Number> MembersOf(const NumberSet& numbers) const;
  // Returns the last edit of each member, in the order of the numbers.
  std::vector<Edit> All() const;

  // Returns this table with `edits`, whose numbers must ascend, and be higher than all earlier
  // ones.
  IvfEdits With(std::vector<Edit> edits) const;
  // Returns what remains once the members have the numbers of `earlier`, a version of this table.
  IvfEdits After(const IvfEdits& earlier) const;

 private:
  // Both vectors have the same edits, with at most one for each member.
  struct Run {
    std::vector<Edit> by_number;
    std::vector<Edit> by_member;
  };

  static std::shared_ptr<const Run> Merge(const Run& older, const Run& newer);

  std::vector<std::shared_ptr<const Run>> runs_;  // Oldest and largest first. None is empty.
};

// Says which members are dead. `live` may be out of date, but `edits` must be at least as new.
struct LiveMembers {
  bool IsKnownDead(Number member) const {
    return IsDeadNumber(member) && IsDeadNumber(edits.NumberOf(member));
  }
  bool IsDeadNumber(Number number) const { return number < live.end() && !live.Contains(number); }

  const LiveNumbers& live;
  const IvfEdits edits;
};

// Reads vectors by their members. Thread-safe.
class MemberVectors final : public VectorSource {
 public:
  // `source` must outlive this object. Once it lacks a number because of an edit, `newest_edits`
  // must return that edit. A vector is then found even if its point is edited during the read.
  MemberVectors(const VectorSource* source, std::function<IvfEdits()> newest_edits)
      : source_(*source), newest_edits_(std::move(newest_edits)) {}

  Status Read(std::span<Request> requests) const override;

 private:
  const VectorSource& source_;
  const std::function<IvfEdits()> newest_edits_;
};

}  // namespace vectron::index
