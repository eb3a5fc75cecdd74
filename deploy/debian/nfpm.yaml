# deploy/dist sets the variables.
name: sealane
arch: ${ARCH}
version: ${DEB_VERSION}
version_schema: none
section: net
maintainer: The Sealane project
homepage: https://github.com/sealane/sealane
description: Durable delivery to webhooks, brokers and consumers
depends: [ca-certificates, passwd]
recommends: [logrotate]
umask: 0o022
contents:
  - {src: "${STAGE}/sealane", dst: /usr/bin/sealane, expand: true}
  - {src: "${STAGE}/completions/sealane.bash", dst: /usr/share/bash-completion/completions/sealane, expand: true}
  - {src: "${STAGE}/completions/sealane.zsh", dst: /usr/share/zsh/vendor-completions/_sealane, expand: true}
  - {src: "${STAGE}/completions/sealane.fish", dst: /usr/share/fish/vendor_completions.d/sealane.fish, expand: true}
  - {src: deploy/debian/sealane.service, dst: /usr/lib/systemd/system/sealane.service}
  # Any change to this file, even to a comment, makes dpkg stop an upgrade with a question wherever it was edited.
  - {src: deploy/debian/sealane.yaml, dst: /etc/sealane/sealane.yaml, type: config|noreplace}
  - {src: deploy/debian/logrotate, dst: /etc/logrotate.d/sealane, type: config|noreplace}
  - {src: "${MANUAL}", dst: /usr/share/doc/sealane, type: tree, expand: true}
scripts:
  postinstall: deploy/debian/postinst
  preremove: deploy/debian/prerm
