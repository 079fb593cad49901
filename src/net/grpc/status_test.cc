#include "net/grpc/status.h"

#include <google/rpc/error_details.pb.h>
#include <gtest/gtest.h>

#include "base/runtime.h"
#include "net/grpc/grpc_server.h"

namespace vectron::net {
namespace {

TEST(GrpcStatusTest, KeepsReasonMessageAndDetails) {
  const Status status = MakeError(Reason::kOverloaded, "too many", {{"retry_after_ms", "50"}});
  const GrpcStatus wire = ToGrpcStatus(status);
  EXPECT_EQ(wire.code, absl::StatusCode::kResourceExhausted);
  EXPECT_EQ(wire.message, "too many");
  google::rpc::ErrorInfo info;
  google::rpc::Status details;
  ASSERT_TRUE(details.ParseFromString(wire.details));
  ASSERT_EQ(details.details_size(), 1);
  ASSERT_TRUE(details.details(0).UnpackTo(&info));
  EXPECT_EQ(info.reason(), "OVERLOADED");
  EXPECT_EQ(info.domain(), "vectron");

  const Status decoded = FromGrpcStatus(wire);
  EXPECT_EQ(ReasonOf(decoded), Reason::kOverloaded);
  EXPECT_EQ(decoded.message(), "too many");
  EXPECT_EQ(DetailsOf(decoded), (ErrorDetails{{"retry_after_ms", "50"}}));
  EXPECT_TRUE(ToGrpcStatus(OkStatus()).ok());
  EXPECT_TRUE(FromGrpcStatus(GrpcStatus::Ok()).ok());
}

TEST(GrpcStatusTest, EveryReasonRoundTrips) {
  for (int i = 1; i <= static_cast<int>(Reason::kInternal); ++i) {
    const Status status = MakeError(static_cast<Reason>(i), "m");
    EXPECT_EQ(ReasonOf(FromGrpcStatus(ToGrpcStatus(status))), static_cast<Reason>(i));
  }
}

TEST(GrpcStatusTest, ConvertsStatusWithoutErrorInfo) {
  const Status plain = FromGrpcStatus({absl::StatusCode::kUnavailable, "connection lost"});
  EXPECT_EQ(plain.code(), absl::StatusCode::kUnavailable);
  EXPECT_EQ(ReasonOf(plain), Reason::kNone);
  EXPECT_EQ(FromGrpcStatus({absl::StatusCode::kInternal, "m", "\xff garbage"}).code(),
            absl::StatusCode::kInternal);
}

TEST(GrpcStatusTest, FitsTrailerSizeLimit) {
  std::string text(2000, 'x');
  text.replace(1023, 2, "\xc3\xa9");  // A UTF-8 character that crosses the 1,024-byte limit.
  const GrpcStatus truncated = ToGrpcStatus(InvalidArgument(text));
  EXPECT_EQ(truncated.message, std::string(1023, 'x') + "...");
  const GrpcStatus large =
      ToGrpcStatus(MakeError(Reason::kInternal, "m", {{"k", std::string(10'000, 'x')}}));
  EXPECT_LT(large.details.size(), 5000u);
  EXPECT_EQ(large.code, absl::StatusCode::kInternal);
}

TEST(GrpcServerTest, ListenErrorIncludesAddress) {
  auto first = GrpcServer::Start(&SystemRuntime(), {.listen = "127.0.0.1:0"}, {});
  ASSERT_TRUE(first.ok()) << first.status();
  auto second = GrpcServer::Start(&SystemRuntime(), {.listen = (*first)->address()}, {});
  ASSERT_FALSE(second.ok());
  EXPECT_EQ(ReasonOf(second.status()), Reason::kUnavailable);
  EXPECT_NE(second.status().message().find((*first)->address()), std::string::npos);
  EXPECT_EQ(ReasonOf(GrpcServer::Start(&SystemRuntime(), {.listen = "nowhere"}, {}).status()),
            Reason::kInvalidArgument);
}

}  // namespace
}  // namespace vectron::net
