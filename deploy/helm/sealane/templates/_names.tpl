{{- define "sealane.labels" -}}
{{ dict "app.kubernetes.io/name" "sealane" "app.kubernetes.io/instance" .Release.Name | toJson }}
{{- end }}

{{- define "sealane.service" -}}
{{ .Release.Name }}.{{ .Release.Namespace }}.svc
{{- end }}

{{- define "sealane.peers" -}}
{{ .Release.Name }}-peers.{{ .Release.Namespace }}.svc
{{- end }}

{{- define "sealane.founders" -}}
{{- range $i := until (int .Values.founders) -}}
{{ if $i }},{{ end }}{{ $.Release.Name }}-{{ $i }}={{ $.Release.Name }}-{{ $i }}.{{ include "sealane.peers" $ }}:7452
{{- end }}
{{- end }}

{{- define "sealane.tlsSecret" -}}
{{- if (.Values.tls).secret }}{{ .Values.tls.secret }}{{ else if (.Values.tls).issuerRef }}{{ .Release.Name }}-tls{{ end }}
{{- end }}
