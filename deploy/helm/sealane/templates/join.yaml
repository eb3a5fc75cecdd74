{{- if include "sealane.joinsByFile" . }}
# Each pod joins through the one before it, and the first through the last, so a single survivor leads to all.
# A Service for joining would have a name that the certificates of running clusters lack.
apiVersion: v1
kind: ConfigMap
metadata:
  name: {{ .Release.Name }}-join
  labels: {{ include "sealane.labels" . }}
data:
  {{- $count := int .Values.replicas }}
  {{- range $i := until $count }}
  {{- $before := mod (add $i $count -1) $count }}
  {{ $.Release.Name }}-{{ $i }}.yaml: "join: {{ $.Release.Name }}-{{ $before }}.{{ include "sealane.peers" $ }}:7452"
  {{- end }}
{{- end }}
