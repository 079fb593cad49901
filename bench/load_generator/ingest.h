#pragma once

#include <chrono>
#include <cstdint>
#include <span>
#include <string>

#include "base/error.h"
#include "load.h"
#include "model/collection.h"

namespace vectron::bench {

struct IngestOptions {
  std::string server;
  std::string input_path;  // .fvecs or .bvecs; point ids are row numbers
  uint64_t first_row = 0;
  uint64_t row_count = 0;  // 0: all rows from `first_row` to the end of the file
  uint32_t batch_size = 1000;
  bool payload = false;          // attach RowPayload() to each point
  LoadOptions load;              // one operation is one batch; op_count and duration are ignored
  double points_per_second = 0;  // target rate (open loop); 0: as fast as possible (closed loop)
  // How long a batch is retried after transient errors such as UNAVAILABLE and OUTCOME_UNKNOWN.
  // After OVERLOADED, the limit is always one minute. A retry reuses the batch's session id and
  // sequence number, so that the server can detect duplicates.
  std::chrono::milliseconds retry_timeout{0};
  std::chrono::milliseconds timeout{60'000};  // per attempt

  bool create = false;  // create the collection, with the file's dimension
  CollectionConfig collection;
  bool wait_indexed = false;
  std::string ack_log_path;  // file that records which rows were acknowledged; empty: none
  bool quiet = false;
};

// Loads the file's rows into the collection and prints the result to stdout as JSON. After
// printing, returns an error if any row was not acknowledged.
Status RunIngest(const IngestOptions& options);

// The payload of row `row`: a JSON object with the row number and a checksum of the vector, so that
// both can be verified when read back.
std::string RowPayload(uint64_t row, std::span<const float> vector);

}  // namespace vectron::bench
