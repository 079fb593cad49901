#include "backup/encrypted_store.h"

#include <absl/strings/escaping.h>
#include <fmt/format.h>
#include <fmt/ranges.h>
#include <sodium.h>

#include <algorithm>
#include <string>
#include <utility>
#include <vector>

#include "base/check.h"

namespace vectron::backup {
namespace {

using StreamState = crypto_secretstream_xchacha20poly1305_state;

constexpr size_t kStreamHeaderOffset = kEncryptedObjectMagic.size() + EncryptionKey::kIdBytes;
constexpr size_t kPreambleBytes =
    kStreamHeaderOffset + crypto_secretstream_xchacha20poly1305_HEADERBYTES;
constexpr size_t kMessageBytes = 64 << 10;
constexpr size_t kMessageOverheadBytes = crypto_secretstream_xchacha20poly1305_ABYTES;

uint64_t EncryptedBytes(uint64_t plain_bytes) {
  return kPreambleBytes + plain_bytes + (plain_bytes / kMessageBytes + 1) * kMessageOverheadBytes;
}

// The inverse of EncryptedBytes. For a size that is not one of its results, returns a nearby one.
uint64_t PlainBytes(uint64_t encrypted_bytes) {
  if (encrypted_bytes < EncryptedBytes(0)) return 0;
  const uint64_t bytes = encrypted_bytes - EncryptedBytes(0);
  return bytes - bytes / (kMessageBytes + kMessageOverheadBytes) * kMessageOverheadBytes;
}

unsigned char StreamTagOf(size_t message_bytes) {
  return message_bytes < kMessageBytes ? crypto_secretstream_xchacha20poly1305_TAG_FINAL
                                       : crypto_secretstream_xchacha20poly1305_TAG_MESSAGE;
}

unsigned char* Unsigned(std::string* bytes) {
  return reinterpret_cast<unsigned char*>(bytes->data());
}

// Replaces `bytes` with the next `count` bytes of `source`, or with all that are left.
Status ReadUpTo(ByteSource* source, size_t count, std::string* bytes) {
  bytes->resize(count);
  for (size_t size = 0; size < count;) {
    VECTRON_ASSIGN_OR_RETURN(const size_t read, source->Read({bytes->data() + size, count - size}));
    if (read == 0) {
      bytes->resize(size);
      break;
    }
    size += read;
  }
  return OkStatus();
}

// A stream that is produced one message at a time. After an error, every Read returns that error.
class MessageSource : public ByteSource {
 public:
  StatusOr<size_t> Read(std::span<char> buffer) final {
    while (status_.ok() && offset_ == output_.size() && !is_last_) {
      offset_ = 0;
      const StatusOr<bool> is_last = Produce(&output_);
      status_ = is_last.status();
      is_last_ = is_last.value_or(true);
    }
    VECTRON_RETURN_IF_ERROR(status_);
    const size_t count = output_.copy(buffer.data(), buffer.size(), offset_);
    offset_ += count;
    return count;
  }

 private:
  // Replaces `output` with the next bytes, and returns whether they are the last.
  virtual StatusOr<bool> Produce(std::string* output) = 0;

  std::string output_;
  size_t offset_ = 0;
  bool is_last_ = false;
  Status status_;
};

class EncryptingSource final : public MessageSource {
 public:
  EncryptingSource(const EncryptionKey* key, std::string object_key, uint64_t size_bytes,
                   ByteSource* source)
      : key_(*key), object_key_(std::move(object_key)), left_bytes_(size_bytes), source_(*source) {}

 private:
  StatusOr<bool> Produce(std::string* output) override {
    if (!std::exchange(has_begun_, true)) {
      *output = std::string(kEncryptedObjectMagic) + absl::HexStringToBytes(key_.id);
      output->resize(kPreambleBytes);
      crypto_secretstream_xchacha20poly1305_init_push(
          &state_, Unsigned(output) + kStreamHeaderOffset, key_.content_key.data());
      return false;
    }
    const size_t count = std::min<uint64_t>(left_bytes_, kMessageBytes);
    VECTRON_RETURN_IF_ERROR(ReadUpTo(&source_, count, &input_));
    if (input_.size() < count) return Corruption("the data to encrypt ended early");
    left_bytes_ -= count;
    output->resize(count + kMessageOverheadBytes);
    crypto_secretstream_xchacha20poly1305_push(&state_, Unsigned(output), nullptr,
                                               Unsigned(&input_), count, Unsigned(&object_key_),
                                               object_key_.size(), StreamTagOf(count));
    return count < kMessageBytes;
  }

  const EncryptionKey& key_;
  std::string object_key_;
  uint64_t left_bytes_;
  ByteSource& source_;
  bool has_begun_ = false;
  StreamState state_ = {};
  std::string input_;
};

class DecryptingSource final : public MessageSource {
 public:
  DecryptingSource(const KeyRing* keys, std::string object_key, std::unique_ptr<ByteSource> source)
      : keys_(*keys), object_key_(std::move(object_key)), source_(std::move(source)) {}

 private:
  StatusOr<bool> Produce(std::string* output) override {
    if (!std::exchange(has_begun_, true)) return ReadPreamble();
    VECTRON_RETURN_IF_ERROR(
        ReadUpTo(source_.get(), kMessageBytes + kMessageOverheadBytes, &input_));
    if (input_.size() < kMessageOverheadBytes) return TruncatedError();
    output->resize(input_.size() - kMessageOverheadBytes);
    unsigned char tag = 0;
    if (crypto_secretstream_xchacha20poly1305_pull(
            &state_, Unsigned(output), nullptr, &tag, Unsigned(&input_), input_.size(),
            Unsigned(&object_key_), object_key_.size()) != 0 ||
        tag != StreamTagOf(output->size())) {
      return Corruption(fmt::format(
          "object {} fails authentication: it was changed, truncated or swapped with another",
          object_key_));
    }
    return output->size() < kMessageBytes;
  }

  // Returns whether the object is empty.
  StatusOr<bool> ReadPreamble() {
    VECTRON_RETURN_IF_ERROR(ReadUpTo(source_.get(), kPreambleBytes, &input_));
    if (input_.empty()) return true;
    if (!kEncryptedObjectMagic.starts_with(input_.substr(0, kEncryptedObjectMagic.size()))) {
      return Corruption(fmt::format(
          "object {} is not encrypted, so anyone with access to the target may have written it",
          object_key_));
    }
    if (input_.size() < kPreambleBytes) return TruncatedError();
    const std::string id = absl::BytesToHexString(
        input_.substr(kEncryptedObjectMagic.size(), EncryptionKey::kIdBytes));
    std::vector<std::string_view> ids;
    for (const EncryptionKey& key : keys_) {
      ids.push_back(key.id);
      if (key.id != id) continue;
      crypto_secretstream_xchacha20poly1305_init_pull(
          &state_, Unsigned(&input_) + kStreamHeaderOffset, key.content_key.data());
      return false;
    }
    return MakeError(Reason::kIncompatibleFormat,
                     fmt::format("object {} is encrypted with key {}, but the key file has only {}",
                                 object_key_, id, fmt::join(ids, ", ")));
  }

  Status TruncatedError() const {
    return Corruption(fmt::format("object {} is truncated", object_key_));
  }

  const KeyRing& keys_;
  std::string object_key_;
  const std::unique_ptr<ByteSource> source_;
  bool has_begun_ = false;
  StreamState state_ = {};
  std::string input_;
};

class EncryptedStore final : public ObjectStore {
 public:
  EncryptedStore(std::unique_ptr<ObjectStore> store, KeyRing keys)
      : store_(std::move(store)), keys_(std::move(keys)) {
    VECTRON_CHECK(!keys_.empty());
  }

  std::span<const EncryptionKey> keys() const override { return keys_; }

  StatusOr<std::string> CreateIfMissing() override { return store_->CreateIfMissing(); }

  Status Put(const std::string& key, uint64_t size_bytes, ByteSource* source) override {
    if (size_bytes == 0) return store_->Put(key, 0, source);
    EncryptingSource encrypted(&keys_.front(), key, size_bytes, source);
    return store_->Put(key, EncryptedBytes(size_bytes), &encrypted);
  }

  StatusOr<std::unique_ptr<ByteSource>> Get(const std::string& key) override {
    VECTRON_ASSIGN_OR_RETURN(std::unique_ptr<ByteSource> object, store_->Get(key));
    return std::make_unique<DecryptingSource>(&keys_, key, std::move(object));
  }

  StatusOr<std::vector<ObjectInfo>> List(const std::string& prefix) override {
    VECTRON_ASSIGN_OR_RETURN(std::vector<ObjectInfo> objects, store_->List(prefix));
    for (ObjectInfo& object : objects) object.size_bytes = PlainBytes(object.size_bytes);
    return objects;
  }

  Status Delete(const std::string& key) override { return store_->Delete(key); }

  Status DeleteIncomplete(const std::string& prefix) override {
    return store_->DeleteIncomplete(prefix);
  }

 private:
  const std::unique_ptr<ObjectStore> store_;
  const KeyRing keys_;
};

}  // namespace

std::unique_ptr<ObjectStore> MakeEncryptedStore(std::unique_ptr<ObjectStore> store, KeyRing keys) {
  return std::make_unique<EncryptedStore>(std::move(store), std::move(keys));
}

}  // namespace vectron::backup
