#pragma once

#include <atomic>
#include <cstddef>
#include <cstdint>
#include <memory>
#include <utility>

#include "base/clock.h"
#include "base/error.h"
#include "base/fair_share.h"

// Accounting of the work and memory that a request uses (ADR 49). To "charge" work or memory is to
// count it against the request's limits.

namespace vectron {

// Costs in work units. A unit corresponds to roughly one nanosecond of CPU time, but work is
// computed from these fixed costs and never timed. Applying a Raft entry charges nothing, so the
// costs and the places that charge them can change between releases.
namespace work {
inline constexpr uint64_t kStep = 8;        // visit a JSON value or a polygon edge
inline constexpr uint64_t kLookup = 64;     // test a value, or look up or insert a key
inline constexpr uint64_t kRecord = 1'024;  // read a record from the store, excluding its bytes
inline constexpr uint64_t kParsedByte = 2;  // scan a byte of JSON or text
inline constexpr uint64_t kTokenizedByte = 16;
// The cost of computing the distance between two vectors of `size` components.
constexpr uint64_t DistanceCost(size_t size) { return kStep + size / 4; }
}  // namespace work

// The memory that simdjson's document takes per byte of JSON, in the worst case.
inline constexpr size_t kJsonDocumentBytesPerByte = 10;

// Memory shared by all requests in flight in a process, in bytes. Thread-safe.
class RequestMemoryPool final : public FairShare {
 public:
  explicit RequestMemoryPool(size_t bytes_max) : FairShare(bytes_max, /*small_max=*/256 << 10) {}
};

// The resource limits and usage of one request. Work accumulates; memory is held by MemoryCharge
// objects and returned when they are destroyed. Thread-safe.
class Budget {
 public:
  struct Options {
    uint64_t work_max = UINT64_MAX;
    size_t memory_bytes_max = SIZE_MAX;
    std::shared_ptr<RequestMemoryPool> pool = nullptr;
    const Clock* clock = nullptr;  // required with a deadline
    Deadline deadline = kNoDeadline;
    const std::atomic<bool>* cancelled = nullptr;  // must outlive all calls to Check
    ClientId client = {};                          // whose share of `pool` the request uses
  };

  explicit Budget(Options options);

  // OK while the request may continue; otherwise LIMIT_EXCEEDED, CANCELLED or DEADLINE_EXCEEDED.
  Status Check() const;

  void AddWork(uint64_t units) { work_used_.fetch_add(units, std::memory_order_relaxed); }
  // LIMIT_EXCEEDED once more work was added than allowed.
  Status CheckWork() const;
  uint64_t work_used() const { return work_used_.load(std::memory_order_relaxed); }
  uint64_t work_left() const;
  size_t memory_bytes_left() const;

 private:
  friend class MemoryCharge;

  Status Reserve(size_t bytes);
  void Release(size_t bytes);

  Options options_;
  std::atomic<uint64_t> work_used_{0};
  std::atomic<size_t> memory_bytes_{0};
};

// Sets the budget that the current thread charges, so that inner loops need no budget parameter.
// Scopes nest, and only the innermost is charged. A null budget is unlimited.
//
// Once ChargeWork has returned false, all later calls in the scope also return false. Its callers
// may then stop early and leave an incomplete result. The creator of a scope must therefore call
// CheckBudget before using anything computed in the scope. For the same reason, data that outlives
// the request must not be built inside a scope.
class BudgetScope {
 public:
  explicit BudgetScope(Budget* budget);
  ~BudgetScope();
  BudgetScope(const BudgetScope&) = delete;
  BudgetScope& operator=(const BudgetScope&) = delete;

 private:
  friend class MemoryCharge;
  friend bool ChargeWork(uint64_t units);
  friend Status CheckBudget();

  // The number of work units between two checks of the clock and the cancellation flag.
  static constexpr uint64_t kWorkPerCheck = 100'000;

  bool Flush();

  static inline thread_local BudgetScope* current_ = nullptr;

  Budget* const budget_;
  BudgetScope* const outer_;
  uint64_t unflushed_work_ = 0;
  Status status_;
};

// Charges `units` to the work budget of the current BudgetScope, if there is one. Returns false if
// the request must stop; CheckBudget then returns the reason. Cheap enough for inner loops.
inline bool ChargeWork(uint64_t units) {
  BudgetScope* const scope = BudgetScope::current_;
  if (scope == nullptr) return true;
  scope->unflushed_work_ += units;
  return scope->unflushed_work_ < BudgetScope::kWorkPerCheck ? scope->status_.ok() : scope->Flush();
}

// Calls Budget::Check on the Budget of the current BudgetScope. Returns OK if there is none.
Status CheckBudget();

// ChargeWork for callers that return a Status.
inline Status ChargeWorkOrFail(uint64_t units) {
  return ChargeWork(units) ? OkStatus() : CheckBudget();
}

// Runs `body`, which returns a Status or StatusOr, in a BudgetScope for `budget`. If Budget::Check
// fails before or after the call, returns that error instead of the result.
template <typename Body>
auto RunWithBudget(Budget* budget, Body&& body) -> decltype(body()) {
  const BudgetScope scope(budget);
  VECTRON_RETURN_IF_ERROR(CheckBudget());
  auto result = body();
  VECTRON_RETURN_IF_ERROR(CheckBudget());
  return result;
}

// An RAII reservation of memory from a budget. Give it the same lifetime as the data that it
// accounts for. Thread-safe.
class MemoryCharge {
 public:
  // Reserves from the memory budget of the current BudgetScope, and must not outlive that scope.
  MemoryCharge();
  // A null budget is unlimited.
  explicit MemoryCharge(std::shared_ptr<Budget> budget)
      : owner_(std::move(budget)), budget_(owner_.get()) {}
  ~MemoryCharge() { Release(); }

  // Reserves `bytes` more, or reserves nothing and fails: with LIMIT_EXCEEDED if the request would
  // exceed its memory budget, or with OVERLOADED if its client's share of the pool is used up.
  Status Add(size_t bytes);
  void Release();

  size_t bytes() const { return bytes_.load(std::memory_order_relaxed); }
  Budget* budget() const { return budget_; }

 private:
  const std::shared_ptr<Budget> owner_;
  Budget* const budget_;
  std::atomic<size_t> bytes_{0};
};

}  // namespace vectron
