# dist.sh sets VERSION, ARCH, STAGE and MANUAL.
name: ringlog
version: ${VERSION}
version_schema: none
arch: ${ARCH}
section: net
maintainer: Ringlog
description: Partitioned, append-only log compatible with Kafka clients
depends: [passwd]
contents:
  - {src: "${STAGE}/ringlog", dst: /usr/bin/ringlog, expand: true}
  - {src: "${STAGE}/ringlog.toml", dst: /etc/ringlog/ringlog.toml, type: config, expand: true, file_info: {mode: 0640, group: ringlog}}
  - {src: "${STAGE}/ringlog.service", dst: /usr/lib/systemd/system/ringlog.service, expand: true}
  - {src: "${STAGE}/completions/ringlog.bash", dst: /usr/share/bash-completion/completions/ringlog, expand: true}
  - {src: "${STAGE}/completions/ringlog.zsh", dst: /usr/share/zsh/vendor-completions/_ringlog, expand: true}
  - {src: "${STAGE}/completions/ringlog.fish", dst: /usr/share/fish/vendor_completions.d/ringlog.fish, expand: true}
  - {src: "${MANUAL}", dst: /usr/share/doc/ringlog, type: tree, expand: true}
scripts:
  postinstall: tools/packaging/postinst
  preremove: tools/packaging/prerm
  postremove: tools/packaging/postrm
