# The image from which the Helm chart copies xenon and xenoncli into each pod. It contains no database server.
# The build context is the directory that holds the archive of `make dist`:
#
#   make dist
#   docker build --file packaging/image/Dockerfile --tag REGISTRY/xenon:VERSION target/dist

# Any base with `cp` works, because the programs are static.
ARG BASE=busybox:1.37

FROM ${BASE} AS archive
ADD xenon-*-linux-x86_64.tar.gz /archive/

FROM ${BASE}
COPY --from=archive /archive/*/bin/* /usr/local/bin/
COPY --from=archive /archive/*/share/doc/xenon/LICENSE-* /usr/local/share/doc/xenon/
USER 999:999
CMD ["xenoncli", "--help"]
