{{/* The flags that the chart gives to `sealane serve`, as a YAML list. */}}
{{- define "sealane.flags" -}}
- --node-id=$(POD_NAME)
- --data-dir=/var/lib/sealane/{{ .Values.dataDir }}
- --grpc-addr=:7450
- --http-addr=:7451
- --peer-addr=:7452
- --advertise-peer-addr=$(POD_NAME).{{ include "sealane.peers" . }}:7452
{{- if include "sealane.joinsByFile" . }}
- --config=/etc/sealane-join/$(POD_NAME).yaml
{{- else if .Values.join }}
- --join={{ include "sealane.service" . }}:7452
{{- else }}
- --initial-cluster={{ include "sealane.founders" . }}
- --shards={{ .Values.shards }}
{{- end }}
{{- if eq (int .Values.replicationFactor) 5 }}
- --replicas=5
{{- end }}
{{- if include "sealane.tlsSecret" . }}
- --tls-cert=/etc/sealane-tls/tls.crt
- --tls-key=/etc/sealane-tls/tls.key
- --tls-ca=/etc/sealane-tls/ca.crt
{{- else }}
- --tls-cert=/etc/sealane/node.pem
- --tls-key=/etc/sealane/node.key
- --tls-ca=/etc/sealane/ca.pem
{{- end }}
{{- if (.Values.tls).apiSecret }}
- --api-tls-cert=/etc/sealane-api-tls/tls.crt
- --api-tls-key=/etc/sealane-api-tls/tls.key
{{- end }}
{{- if (.Values.monitor).enabled }}
- --monitor-addr=:7453
{{- end }}
- --auth-config=/etc/sealane/auth.yaml
- --cluster-key=/etc/sealane/cluster.keys
- --log-format=json
{{- with (.Values.backup).to }}
- {{ printf "--backup-to=%s" . | quote }}
{{- with $.Values.backup.every }}
- {{ printf "--backup-every=%s" . | quote }}
{{- end }}
- --backup-keep={{ $.Values.backup.keep | default 7 }}
{{- if kindIs "bool" $.Values.backup.continuous }}
- --backup-continuous={{ $.Values.backup.continuous }}
{{- end }}
{{- end }}
{{- end }}
