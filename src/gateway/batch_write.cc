#include "gateway/batch_write.h"

#include <fmt/format.h>

#include <atomic>
#include <memory>
#include <utility>

#include "gateway/catalog_snapshot.h"
#include "gateway/embedding/text_embedding.h"
#include "gateway/filtered_write.h"
#include "gateway/merge.h"
#include "gateway/partial_write.h"

namespace vectron::gateway {
namespace {

struct Batch {
  DataGateway* gateway = nullptr;
  std::string collection;
  BatchRequest request;
  RequestOptions options;
  Callback<BatchResult> done;
  CallbackWrapper wrap_callback;
  BatchResult result = {};
  uint64_t changed_count = 0;
  ResultMemory embedding_memory = nullptr;

  void RecordResult(StatusOr<MergedWriteResult> written) {
    result.status = written.ok() ? written->status : written.status();
    // Even if `written->status` is an error, part of the write may have been committed.
    if (written.ok()) {
      MergeSessionToken(written->token, &result.token);
      changed_count += written->changed_count;
    }
    if (result.status.ok()) {
      result.done.push_back(*std::move(written));
    } else if (!result.done.empty()) {
      result.status = PartialWriteError(
          result.status,
          fmt::format("operations[{}] (earlier operations were applied)", result.done.size()),
          changed_count);
    }
  }
};

// Runs the remaining writes one after another. If a write completes before RunWrite returns, the
// loop starts the next write, which avoids recursing once per write. If it completes later, its
// callback calls ContinueBatch again. The loop and the callback both set `returned_or_completed`,
// and whichever sets it second continues the batch.
void ContinueBatch(const std::shared_ptr<Batch>& batch) {
  BatchResult& result = batch->result;
  while (result.status.ok() && result.done.size() < batch->request.writes.size()) {
    const auto returned_or_completed = std::make_shared<std::atomic<bool>>(false);
    Callback<MergedWriteResult> on_written =
        [batch, returned_or_completed](StatusOr<MergedWriteResult> written) {
          batch->RecordResult(std::move(written));
          if (returned_or_completed->exchange(true)) ContinueBatch(batch);
        };
    if (batch->wrap_callback) on_written = batch->wrap_callback(std::move(on_written));
    WriteRequest& write = batch->request.writes[result.done.size()];
    RequestOptions options = batch->options;
    DetachFromClient(&options);
    // A write by filter must know when the client has left.
    if (!write.filter.empty()) options.cancelled = batch->options.cancelled;
    RunWrite(batch->gateway, batch->collection, std::move(write), std::move(options),
             std::move(on_written));
    if (!returned_or_completed->exchange(true)) return;
  }
  batch->done(std::move(result));
}

void StartBatch(const std::shared_ptr<Batch>& batch) {
  BatchRequest& request = batch->request;
  if (request.writes.empty()) return ContinueBatch(batch);
  request.must_be_atomic |= request.aborts_on_failed_condition;
  WriteOp op = AtomicBatch{request.must_be_atomic ? std::move(request.writes) : request.writes,
                           request.aborts_on_failed_condition};
  Callback<MergedWriteResult> on_written = [batch](StatusOr<MergedWriteResult> written) {
    const Status& status = written.ok() ? written->status : written.status();
    if (ReasonOf(status) == Reason::kNotAtomic && !batch->request.must_be_atomic)
      return ContinueBatch(batch);
    BatchResult result{.status = status, .is_atomic = true};
    if (status.ok()) {
      result.token = written->token;
      for (const uint64_t count : written->step_counts)
        result.done.push_back({.changed_count = count, .token = result.token});
    }
    batch->done(std::move(result));
  };
  if (batch->wrap_callback) on_written = batch->wrap_callback(std::move(on_written));
  batch->gateway->Write(batch->collection, std::move(op), batch->options, std::move(on_written));
}

}  // namespace

void RunWrite(DataGateway* gateway, std::string collection, WriteRequest request,
              RequestOptions options, Callback<MergedWriteResult> done) {
  if (!request.tenants.empty()) options.tenants = request.tenants;
  std::vector<TextSlot> slots;
  TakeTexts(&request.op, options.tenants, &slots);
  if (!slots.empty()) {
    // The slots point into the request's points, which stay in place when the request is moved.
    auto write = [=, request = std::move(request),
                  done = std::move(done)](StatusOr<EmbedResult> embedded) mutable {
      if (!embedded.ok()) return done(embedded.status());
      options.embedding_models = std::move(embedded->models);
      RunWrite(gateway, std::move(collection), std::move(request), std::move(options),
               [memory = embedded->memory, done = std::move(done)](
                   StatusOr<MergedWriteResult> result) mutable { done(std::move(result)); });
    };
    return gateway->Embed(std::move(collection), std::move(slots), TextRole::kDocument,
                          std::move(options), std::move(write));
  }
  if (request.filter.empty()) {
    return gateway->Write(std::move(collection), std::move(request.op), std::move(options),
                          std::move(done));
  }
  if (options.write_session.session != 0) {
    return done(InvalidArgument(
        "a write by filter cannot use a write session: it is not applied exactly once"));
  }
  if (options.origin == RequestOptions::Origin::kClient) {
    done = gateway->OnWriteByFilter(collection, request.op, std::move(done));
  }
  WriteByFilter(gateway, std::move(collection), std::move(request.op), std::move(request.filter),
                std::move(options), std::move(done));
}

void RunWrites(DataGateway* gateway, std::string collection, BatchRequest request,
               RequestOptions options, Callback<BatchResult> done, CallbackWrapper wrap_callback) {
  options.write_session = {};
  // All writes of the batch use the same version of the collection's metadata. The version is fixed
  // once a shard or the placement driver has confirmed that it is current.
  EnsureCatalogSnapshot(CatalogSnapshot::Pin::kAfterFirstConfirmation, &options.catalog);
  const auto batch =
      std::make_shared<Batch>(Batch{gateway, std::move(collection), std::move(request),
                                    std::move(options), std::move(done), std::move(wrap_callback)});
  std::vector<TextSlot> slots;
  for (WriteRequest& write : batch->request.writes)
    TakeTexts(&write.op, write.tenants.empty() ? batch->options.tenants : write.tenants, &slots);
  if (slots.empty()) return StartBatch(batch);
  // The writes must not use a snapshot that was taken before the wait for the provider.
  RequestOptions embed_options = batch->options;
  embed_options.catalog = nullptr;
  gateway->Embed(batch->collection, std::move(slots), TextRole::kDocument, std::move(embed_options),
                 [batch](StatusOr<EmbedResult> embedded) {
                   if (!embedded.ok()) return batch->done(embedded.status());
                   batch->options.embedding_models = std::move(embedded->models);
                   batch->embedding_memory = std::move(embedded->memory);
                   StartBatch(batch);
                 });
}

}  // namespace vectron::gateway
