# From the repository root: docker build -f deploy/Dockerfile -t vectron:2.1.0 .
FROM rust:1.100-bookworm AS build
WORKDIR /src
COPY --from=mambaorg/micromamba:2 /bin/micromamba /usr/local/bin/
COPY .python-version .
COPY scripts/install-deps scripts/install-toolchain scripts/
ENV PATH=/opt/toolchain/bin:$PATH
RUN scripts/install-toolchain /opt/toolchain && scripts/install-deps build
COPY . .
RUN make build-optimized && deploy/stage-rootfs build/release/vectron-optimized /rootfs

# deploy/build-image replaces this stage with one made from a local binary.
FROM scratch AS rootfs
COPY --from=build /rootfs /

FROM scratch
COPY --from=rootfs /system /
COPY --from=rootfs --chown=65532:65532 /state /var/lib
LABEL org.opencontainers.image.title="Vectron" \
      org.opencontainers.image.description="A distributed vector database"
USER 65532:65532
ENV VECTRON_HTTP_LISTEN=0.0.0.0:6333 VECTRON_GRPC_LISTEN=0.0.0.0:6334
EXPOSE 6333 6334 6335
ENTRYPOINT ["/usr/bin/vectron"]
CMD ["serve", "--data-dir=/var/lib/vectron"]
