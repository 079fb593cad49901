# vectron_proto(<name> PROTOS a.proto ... [GRPC] [DEPS x ...])
#   A library of the C++ that protoc makes of .proto files, which are named by
#   their path from this folder; GRPC adds their services. The code is made in the
#   build tree and compiled without our warnings. Includes have the same path:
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
      # The whole set: a .proto may import any other of its library or below it.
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

# google.rpc's error model: what travels in grpc-status-details-bin.
vectron_proto(vectron_proto_status PROTOS google/rpc/error_details.proto)
# The public interface.
vectron_proto(vectron_proto_v1 GRPC PROTOS vectron/v1/vectron.proto)
# What processes of ours store and tell each other.
vectron_proto(vectron_proto_internal PROTOS vectron/internal/payload_index.proto
                                            vectron/internal/placement.proto
                                            vectron/internal/shard.proto)
# Protocols of gRPC's own that our server speaks.
vectron_proto(vectron_proto_grpc PROTOS grpc/health/v1/health.proto
                                        grpc/reflection/v1/reflection.proto)
