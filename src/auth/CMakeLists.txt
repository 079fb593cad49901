vectron_library(vectron_auth
  SOURCES
    access_control.cc
    audit_log.cc
    change_description.cc
    jwt.cc
    rate_limiter.cc
    session.cc
  DEPS vectron_gateway vectron_telemetry
  PRIVATE_DEPS vectron_jwt OpenSSL::Crypto)

vectron_test(auth_test
  SOURCES
    access_control_test.cc
    audit_log_test.cc
    jwt_test.cc
    rate_limiter_test.cc
  DEPS vectron_auth vectron_gateway_testing OpenSSL::Crypto)
