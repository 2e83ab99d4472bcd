# A non-root image with the agent, and BusyBox for handlers:
#   docker build -t foca-agent .
#   docker run --rm -it foca-agent demo

FROM docker.io/library/rust:1.95-slim-bookworm AS build
RUN apt-get update && apt-get install -y --no-install-recommends busybox-static python3
WORKDIR /src
COPY . .
# Linked statically, because the final image has no C library.
RUN cargo rustc --release --locked --package foca-agent --bin foca-agent -- -C target-feature=+crt-static
RUN mkdir /out && cp /bin/busybox target/release/foca-agent /out/
RUN ci/release/notices image >/out/NOTICES.txt

FROM scratch
COPY --from=build /out/busybox /bin/
RUN ["/bin/busybox", "--install", "-s", "/bin"]
RUN mkdir -p /etc /run/foca /tmp /var/lib/foca \
    && chmod 1777 /tmp \
    && chown 65532:65532 /run/foca /var/lib/foca \
    && printf 'root:x:0:0::/:/bin/sh\nfoca:x:65532:65532::/var/lib/foca:/bin/sh\n' >/etc/passwd \
    && printf 'root:x:0:\nfoca:x:65532:\n' >/etc/group \
    && echo 'hosts: files dns' >/etc/nsswitch.conf \
    && echo 'multi on' >/etc/host.conf
COPY LICENSE /usr/share/doc/foca-agent/
COPY --from=build /out/NOTICES.txt /usr/share/licenses/foca-agent/
COPY --from=build /out/foca-agent /usr/local/bin/
# The control socket goes into RUNTIME_DIRECTORY.
ENV PATH=/usr/local/bin:/bin RUNTIME_DIRECTORY=/run/foca
# Numeric, because Kubernetes cannot verify `runAsNonRoot` for a user name.
USER 65532:65532
WORKDIR /var/lib/foca
EXPOSE 7946/udp 7946/tcp 7947/tcp
ENTRYPOINT ["foca-agent"]
CMD ["--help"]
