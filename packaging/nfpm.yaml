# The .deb and the .rpm. scripts/release sets the variables.
name: innkeeper
arch: ${ARCH}
version: ${VERSION}
section: net
priority: optional
maintainer: Innkeeper developers
license: Apache-2.0
description: |
  Clustered realtime broker that never loses count
  Official Ably SDKs connect to it. It always knows how many clients are on a
  channel, and tells a backend when the first comes and the last has gone.

contents:
- {src: "${STAGE}/innkeeper", dst: /usr/bin/innkeeper, expand: true, file_info: {mode: 0755}}
- {src: packaging/innkeeper.service, dst: /usr/lib/systemd/system/innkeeper.service, file_info: {mode: 0644}}
- {src: packaging/innkeeper-worker@.service, dst: /usr/lib/systemd/system/innkeeper-worker@.service, file_info: {mode: 0644}}
- {src: packaging/innkeeper-workers.service, dst: /usr/lib/systemd/system/innkeeper-workers.service, file_info: {mode: 0644}}
- {src: packaging/worker-users.sh, dst: /usr/lib/systemd/system-generators/innkeeper-worker-users, file_info: {mode: 0755}}
- {src: packaging/innkeeper-backup.service, dst: /usr/lib/systemd/system/innkeeper-backup.service, file_info: {mode: 0644}}
# The configuration holds secrets, which the service reads and does not change.
- {dst: /etc/innkeeper, type: dir, file_info: {mode: 0750, group: innkeeper}}
- {src: packaging/innkeeper.yaml, dst: /etc/innkeeper/innkeeper.yaml, type: config|noreplace, file_info: {mode: 0640, group: innkeeper}}
# Ubuntu runs needrestart after each upgrade.
- {src: packaging/needrestart.conf, dst: /etc/needrestart/conf.d/innkeeper.conf, type: config, packager: deb, file_info: {mode: 0644}}
- {src: docs/innkeeper.yaml, dst: /usr/share/doc/innkeeper/innkeeper.yaml, file_info: {mode: 0644}}
- {src: docs/operate/operations.md, dst: /usr/share/doc/innkeeper/operations.md, file_info: {mode: 0644}}
- {src: docs/operate/backups.md, dst: /usr/share/doc/innkeeper/backups.md, file_info: {mode: 0644}}
- {src: docs/deploy/systemd.md, dst: /usr/share/doc/innkeeper/systemd.md, file_info: {mode: 0644}}
- {src: docs/backend/workers.md, dst: /usr/share/doc/innkeeper/workers.md, file_info: {mode: 0644}}
- {src: docs/operate/upgrading.md, dst: /usr/share/doc/innkeeper/upgrading.md, file_info: {mode: 0644}}
- {src: docs/reference/workers.md, dst: /usr/share/doc/innkeeper/reference/workers.md, file_info: {mode: 0644}}
- {src: docs/reference/faults.md, dst: /usr/share/doc/innkeeper/reference/faults.md, file_info: {mode: 0644}}
- {src: docs/reference/topology.md, dst: /usr/share/doc/innkeeper/reference/topology.md, file_info: {mode: 0644}}
- {src: docs/reference/app-changes.md, dst: /usr/share/doc/innkeeper/reference/app-changes.md, file_info: {mode: 0644}}
- {src: docs/reference/capacity.md, dst: /usr/share/doc/innkeeper/reference/capacity.md, file_info: {mode: 0644}}
- {src: packaging/grafana/innkeeper.json, dst: /usr/share/doc/innkeeper/grafana.json, file_info: {mode: 0644}}
- {src: packaging/grafana/alerts.yaml, dst: /usr/share/doc/innkeeper/alerts.yaml, file_info: {mode: 0644}}
- {src: LICENSE, dst: /usr/share/doc/innkeeper/copyright, file_info: {mode: 0644}}
- {src: "${STAGE}/THIRD_PARTY_LICENSES", dst: /usr/share/doc/innkeeper/THIRD_PARTY_LICENSES, expand: true, file_info: {mode: 0644}}

scripts:
  preinstall: packaging/preinstall.sh
  postinstall: packaging/postinstall.sh
  preremove: packaging/preremove.sh
  postremove: packaging/postremove.sh

overrides:
  deb:
    depends: [passwd]
  rpm:
    depends: [/usr/sbin/useradd]
