# vectron_proto(<name> PROTOS a.proto ... [DEPS x ...] [COLD [a.proto ...]]
#               [FROM directory INTO subdirectory])
#   A library of the C++ code that protoc generates from PROTOS, which are relative to this
#   directory. The code is written to the build tree and compiled without Vectron's warning flags.
#   Include paths mirror the .proto paths: "vectron/v1/vectron.pb.h".
#
#   Generated code is long and gains little from optimization, so all of it is compiled as cold code.
#   COLD marks the listed files, or all if none is listed, as rarely used. Their messages get no
#   parsers and serializers of their own, and use reflection instead.
#
#   FROM takes PROTOS from another directory. Their include paths then start with INTO.
set(VECTRON_PROTO_OUT "${CMAKE_CURRENT_BINARY_DIR}/generated")
file(MAKE_DIRECTORY "${VECTRON_PROTO_OUT}")

function(vectron_proto name)
  cmake_parse_arguments(ARG "" "FROM;INTO" "PROTOS;DEPS;COLD" ${ARGN})
  if("COLD" IN_LIST ARG_KEYWORDS_MISSING_VALUES)
    set(ARG_COLD ${ARG_PROTOS})
  endif()
  set(from "${CMAKE_CURRENT_SOURCE_DIR}")
  set(out "${VECTRON_PROTO_OUT}")
  if(ARG_FROM)
    set(from "${ARG_FROM}")
    set(out "${VECTRON_PROTO_OUT}/${ARG_INTO}")
    file(MAKE_DIRECTORY "${out}")
  endif()
  list(TRANSFORM ARG_PROTOS PREPEND "${from}/" OUTPUT_VARIABLE inputs)
  add_library(${name} STATIC)
  set(sources)
  foreach(proto IN LISTS ARG_PROTOS)
    string(REGEX REPLACE "\\.proto$" "" stem "${proto}")
    set(outputs "${out}/${stem}.pb.cc" "${out}/${stem}.pb.h")
    set(mode speed)
    if(proto IN_LIST ARG_COLD)
      set(mode code_size)
    endif()
    vectron_precompile(${name} COLD SOURCES "${out}/${stem}.pb.cc")
    add_custom_command(
      OUTPUT ${outputs}
      COMMAND protobuf::protoc "--proto_path=${from}" "--cpp_out=${mode}:${out}" "${from}/${proto}"
      # Depend on all of the .proto files, because they may import each other.
      DEPENDS ${inputs} protobuf::protoc
      COMMENT "protoc ${proto}"
      VERBATIM)
    list(APPEND sources ${outputs})
  endforeach()
  target_sources(${name} PRIVATE ${sources})
  add_custom_target(${name}_sources DEPENDS ${sources})
  add_dependencies(generated_sources ${name}_sources)
  target_include_directories(${name} SYSTEM PUBLIC "${VECTRON_PROTO_OUT}")
  target_link_libraries(${name} PUBLIC protobuf::libprotobuf ${ARG_DEPS})
endfunction()

# The google.rpc error model, sent in the grpc-status-details-bin trailer.
vectron_proto(vectron_proto_status PROTOS google/rpc/error_details.proto COLD)
# The parts of a request that all layers share.
vectron_proto(vectron_proto_model PROTOS vectron/internal/payload_index.proto
                                         vectron/internal/time.proto
                                         vectron/internal/vector_field.proto
                                         vectron/model/filter.proto
                                         vectron/model/index.proto
                                         vectron/model/options.proto
                                         vectron/model/search.proto
                                         vectron/model/settings.proto)
# The public API.
vectron_proto(vectron_proto_v1 PROTOS vectron/v1/vectron.proto)
# Its grpc++ stubs, for tests.
if(VECTRON_BUILD_TESTS)
  set(stubs "${VECTRON_PROTO_OUT}/vectron/v1/vectron.grpc.pb")
  find_program(VECTRON_GRPC_PLUGIN grpc_cpp_plugin REQUIRED)
  add_custom_command(
    OUTPUT "${stubs}.cc" "${stubs}.h"
    COMMAND protobuf::protoc "--proto_path=${CMAKE_CURRENT_SOURCE_DIR}"
            "--grpc_out=${VECTRON_PROTO_OUT}" "--plugin=protoc-gen-grpc=${VECTRON_GRPC_PLUGIN}"
            "${CMAKE_CURRENT_SOURCE_DIR}/vectron/v1/vectron.proto"
    DEPENDS vectron/v1/vectron.proto protobuf::protoc
    VERBATIM)
  add_library(vectron_proto_v1_stubs STATIC "${stubs}.cc")
  vectron_precompile(vectron_proto_v1_stubs COLD SOURCES "${stubs}.cc")
  target_link_libraries(vectron_proto_v1_stubs PUBLIC vectron_proto_v1 gRPC::grpc++)
endif()
# Qdrant's gRPC API. The service files are compiled only for their descriptors, which gRPC server
# reflection returns.
vectron_proto(vectron_proto_qdrant FROM "${VECTRON_QDRANT_PROTO_DIR}" INTO qdrant
              PROTOS collections.proto collections_service.proto json_with_int.proto points.proto
                     points_service.proto qdrant.proto qdrant_common.proto snapshots_service.proto
              COLD collections.proto)
target_compile_options(vectron_proto_qdrant PRIVATE -Wno-deprecated-declarations)
# Internal messages that nodes persist.
vectron_proto(vectron_proto_internal PROTOS vectron/internal/backup.proto
                                            vectron/internal/placement.proto
                                            vectron/internal/shard.proto
                                            vectron/internal/shard_index.proto
                                            vectron/internal/shard_summary.proto
              DEPS vectron_proto_model
              COLD vectron/internal/backup.proto vectron/internal/shard_summary.proto)
# The requests and responses that nodes exchange.
vectron_proto(vectron_proto_peer PROTOS vectron/peer/placement.proto
                                        vectron/peer/raft.proto
                                        vectron/peer/worker.proto
              DEPS vectron_proto_internal vectron_proto_model vectron_proto_v1)
# The calls between a standby and its primary.
vectron_proto(vectron_proto_standby PROTOS vectron/peer/standby.proto DEPS vectron_proto_internal)
# Standard gRPC services that the server implements.
vectron_proto(vectron_proto_grpc PROTOS grpc/health/v1/health.proto
                                        grpc/reflection/v1/reflection.proto COLD)
