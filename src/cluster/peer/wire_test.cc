#include "cluster/peer/wire.h"

#include <gtest/gtest.h>

#include <string>
#include <vector>

#include "model/collection.h"

namespace vectron::cluster::wire {

// Old and New are two versions of the same struct.
struct Inner {
  std::vector<std::string> texts;
};
struct Old {
  uint64_t first = 1;
  int64_t dropped = 2;
  Inner inner;
};
struct New {
  uint64_t first = 1;
  Inner inner;
  int64_t added = -4;
  std::vector<Inner> more;
  std::vector<float> floats;
  float single = 0;
};
struct Nested {
  std::vector<Nested> children;
};

template <>
struct Schema<Inner> {
  static constexpr auto kFields = FieldsOf<Inner>(&Inner::texts);
};
template <>
struct Schema<Old> {
  static constexpr auto kFields = FieldsOf<Old>(&Old::first, &Old::dropped, &Old::inner);
};
template <>
struct Schema<New> {
  static constexpr auto kFields =
      FieldsOf<New>(&New::first, RemovedField(), &New::inner, &New::added, &New::more, &New::floats,
                    &New::single);
};
template <>
struct Schema<Nested> {
  static constexpr auto kFields = FieldsOf<Nested>(&Nested::children);
};

namespace {

template <typename T>
std::string Write(const T& value) {
  Writer writer;
  writer.Put(1, value);
  return writer.Take();
}

template <typename T>
bool Read(std::string_view bytes, T* value) {
  return Reader(bytes).GetAll(1, value);
}

TEST(WireTest, OldAndNewSchemasAreCompatible) {
  Old old;
  ASSERT_TRUE(Read(Write(New{5, {{"a", ""}}, 6, {{}, {{"b"}}}, {1.5f}, 2.5f}), &old));
  EXPECT_EQ(old.first, 5u);
  EXPECT_EQ(old.dropped, 2);
  EXPECT_EQ(old.inner.texts, (std::vector<std::string>{"a", ""}));

  New now;
  ASSERT_TRUE(Read(Write(Old{7, 8, {{"c"}}}), &now));
  EXPECT_EQ(now.first, 7u);
  EXPECT_EQ(now.inner.texts, std::vector<std::string>{"c"});
  EXPECT_EQ(now.added, -4);
}

TEST(WireTest, RejectsOutOfRangeInteger) {
  uint32_t small = 0;
  EXPECT_TRUE(Read(Write(uint64_t{0xffffffff}), &small));
  EXPECT_EQ(small, 0xffffffff);
  EXPECT_FALSE(Read(Write(uint64_t{0x100000000}), &small));
  bool flag = false;
  EXPECT_FALSE(Read(Write(uint64_t{2}), &flag));
  // A varint with more than 64 bits.
  EXPECT_FALSE(Read("\x08\xff\xff\xff\xff\xff\xff\xff\xff\xff\x02", &small));
}

TEST(WireTest, RejectsExcessiveNesting) {
  Nested nested;
  for (int i = 0; i < 50; ++i) {
    Nested outer;
    outer.children.push_back(std::move(nested));
    nested = std::move(outer);
  }
  Nested read;
  EXPECT_TRUE(Read(Write(nested), &read));
  const std::string begins(1'000'000, '\x0b');
  EXPECT_FALSE(Read(begins, &read));
  // The limit also applies when skipping unknown fields.
  EXPECT_FALSE(Read(std::string(1'000'000, '\x7b'), &read));
}

// The size hint claims a billion elements.
TEST(WireTest, SizeHintDoesNotCauseLargeAllocation) {
  std::vector<Inner> values;
  EXPECT_TRUE(Read(std::string_view("\x0d\xff\xff\xff\x3f", 5), &values));
  EXPECT_LE(values.capacity(), 1u << 16);
}

TEST(WireTest, SizeHintsOfOneMessageShareALimit) {
  // Each Inner holds nothing but a size hint that claims a billion strings.
  std::string bytes;
  for (int i = 0; i < 200; ++i) bytes += "\x0b\x0d\xff\xff\xff\x3f\x0c";
  std::vector<Inner> values;
  ASSERT_TRUE(Read(bytes, &values));
  ASSERT_EQ(values.size(), 200u);
  size_t reserved_bytes = 0;
  for (const Inner& inner : values) reserved_bytes += inner.texts.capacity() * sizeof(std::string);
  EXPECT_LE(reserved_bytes, size_t{64} << 20);
}

TEST(WireTest, ValidatesPointIds) {
  PointId id;
  EXPECT_TRUE(Read(Write(PointId(std::string("text"))), &id));
  EXPECT_FALSE(Read(Write(std::string()), &id));
  EXPECT_FALSE(Read(Write(std::string("\xff")), &id));
  EXPECT_FALSE(Read(Write(std::string(kPointIdBytesMax + 1, 'x')), &id));
}

}  // namespace
}  // namespace vectron::cluster::wire
