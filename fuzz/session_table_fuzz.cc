#include "base/check.h"
#include "consensus/session_table.h"
#include "fuzz_target.h"

// A session table stores the outcome of each write, so that retries can be deduplicated.
//
// Property: if a table loads without error, then it can record the outcome of a new write, and its
// dump also loads without error.
//
// Input: alternating keys and values, each prefixed with a length byte.

using vectron::LogIndex;
using vectron::WriteSession;
using vectron::consensus::SessionTable;

namespace {

std::string_view TakeLengthPrefixed(std::string_view* input) {
  if (input->empty()) return {};
  const size_t size = static_cast<unsigned char>(input->front());
  const std::string_view bytes = input->substr(1, size);
  input->remove_prefix(1 + bytes.size());
  return bytes;
}

void AppendLengthPrefixed(std::string_view bytes, std::string* out) {
  VECTRON_CHECK(bytes.size() < 256);
  out->push_back(static_cast<char>(bytes.size()));
  out->append(bytes);
}

std::string Serialize(const SessionTable& table) {
  std::string out;
  for (const auto& change : table.Dump()) {
    AppendLengthPrefixed(change.key, &out);
    AppendLengthPrefixed(*change.value, &out);
  }
  return out;
}

}  // namespace

void FuzzOne(std::string_view input) {
  SessionTable table;
  while (!input.empty()) {
    const std::string_view key = TakeLengthPrefixed(&input);
    if (!table.Load(key, TakeLengthPrefixed(&input)).ok()) return;
  }
  if (!table.FinishLoad().ok()) return;
  SessionTable copy;
  for (const auto& change : table.Dump()) {
    VECTRON_CHECK(copy.Load(change.key, *change.value).ok());
  }
  VECTRON_CHECK(copy.FinishLoad().ok());
  const LogIndex log_index(~uint64_t{0});  // Record requires that no stored index is later.
  std::vector<vectron::consensus::SessionChange> changes;
  const WriteSession write{.session = 7, .sequence = 5, .acked_below = 2};
  if (!table.Find(write).has_value()) {
    table.Record(write, log_index, std::string("done"), &changes);
    VECTRON_CHECK(table.Find(write).has_value());
  }
}

std::vector<std::string> FuzzSeeds() {
  SessionTable table;
  std::vector<vectron::consensus::SessionChange> changes;
  table.Record({7, 1, 1}, LogIndex(10), std::string("one"), &changes);
  table.Record({7, 2, 1}, LogIndex(11), vectron::InvalidArgument("two"), &changes);
  table.Record({9, 1, 1}, LogIndex(12), std::string(), &changes);
  return {std::string(), Serialize(table)};
}
