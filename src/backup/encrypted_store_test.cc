#include "backup/encrypted_store.h"

#include <absl/strings/escaping.h>
#include <gmock/gmock.h>
#include <gtest/gtest.h>

#include <fstream>

#include "backup/directory_store.h"
#include "backup/streams.h"
#include "base/atomic_file.h"
#include "base/testing/manual_runtime.h"
#include "base/testing/temp_dir.h"

namespace vectron::backup {
namespace {

using ::testing::HasSubstr;
using ::testing::Not;

class EncryptedStoreTest : public ::testing::Test {
 protected:
  static constexpr size_t kMessageBytes = 64 << 10;

  Status Put(const std::string& key, const std::string& bytes) {
    StringSource source(bytes);
    return store_->Put(key, bytes.size(), &source);
  }
  StatusOr<std::string> Get(const std::string& key) {
    VECTRON_ASSIGN_OR_RETURN(const auto source, store_->Get(key));
    return ReadAll(source.get(), SIZE_MAX);
  }
  std::string Stored(const std::string& key) { return ReadWholeFile(temp_.Join(key))->value(); }
  StatusOr<std::string> GetAfterOverwriting(const std::string& key, const std::string& stored) {
    std::ofstream(temp_.Join(key)) << stored;
    return Get(key);
  }

  testing::TempDir temp_;
  vectron::testing::ManualRuntime runtime_;
  const std::unique_ptr<ObjectStore> store_ = MakeEncryptedStore(
      MakeDirectoryStore(&runtime_, temp_.path()), ParseKeyRing(std::string(64, '1')).value());
};

TEST_F(EncryptedStoreTest, ReturnsContentsAndSizesAroundTheMessageSize) {
  for (const size_t size : {size_t{0}, size_t{1}, kMessageBytes - 1, kMessageBytes,
                            kMessageBytes + 1, 3 * kMessageBytes - 1, 3 * kMessageBytes}) {
    const std::string bytes(size, 'x');
    ASSERT_EQ(Put("d/a", bytes), OkStatus());
    EXPECT_TRUE(Get("d/a").value() == bytes) << size;
    EXPECT_EQ(store_->List("d/")->at(0).size_bytes, size);
    EXPECT_EQ(Stored("d/a").find("xxxxxxxx"), std::string::npos);
  }
}

// Existing backups must stay readable, so these values must never change.
TEST_F(EncryptedStoreTest, ReadsTheReleasedFormat) {
  ASSERT_EQ(Put("d/a", ""), OkStatus());
  const std::string stored = absl::HexStringToBytes(
      "5654524e454e4331cc50b371f53e329e24ce249490e977e0093d695902f591e069329a979600feaa"
      "b2cf283eb8c5c9f0c510a618c6891aaba3f1adda28db909825");
  EXPECT_EQ(GetAfterOverwriting("d/a", stored).value(), "contents");
  EXPECT_EQ(store_->keys()[0].NameOf("hash"),
            "b41e45d5adacebf9bcfb5fcba690851334214a0e2ea6f373cff80a71a3c76184");
}

TEST_F(EncryptedStoreTest, DetectsEveryChangedByteAndEveryTruncation) {
  ASSERT_EQ(Put("d/a", "contents"), OkStatus());
  const std::string stored = Stored("d/a");
  for (size_t i = 0; i < stored.size(); ++i) {
    std::string changed = stored;
    changed[i] ^= 1;
    const bool is_key_id = i >= 8 && i < 16;
    EXPECT_EQ(ReasonOf(GetAfterOverwriting("d/a", changed).status()),
              is_key_id ? Reason::kIncompatibleFormat : Reason::kCorruption);
    if (i == 0) continue;
    EXPECT_EQ(ReasonOf(GetAfterOverwriting("d/a", stored.substr(0, i)).status()),
              Reason::kCorruption);
  }
  EXPECT_EQ(ReasonOf(GetAfterOverwriting("d/a", stored + "x").status()), Reason::kCorruption);
}

TEST_F(EncryptedStoreTest, DetectsMissingReorderedAndSwappedMessages) {
  ASSERT_EQ(Put("d/a", std::string(2 * kMessageBytes, 'x')), OkStatus());
  const std::string stored = Stored("d/a");
  const size_t size = kMessageBytes + 17;
  const std::string head = stored.substr(0, 40), first = stored.substr(40, size);
  const std::string second = stored.substr(40 + size, size), last = stored.substr(40 + 2 * size);
  for (const std::string& changed :
       {head + first + second, head + first + last, head + second + first + last}) {
    EXPECT_EQ(ReasonOf(GetAfterOverwriting("d/a", changed).status()), Reason::kCorruption);
  }
  EXPECT_EQ(GetAfterOverwriting("d/a", head + first + second + last).status(), OkStatus());
  EXPECT_THAT(GetAfterOverwriting("d/b", stored).status().ToString(), HasSubstr("swapped"));
}

TEST(KeyRingTest, RejectsMalformedFilesWithoutQuotingThem) {
  const std::string key(64, 'a');
  EXPECT_EQ(ParseKeyRing("# new\n" + key + "\r\n\n" + std::string(64, 'B'))->size(), 2u);
  for (const std::string& text : {std::string(), key + "aa", key.substr(2), key.substr(1) + "g"}) {
    const Status status = ParseKeyRing(text).status();
    EXPECT_EQ(ReasonOf(status), Reason::kInvalidArgument);
    EXPECT_THAT(status.ToString(), Not(HasSubstr("aaaa")));
  }
}

}  // namespace
}  // namespace vectron::backup
