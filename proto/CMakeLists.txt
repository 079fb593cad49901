# vectron_proto(<name> PROTOS a.proto ... [GRPC] [DEPS x ...])
#   A library of the C++ code that protoc generates from PROTOS, which are relative to this
#   directory. GRPC also generates the services. The code is written to the build tree and compiled
#   without Vectron's warning flags. Include paths mirror the .proto paths:
#   "vectron/v1/vectron.pb.h", "vectron/v1/vectron.grpc.pb.h".
set(VECTRON_PROTO_OUT "${CMAKE_CURRENT_BINARY_DIR}/generated")
file(MAKE_DIRECTORY "${VECTRON_PROTO_OUT}")
find_program(VECTRON_GRPC_PLUGIN grpc_cpp_plugin REQUIRED)

function(vectron_proto name)
  cmake_parse_arguments(ARG "GRPC" "" "PROTOS;DEPS" ${ARGN})
  set(sources)
  foreach(proto IN LISTS ARG_PROTOS)
    string(REGEX REPLACE "\\.proto$" "" stem "${proto}")
    set(outputs "${VECTRON_PROTO_OUT}/${stem}.pb.cc" "${VECTRON_PROTO_OUT}/${stem}.pb.h")
    set(arguments "--cpp_out=${VECTRON_PROTO_OUT}")
    if(ARG_GRPC)
      list(APPEND outputs "${VECTRON_PROTO_OUT}/${stem}.grpc.pb.cc"
           "${VECTRON_PROTO_OUT}/${stem}.grpc.pb.h")
      list(APPEND arguments "--grpc_out=${VECTRON_PROTO_OUT}"
           "--plugin=protoc-gen-grpc=${VECTRON_GRPC_PLUGIN}")
    endif()
    add_custom_command(
      OUTPUT ${outputs}
      COMMAND protobuf::protoc "--proto_path=${CMAKE_CURRENT_SOURCE_DIR}" ${arguments}
              "${CMAKE_CURRENT_SOURCE_DIR}/${proto}"
      # Depend on all of them, because they may import each other.
      DEPENDS ${ARG_PROTOS} protobuf::protoc
      COMMENT "protoc ${proto}"
      VERBATIM)
    list(APPEND sources ${outputs})
  endforeach()
  add_library(${name} STATIC ${sources})
  add_custom_target(${name}_sources DEPENDS ${sources})
  add_dependencies(generated_sources ${name}_sources)
  target_include_directories(${name} SYSTEM PUBLIC "${VECTRON_PROTO_OUT}")
  target_link_libraries(${name} PUBLIC protobuf::libprotobuf ${ARG_DEPS})
  if(ARG_GRPC)
    target_link_libraries(${name} PUBLIC gRPC::grpc++)
  endif()
endfunction()

# The google.rpc error model, sent in the grpc-status-details-bin trailer.
vectron_proto(vectron_proto_status PROTOS google/rpc/error_details.proto)
# The public API.
vectron_proto(vectron_proto_v1 GRPC PROTOS vectron/v1/vectron.proto)
# Internal messages that nodes persist and exchange.
vectron_proto(vectron_proto_internal PROTOS vectron/internal/payload_index.proto
                                            vectron/internal/placement.proto
                                            vectron/internal/shard.proto)
# Standard gRPC services that the server implements.
vectron_proto(vectron_proto_grpc PROTOS grpc/health/v1/health.proto
                                        grpc/reflection/v1/reflection.proto)
