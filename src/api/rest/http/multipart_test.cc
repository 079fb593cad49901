#include "api/rest/http/multipart.h"

#include <gmock/gmock.h>
#include <gtest/gtest.h>

#include <string>

#include "api/rest/http/media_type.h"

namespace vectron::api::rest {
namespace {

// Returns the field "file" of a form that arrives in chunks of `chunk_bytes`, or the error message.
std::string ReadFormField(std::string_view form, size_t chunk_bytes) {
  MultipartFieldReader reader("xyz", "file", [&]() -> StatusOr<std::string> {
    const std::string chunk(form.substr(0, chunk_bytes));
    form.remove_prefix(chunk.size());
    return chunk;
  });
  for (std::string value;;) {
    const StatusOr<std::string> chunk = reader.Read();
    if (!chunk.ok()) return std::string(chunk.status().message());
    if (chunk->empty()) return form.empty() ? value : "the form was not consumed";
    value += *chunk;
  }
}

constexpr char kFileFieldHeader[] =
    "--xyz\r\nContent-Disposition: form-data; name=\"file\"; filename=\"a\"\r\n\r\n";

TEST(MultipartTest, FindsTheFieldHoweverTheBodyIsSplit) {
  const std::string value = "a\r\n--xy\r\n\r\n--xyZ--xyz\r";
  const std::string form =
      "--xyz\r\nContent-Disposition: form-data; name=other; filename=\"file\"\r\n\r\nno\r\n" +
      (kFileFieldHeader + value) + "\r\n--xyz--\r\n";
  for (size_t bytes = 1; bytes <= form.size(); ++bytes)
    EXPECT_EQ(ReadFormField(form, bytes), value);
}

TEST(MultipartTest, RejectsIncompleteFormsAndTooMuchDataOutsideTheField) {
  const std::string header = kFileFieldHeader;
  EXPECT_THAT(ReadFormField("--xyz--\r\n", 4), ::testing::HasSubstr("no complete field"));
  EXPECT_THAT(ReadFormField(header + "cut short", 4), ::testing::HasSubstr("no complete field"));
  const std::string padding(100'000, 'x');
  EXPECT_THAT(ReadFormField(padding, 4096), ::testing::HasSubstr("outside the field"));
  EXPECT_THAT(ReadFormField(header + "a\r\n--xyz--" + padding, 4096),
              ::testing::HasSubstr("outside the field"));
}

TEST(MultipartTest, ReadsTheBoundaryFromTheContentType) {
  EXPECT_EQ(FormDataBoundary("Multipart/Form-Data; a=b; Boundary=AbC"), "AbC");
  EXPECT_EQ(FormDataBoundary("multipart/form-data;boundary=\"a;b\""), "a;b");
  EXPECT_EQ(FormDataBoundary("text/plain; boundary=a"), "");
}

}  // namespace
}  // namespace vectron::api::rest
