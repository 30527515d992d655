# The image from which the Helm chart copies xenon and xenoncli into each pod. It contains no database server.
# The build context is the directory that holds the archive of `make dist`:
#
#   make dist
#   docker build --file packaging/image/Dockerfile --tag REGISTRY/xenon:VERSION target/dist
#
# For arm64, add --platform linux/arm64 --build-arg ARCH=aarch64. That has not been tried.

# Any base with `cp` works, because the programs are static.
ARG BASE=busybox:1.37

FROM ${BASE} AS archive
ARG ARCH=x86_64
ADD xenon-*-linux-${ARCH}.tar.gz /archive/

FROM ${BASE}
COPY --from=archive /archive/*/bin/* /usr/local/bin/
COPY --from=archive /archive/*/share/doc/xenon/*LICENSE* /usr/local/share/doc/xenon/
USER 999:999
CMD ["xenoncli", "--help"]
