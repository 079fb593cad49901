#include "net/grpc/grpc_wire.h"

#include <gtest/gtest.h>

#include <string>

#include "net/testing/http2_peer.h"

namespace vectron::net {
namespace {

using State = MessageAssembler::State;
using std::chrono::hours;
using std::chrono::milliseconds;
using std::chrono::seconds;
using vectron::testing::WithGrpcPrefix;

TEST(GrpcTimeoutTest, RequiresDigitsAndUnit) {
  EXPECT_EQ(ParseGrpcTimeout("1H"), hours(1));
  EXPECT_EQ(ParseGrpcTimeout("2M"), seconds(120));
  EXPECT_EQ(ParseGrpcTimeout("30S"), seconds(30));
  EXPECT_EQ(ParseGrpcTimeout("99999999m"), milliseconds(99'999'999));
  EXPECT_EQ(ParseGrpcTimeout("5u"), Duration(5'000));
  EXPECT_EQ(ParseGrpcTimeout("0n"), Duration(0));
  for (const char* text : {"", "m", "1", "1x", "-1m", "1.5S", " 1m", "123456789m", "1mm"}) {
    EXPECT_EQ(ParseGrpcTimeout(text), std::nullopt) << text;
  }
  // This value would overflow the clock.
  EXPECT_EQ(ParseGrpcTimeout("99999999H"), std::nullopt);
}

TEST(GrpcTimeoutTest, RoundTrips) {
  for (const Duration timeout : {Duration(1), Duration(milliseconds(1)), Duration(seconds(30)),
                                 Duration(hours(30)), Duration(hours(8'000))}) {
    const std::optional<Duration> read = ParseGrpcTimeout(FormatGrpcTimeout(timeout));
    ASSERT_TRUE(read.has_value()) << FormatGrpcTimeout(timeout);
    EXPECT_GE(*read, timeout);
    EXPECT_LE(*read - timeout, std::max(Duration(1'000), timeout / 10'000));
  }
  EXPECT_TRUE(IsGrpcTimeout(FormatGrpcTimeout(Duration::max())));
}

TEST(GrpcMessageTest, EscapesOnlyPercentAndNonPrintableBytes) {
  EXPECT_EQ(EncodeStatusMessage("plain ~ text"), "plain ~ text");
  EXPECT_EQ(EncodeStatusMessage("100%\n\xc3\xa9"), "100%25%0A%C3%A9");
  EXPECT_EQ(EncodeStatusMessage(""), "");
}

TEST(GrpcMessageTest, DecodesEscapesAndKeepsInvalidOnes) {
  EXPECT_EQ(DecodeStatusMessage(EncodeStatusMessage("100%\n\xc3\xa9")), "100%\n\xc3\xa9");
  EXPECT_EQ(DecodeStatusMessage("50% of %4 and %zz%c3%A9"), "50% of %4 and %zz\xc3\xa9");
}

TEST(BinaryHeaderTest, HasNoPadding) {
  EXPECT_EQ(EncodeBinaryHeader(""), "");
  EXPECT_EQ(EncodeBinaryHeader("a"), "YQ");
  EXPECT_EQ(EncodeBinaryHeader("ab"), "YWI");
  EXPECT_EQ(EncodeBinaryHeader("abc"), "YWJj");
}

TEST(BinaryHeaderTest, DecodesWithAndWithoutPadding) {
  for (const char* text : {"", "a", "ab", "abc", "\xff\x80 x"}) {
    EXPECT_EQ(DecodeBinaryHeader(EncodeBinaryHeader(text)), text);
  }
  EXPECT_EQ(DecodeBinaryHeader("YQ=="), "a");
  EXPECT_EQ(DecodeBinaryHeader("no base64!"), "");
}

TEST(OutgoingMessageTest, CanBeCopiedInPiecesOfAnySize) {
  const std::string framed = WithGrpcPrefix("some message");
  for (size_t step = 1; step <= framed.size() + 1; ++step) {
    OutgoingMessage message;
    message.Set("some message");
    std::string out(step, '\0');
    std::string all;
    while (message.unsent_bytes() > 0) all.append(out, 0, message.Take(out.data(), step));
    EXPECT_EQ(all, framed) << step;
    EXPECT_EQ(message.Take(out.data(), step), 0u);
  }
}

TEST(MessageAssemblerTest, ReassemblesMessagesSplitAtAnyOffset) {
  const std::string bytes =
      WithGrpcPrefix("first") + WithGrpcPrefix("") + WithGrpcPrefix(std::string(300, 'x'));
  for (size_t step = 1; step <= bytes.size(); ++step) {
    MessageAssembler assembler(300);
    std::vector<std::string> messages;
    for (size_t at = 0; at < bytes.size();) {
      at += assembler.Feed(std::string_view(bytes).substr(at, step));
      if (assembler.state() == State::kComplete) messages.push_back(assembler.Take());
    }
    ASSERT_EQ(messages.size(), 3u) << step;
    EXPECT_EQ(messages[0], "first");
    EXPECT_EQ(messages[1], "");
    EXPECT_EQ(messages[2], std::string(300, 'x'));
    EXPECT_TRUE(assembler.is_empty());
  }
}

TEST(MessageAssemblerTest, StopsAtEndOfMessage) {
  MessageAssembler assembler(10);
  EXPECT_EQ(assembler.Feed(WithGrpcPrefix("one") + "more"), 8u);
  EXPECT_EQ(assembler.Feed("more"), 0u);
  EXPECT_EQ(assembler.Take(), "one");
  EXPECT_TRUE(assembler.is_empty());
  assembler.Feed(std::string_view("\0", 1));
  EXPECT_FALSE(assembler.is_empty());
}

TEST(MessageAssemblerTest, StopsAtOversizedOrCompressedMessage) {
  MessageAssembler small(10);
  EXPECT_EQ(small.Feed(WithGrpcPrefix("twelve bytes")), kMessagePrefixBytes);
  EXPECT_EQ(small.state(), State::kTooLarge);
  EXPECT_EQ(small.message_bytes(), 12u);
  EXPECT_EQ(small.received_bytes(), 0u);
  MessageAssembler other(10);
  EXPECT_EQ(other.Feed(std::string("\1\0\0\0\1x", 6)), kMessagePrefixBytes);
  EXPECT_EQ(other.state(), State::kCompressed);
}

}  // namespace
}  // namespace vectron::net
