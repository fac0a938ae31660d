FROM golang:1.27 AS build
WORKDIR /src
COPY go.mod go.sum ./
RUN go mod download
COPY . .
RUN make release RELEASE=/out/ringlog && tools/packaging/image-dirs.sh /out/dirs

# tools/packaging/ociimage writes the same image for `make dist`; `make deploy-test` compares the two.
FROM scratch
COPY --from=build /etc/ssl/certs/ca-certificates.crt /etc/ssl/certs/
COPY --from=build /out/ringlog /usr/bin/ringlog
COPY --from=build /out/dirs /
COPY tools/packaging/container.toml /etc/ringlog/ringlog.toml
USER 10001:10001
# Tells the broker to look for the volumes and files of Kafka's images.
ENV RINGLOG_IMAGE_ROOT=/
# The default data directory, ./data, is inside the volume whatever the command.
WORKDIR /var/lib/ringlog
VOLUME /var/lib/ringlog
EXPOSE 9092
HEALTHCHECK --interval=5s --timeout=15s --start-period=5m --retries=3 CMD ["/usr/bin/ringlog", "ready"]
ENTRYPOINT ["/usr/bin/ringlog"]
CMD ["serve", "--config", "/etc/ringlog/ringlog.toml"]
