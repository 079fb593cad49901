#pragma once

#include <cstdint>
#include <memory>
#include <span>
#include <string>
#include <string_view>
#include <vector>

#include "backup/key_ring.h"
#include "base/error.h"
#include "base/runtime.h"

namespace vectron::backup {

// A blocking stream of bytes. Not thread-safe.
class ByteSource {
 public:
  virtual ~ByteSource() = default;

  // Reads at most `buffer.size()` (> 0) bytes and returns their count, which is 0 only at the end.
  virtual StatusOr<size_t> Read(std::span<char> buffer) = 0;
};

struct ObjectInfo {
  std::string key;
  uint64_t size_bytes = 0;
  int64_t modified_at_ms = 0;  // Unix time by the store's own clock, accurate to a second.
};

// The storage that holds backups: a local directory or an S3 bucket. A key has the form
// "<directory>/<name>", and both parts consist of [A-Za-z0-9._-] and do not start with a dot.
//
// All methods block, time out if they make no progress, and use bounded memory for
// object contents. A completed Put or Delete is visible to every later Get and List. Thread-safe.
//
// Errors: UNAVAILABLE if the store is unreachable or denies access, DISK_FULL if it is full.
class ObjectStore {
 public:
  virtual ~ObjectStore() = default;

  // The keys with which the contents of objects are encrypted. Empty if they are not.
  virtual std::span<const EncryptionKey> keys() const { return {}; }
  // Prepares the first Put. Returns a warning for the operator if that meant creating a store that
  // should have existed, and "" otherwise.
  virtual StatusOr<std::string> CreateIfMissing() { return std::string(); }
  // Creates or replaces an object atomically and durably. `source` must either yield exactly
  // `size_bytes` bytes or fail before it yields the last byte. If `source` fails, Put returns the
  // source's error and the object is unchanged.
  virtual Status Put(const std::string& key, uint64_t size_bytes, ByteSource* source) = 0;
  // Returns BACKUP_NOT_FOUND if the object does not exist. The store must outlive the stream.
  virtual StatusOr<std::unique_ptr<ByteSource>> Get(const std::string& key) = 0;
  // Returns the objects whose keys start with `prefix`, which is "<directory>/", in any order.
  virtual StatusOr<std::vector<ObjectInfo>> List(const std::string& prefix) = 0;
  // Deleting an object that does not exist is not an error.
  virtual Status Delete(const std::string& key) = 0;
  // Removes the leftovers of interrupted Puts under `prefix`, such as temporary files or multipart
  // uploads. The caller guarantees that no Put under `prefix` is in progress.
  virtual Status DeleteIncomplete(const std::string& prefix) = 0;
};

// Opens the store at `url`, which is "/absolute/path", "file:///absolute/path" or an S3 URL (see
// OpenS3Store). With the query parameter key_file=PATH, the store is encrypted with the keys in
// that file. Does not access the store. Returns INVALID_ARGUMENT for a malformed URL or an unusable
// key file. See DirectoryStoreOptions for `record_path`.
StatusOr<std::unique_ptr<ObjectStore>> OpenObjectStore(Runtime* runtime, std::string_view url,
                                                       const std::string& record_path);
// Returns the error that OpenObjectStore would return.
Status ValidateObjectStoreUrl(std::string_view url);

}  // namespace vectron::backup
