#include "api/rest/testing/rest_fixture.h"

namespace vectron::api::rest {
namespace {

class ConsoleRoutesTest : public RestFixture {
 protected:
  static constexpr ConsoleFile kFiles[] = {{"index.html", "<html>"}, {"app-1a2b.js", "run()"}};

  void SetUp() override { Start({.console_files = kFiles}); }
};

TEST_F(ConsoleRoutesTest, ServesThePageUncachedWithASecurityPolicy) {
  for (const char* path : {"/dashboard", "/dashboard/", "/dashboard/index.html"}) {
    const Response page = Do("GET", path);
    EXPECT_EQ(page.body, "<html>") << path;
    EXPECT_EQ(page.Header("Content-Type"), "text/html; charset=utf-8");
    EXPECT_EQ(page.Header("Cache-Control"), "no-cache");
    EXPECT_THAT(page.Header("Content-Security-Policy"),
                testing::StartsWith("default-src 'none'; script-src 'self';"));
  }
}

TEST_F(ConsoleRoutesTest, FilesWithAHashInTheirNameAreCached) {
  const Response script = Do("GET", "/dashboard/app-1a2b.js");
  EXPECT_EQ(script.body, "run()");
  EXPECT_EQ(script.Header("Content-Type"), "text/javascript; charset=utf-8");
  EXPECT_THAT(script.Header("Cache-Control"), testing::HasSubstr("immutable"));
}

TEST_F(ConsoleRoutesTest, ServesNoOtherFiles) {
  for (const char* path : {"/dashboard/app.js", "/dashboard/..", "/dashboard/../../etc/passwd",
                           "/dashboard/..%2F..%2Fetc%2Fpasswd", "/dashboard/index.html%00"}) {
    EXPECT_EQ(Do("GET", path).status, 404) << path;
  }
}

class MissingConsoleTest : public RestFixture {
 protected:
  void SetUp() override { Start({.console_files = std::span<const ConsoleFile>()}); }
};

TEST_F(MissingConsoleTest, ReturnsNotFoundWithExplanation) {
  EXPECT_EQ(Error("GET", "/dashboard"), "404 this binary was built without the web console");
}

}  // namespace
}  // namespace vectron::api::rest
