vectron_library(vectron_cli
  COLD
  SOURCES
    admin/admin_command.cc
    admin/api_keys.cc
    admin/cluster_client.cc
    admin/cluster_operation.cc
    admin/cluster_report.cc
    admin/collection_report.cc
    admin/compact.cc
    admin/comparison.cc
    admin/decommission.cc
    admin/group_health.cc
    admin/operation_progress.cc
    admin/status_line.cc
    backup/backup_client.cc
    backup/backup_command.cc
    cert.cc
    client.cc
    exit_codes.cc
    json_output.cc
    serve.cc
    server_address.cc
    table.cc
  DEPS vectron_net vectron_proto_v1 vectron_server
  PRIVATE_DEPS CLI11::CLI11 vectron_net_http vectron_proto_grpc)

add_executable(vectron main.cc)
vectron_precompile(vectron COLD SOURCES main.cc)
target_link_libraries(vectron PRIVATE vectron_cli CLI11::CLI11)
# The linker keeps the first copy of an inline function or template instance. The objects on the
# request path go first, so that the linker keeps their copies and not those from COLD sources,
# which are compiled at a lower optimization level.
foreach(library index shard storage model base consensus worker gateway net cluster api_grpc api_rest)
  target_sources(vectron PRIVATE $<TARGET_OBJECTS:vectron_${library}>)
endforeach()

vectron_test(cli_test
  SOURCES
    admin/cluster_report_test.cc
    admin/decommission_test.cc
    admin/operation_progress_test.cc
    json_output_test.cc
    table_test.cc
  DEPS vectron_cli)
