#include "server/tls_reloader.h"

#include <gmock/gmock.h>
#include <gtest/gtest.h>

#include <fstream>

#include "base/testing/manual_runtime.h"
#include "base/testing/temp_dir.h"
#include "net/x509.h"

namespace vectron::server {
namespace {

class TlsReloaderTest : public ::testing::Test {
 protected:
  static constexpr int64_t kStart = 1'000'000;

  net::CertificateAndKey Issue(int64_t not_after, int64_t not_before = 0,
                               const std::string& name = net::kNodeCertificateName) const {
    return *net::IssueCertificate(authority_, {name}, {not_before, not_after});
  }
  void Write(const net::CertificateAndKey& pair, const std::string& bundle) const {
    std::ofstream(files_.certificate) << pair.certificate;
    std::ofstream(files_.key) << pair.private_key;
    std::ofstream(files_.ca_certificate) << bundle;
  }
  Status Open() {
    VECTRON_ASSIGN_OR_RETURN(reloader_, TlsReloader::Open(files_, &clock_, &metrics_));
    return OkStatus();
  }
  // Returns the expiry of the certificate in use, and whether the reload failed.
  std::pair<double, bool> PollAfter(int64_t seconds) {
    clock_.Advance(std::chrono::seconds(seconds));
    reloader_->Poll();
    return {NodeGauge("vectron_tls_certificate_expiry_timestamp_seconds"),
            NodeGauge("vectron_tls_reload_failed") == 1};
  }
  double NodeGauge(const std::string& name) const {
    const std::string text = RenderMetrics(metrics_);
    const std::string series = name + "{certificate=\"node\"} ";
    return std::stod(text.substr(text.find(series) + series.size()));
  }

  vectron::testing::ManualRuntime clock_{std::chrono::seconds(kStart)};
  const vectron::testing::TempDir temp_;
  const TlsFiles files_{temp_.Join("node.crt"), temp_.Join("node.key"), temp_.Join("ca.crt")};
  const net::CertificateAndKey authority_ = *net::CreateCertificateAuthority({0, 9 * kStart});
  const std::string roots_ = authority_.certificate;
  MetricsRegistry metrics_;
  std::unique_ptr<TlsReloader> reloader_;
};

TEST_F(TlsReloaderTest, KeepsThePreviousCertificateIfTheNewFilesAreInvalid) {
  const net::CertificateAndKey old = Issue(2 * kStart);
  const net::CertificateAndKey next = Issue(3 * kStart);
  const std::string other_ca = net::CreateCertificateAuthority({0, 9 * kStart})->certificate;
  Write(old, roots_);
  ASSERT_EQ(Open(), OkStatus());
  const std::pair<net::CertificateAndKey, std::string> unusable[] = {
      {{next.certificate, old.private_key}, roots_},
      {{next.certificate.substr(0, 200), next.private_key}, roots_},
      {{next.certificate + roots_.substr(0, 200), next.private_key}, roots_},
      {{next.certificate, next.private_key.substr(0, 100)}, roots_},
      {{"", ""}, roots_},
      {next, ""},
      {next, roots_ + other_ca.substr(0, 200)},
      {next, other_ca},
      {Issue(kStart - 1), roots_},
      {Issue(3 * kStart, 0, "client.example"), roots_},
      {Issue(3 * kStart, 0, "*.vectron.internal"), roots_}};
  for (const auto& [pair, bundle] : unusable) {
    Write(pair, bundle);
    EXPECT_THAT(PollAfter(1), ::testing::Pair(2.0 * kStart, true));
  }
  Write(next, other_ca + roots_);
  EXPECT_THAT(PollAfter(1), ::testing::Pair(3.0 * kStart, false));
}

TEST_F(TlsReloaderTest, LoadsACertificateOnceItBecomesValid) {
  Write(Issue(2 * kStart), roots_);
  ASSERT_EQ(Open(), OkStatus());
  Write(Issue(3 * kStart, kStart + 100), roots_);
  EXPECT_THAT(PollAfter(1), ::testing::Pair(2.0 * kStart, true));
  EXPECT_THAT(PollAfter(100), ::testing::Pair(3.0 * kStart, false));
}

TEST_F(TlsReloaderTest, StartupErrorNamesTheFileAndTheCause) {
  EXPECT_EQ(Open().message(), files_.certificate + " does not exist");
  Write(Issue(86'400), roots_);
  EXPECT_THAT(std::string(Open().message()),
              ::testing::AllOf(::testing::HasSubstr(files_.certificate),
                               ::testing::HasSubstr("expired on 1970-01-02 00:00:00 UTC")));
}

}  // namespace
}  // namespace vectron::server
