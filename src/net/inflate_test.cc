#include "net/inflate.h"

#include <gtest/gtest.h>
#include <zlib.h>

namespace vectron::net {
namespace {

std::string Deflated(const std::string& text) {
  uLongf size = compressBound(text.size());
  std::string out(size, '\0');
  EXPECT_EQ(compress(reinterpret_cast<Bytef*>(out.data()), &size,
                     reinterpret_cast<const Bytef*>(text.data()), text.size()),
            Z_OK);
  out.resize(size);
  return out;
}

TEST(InflateTest, AcceptsOutputUpToTheLimit) {
  for (const size_t size : {1, 32 << 10, 100'000}) {
    const std::string text(size, 'x');
    EXPECT_EQ(Inflate(Deflated(text), size).value_or("error"), text);
    EXPECT_EQ(ReasonOf(Inflate(Deflated(text), size - 1).status()), Reason::kRequestTooLarge);
  }
}

TEST(InflateTest, RejectsAnythingButOneCompleteStream) {
  const std::string valid = Deflated("some text");
  std::string corrupt = valid;
  corrupt.back() ^= 1;
  for (const std::string& data : {std::string(), std::string("plain"), corrupt, valid + "x",
                                  valid.substr(0, valid.size() - 1)}) {
    EXPECT_EQ(ReasonOf(Inflate(data, 100).status()), Reason::kInvalidArgument);
  }
}

}  // namespace
}  // namespace vectron::net
