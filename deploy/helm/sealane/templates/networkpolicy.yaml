{{- if (.Values.networkPolicy).enabled }}
apiVersion: networking.k8s.io/v1
kind: NetworkPolicy
metadata:
  name: {{ .Release.Name }}
  labels: {{ include "sealane.labels" . }}
spec:
  podSelector:
    matchLabels: {{ include "sealane.labels" . }}
  # Outgoing traffic stays open, since destinations can be anywhere.
  policyTypes: [Ingress]
  ingress:
    - ports: [{port: 7452}]
      from:
        - podSelector:
            matchLabels: {{ include "sealane.labels" . }}
    - ports: [{port: 7450}, {port: 7451}]
      {{- with .Values.networkPolicy.clients }}
      from: {{ toJson . }}
      {{- end }}
    {{- if (.Values.monitor).enabled }}
    - ports: [{port: 7453}]
      {{- with .Values.networkPolicy.monitors }}
      from: {{ toJson . }}
      {{- end }}
    {{- end }}
{{- end }}
