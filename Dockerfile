FROM golang:1.26 AS build
WORKDIR /src
COPY go.mod go.sum ./
RUN go mod download
COPY . .
RUN CGO_ENABLED=0 go build -trimpath -o /out/ringlog ./cmd/ringlog && mkdir /out/data

# tools/packaging/ociimage writes the same image for `make dist`; `make deploy-test` compares the two.
FROM scratch
COPY --from=build /etc/ssl/certs/ca-certificates.crt /etc/ssl/certs/
COPY --from=build /out/ringlog /usr/bin/ringlog
# Create /var/lib first: --chown also applies to missing parents.
COPY --from=build /out/data /var/lib
COPY --from=build --chown=10001:10001 /out/data /var/lib/ringlog
COPY tools/packaging/container.toml /etc/ringlog/ringlog.toml
USER 10001:10001
# The default data directory, ./data, is inside the volume whatever the command.
WORKDIR /var/lib/ringlog
VOLUME /var/lib/ringlog
EXPOSE 9092
ENTRYPOINT ["/usr/bin/ringlog"]
CMD ["serve", "--config", "/etc/ringlog/ringlog.toml"]
