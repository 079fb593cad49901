vectron_library(vectron_telemetry
  SOURCES
    request_observer.cc
    trace_exporter.cc
  DEPS vectron_gateway vectron_net_http)
