#pragma once

#include <absl/functional/any_invocable.h>

#include <atomic>
#include <coroutine>
#include <exception>
#include <memory>
#include <optional>
#include <type_traits>
#include <utility>

#include "base/error.h"

// Coroutines for operations that make several asynchronous calls in sequence (ADR 2):
//
//   Task<uint64_t> CountPoints(DataGateway* gateway, std::string collection) {
//     const auto count = [&](auto done) { gateway->Count(collection, {}, {}, std::move(done)); };
//     VECTRON_CO_ASSIGN_OR_RETURN(CountResult result, co_await AwaitCall<CountResult>(count));
//     co_return result.count;
//   }
//
//   CountPoints(gateway, "books").Start(std::move(callback));
//
// Rules:
// - Take parameters by value. A reference is safe only if the caller awaits the task at once.
// - A coroutine may continue on another thread, so it must not hold a lock, a BudgetScope or an
//   epoch guard across a co_await.
// - The CMake target must depend on vectron_coroutines. scripts/check-style enforces this rule and
//   the previous one.

namespace vectron {
namespace task_internal {

template <typename T>
using Result = std::conditional_t<std::is_void_v<T>, Status, StatusOr<T>>;

// Call only while an exception is being handled. Running out of memory is the likely cause.
inline Status CurrentExceptionAsStatus() noexcept {
  try {
    throw;
  } catch (const std::exception& error) {
    return Internal(error.what());
  }
}

// A call on which a coroutine waits. The coroutine continues once both the call has returned and
// its callback has run, on the thread where the later of the two happened.
template <typename T>
class PendingCall {
 public:
  bool await_ready() const noexcept { return false; }
  Result<T> await_resume() { return *std::move(result_); }

 protected:
  absl::AnyInvocable<void(Result<T>)> MakeCallback(std::coroutine_handle<> coroutine) {
    coroutine_ = coroutine;
    return Continuation(this);
  }

  // Called once when the call returns, and once when its callback runs or is dropped. Returns true
  // if the caller must continue the coroutine. Otherwise, this object may no longer exist.
  bool Arrive() {
    if (!has_one_arrived_.exchange(true, std::memory_order_acq_rel)) return false;
    if (!exception_.ok()) result_.emplace(exception_);
    if (result_.has_value()) return true;
    std::exchange(coroutine_, nullptr).destroy();
    return false;
  }

  Status exception_;  // Set if the call threw one.

 private:
  class Continuation {
   public:
    explicit Continuation(PendingCall* call) : call_(call) {}
    Continuation(Continuation&& other) noexcept : call_(std::exchange(other.call_, nullptr)) {}
    ~Continuation() {
      if (call_ != nullptr) Finish();
    }

    void operator()(Result<T> result) {
      call_->result_.emplace(std::move(result));
      Finish();
    }

   private:
    void Finish() {
      PendingCall* const call = std::exchange(call_, nullptr);
      if (call->Arrive()) std::exchange(call->coroutine_, nullptr).resume();
    }

    PendingCall* call_;
  };

  std::coroutine_handle<> coroutine_;
  std::optional<Result<T>> result_;
  std::atomic<bool> has_one_arrived_{false};
};

template <typename T, typename Call>
class [[nodiscard]] CallAwaiter : public PendingCall<T> {
 public:
  explicit CallAwaiter(Call call) : call_(std::move(call)) {}

  // Not inlined, so that the compiler cannot keep its locals in a frame that may have been
  // destroyed.
  [[gnu::noinline]] bool await_suspend(std::coroutine_handle<> coroutine) noexcept {
    try {
      call_(this->MakeCallback(coroutine));
    } catch (...) {
      this->exception_ = CurrentExceptionAsStatus();
    }
    return !this->Arrive();
  }

 private:
  Call call_;
};

}  // namespace task_internal

// `co_await AwaitCall<T>(call)` runs call(done) with a Callback<T>, and evaluates to the
// StatusOr<T> that `done` receives. Without T, `done` receives a Status.
//
// The coroutine does not continue before `call` has returned. So `call` may use the coroutine's
// variables to the end, and a loop over calls that complete at once does not grow the stack.
//
// If `done` is destroyed without being called, for example by a queue that has stopped, the
// coroutine is destroyed too, and so is the callback that was passed to Task::Start.
template <typename T = void, typename Call>
task_internal::CallAwaiter<T, Call> AwaitCall(Call call) {
  return task_internal::CallAwaiter<T, Call>(std::move(call));
}

// A coroutine whose result is a StatusOr<T>, or a Status without T. It does not run until it is
// started or awaited, and then owns itself. An exception becomes an INTERNAL error. Not
// thread-safe.
template <typename T = void>
class [[nodiscard]] Task {
 public:
  using Result = task_internal::Result<T>;
  using Done = absl::AnyInvocable<void(Result)>;
  class promise_type;

  Task(Task&& other) noexcept : coroutine_(std::exchange(other.coroutine_, nullptr)) {}
  ~Task() {
    if (coroutine_) coroutine_.destroy();
  }

  // Runs the coroutine on this thread until it has to wait. `done` receives its result after its
  // variables and parameters have been destroyed.
  void Start(Done done) && {
    coroutine_.promise().done_ = std::move(done);
    std::exchange(coroutine_, nullptr).resume();
  }

  auto operator co_await() && {
    return AwaitCall<T>([this](Done done) { std::move(*this).Start(std::move(done)); });
  }

 private:
  using Handle = std::coroutine_handle<promise_type>;

  explicit Task(Handle coroutine) : coroutine_(coroutine) {}

  Handle coroutine_;
};

template <typename T>
class Task<T>::promise_type {
 public:
  struct FinalAwaiter : std::suspend_always {
    [[gnu::noinline]] void await_suspend(Handle coroutine) noexcept {
      Done done = std::move(coroutine.promise().done_);
      Result result = *std::move(coroutine.promise().result_);
      coroutine.destroy();
      done(std::move(result));
    }
  };

  Task get_return_object() { return Task(Handle::from_promise(*this)); }
  std::suspend_always initial_suspend() noexcept { return {}; }
  FinalAwaiter final_suspend() noexcept { return {}; }
  void return_value(Result result) { result_.emplace(std::move(result)); }
  void unhandled_exception() noexcept {
    result_.emplace(task_internal::CurrentExceptionAsStatus());
  }

 private:
  friend class Task;

  Done done_;
  std::optional<Result> result_;
};

// Starts operation->Run(), and keeps `operation` alive until `done` has been called.
template <typename Operation, typename Done>
void StartOwned(std::unique_ptr<Operation> operation, Done done) {
  auto task = operation->Run();
  std::move(task).Start([operation = std::move(operation),
                         done = std::move(done)](auto result) mutable { done(std::move(result)); });
}

}  // namespace vectron

// VECTRON_RETURN_IF_ERROR and VECTRON_ASSIGN_OR_RETURN for coroutines.
#define VECTRON_CO_RETURN_IF_ERROR(expression)            \
  do {                                                    \
    ::absl::Status vectron_status_ = (expression);        \
    if (!vectron_status_.ok()) co_return vectron_status_; \
  } while (false)

#define VECTRON_CO_ASSIGN_OR_RETURN(lhs, expression) \
  VECTRON_CO_ASSIGN_OR_RETURN_IMPL(VECTRON_CONCAT(vectron_statusor_, __LINE__), lhs, expression)
#define VECTRON_CO_ASSIGN_OR_RETURN_IMPL(statusor, lhs, expression) \
  auto statusor = (expression);                                     \
  if (!statusor.ok()) co_return std::move(statusor).status();       \
  lhs = *std::move(statusor)
