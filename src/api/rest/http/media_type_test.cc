#include "api/rest/http/media_type.h"

#include <gtest/gtest.h>

namespace vectron::api::rest {
namespace {

TEST(MediaTypeTest, AcceptsJsonVariants) {
  for (const char* type :
       {"application/json", "Application/JSON", "application/json;",
        "application/json ; charset=utf8", "application/json;charset=\"UTF-8\"",
        "application/json; CharSet = utf-8", "application/json; charset=us-ascii",
        "application/json; odata=verbose; charset=utf-8",
        "application/json; x=\"a;charset=latin1\"", "application/vnd.api+json", "text/json"}) {
    EXPECT_TRUE(IsJsonContentType(type)) << type;
  }
}

TEST(MediaTypeTest, RejectsOtherTypesAndCharsets) {
  for (const char* type :
       {"", "json", "text/plain", "text/plain; x=application/json", "application/jsonp",
        "application/x-www-form-urlencoded", "multipart/form-data; boundary=json",
        "application/json; charset=utf-16", "application/json; charset=\"latin1\"",
        "application/json; charset=", "application/json; charset=utf-8; charset=latin1",
        "application/json, text/plain"}) {
    EXPECT_FALSE(IsJsonContentType(type)) << type;
  }
}

}  // namespace
}  // namespace vectron::api::rest
