#include "net/dns.h"

#include <boost/asio/io_context.hpp>
#include <boost/asio/ip/tcp.hpp>

namespace vectron::net {

bool IsIpAddress(const std::string& host) {
  boost::system::error_code error;
  boost::asio::ip::make_address(host, error);
  return !error;
}

// This lookup is synchronous, because Asio runs all asynchronous lookups of an io_context on one
// thread, where one slow lookup would delay the others. net::Resolver calls this function on a
// separate thread for each host.
StatusOr<std::vector<std::string>> LookUpHost(const std::string& host) {
  boost::asio::io_context io;
  boost::system::error_code error;
  std::vector<std::string> ips;
  for (const auto& entry : boost::asio::ip::tcp::resolver(io).resolve(host, "0", error)) {
    ips.push_back(entry.endpoint().address().to_string());
  }
  if (error) return MakeError(Reason::kUnavailable, "DNS lookup failed: " + error.message());
  return ips;
}

}  // namespace vectron::net
