{{- with (.Values.tls).issuerRef }}
apiVersion: cert-manager.io/v1
kind: Certificate
metadata:
  name: {{ $.Release.Name }}
  labels: {{ include "sealane.labels" $ }}
spec:
  secretName: {{ include "sealane.tlsSecret" $ | quote }}
  issuerRef: {{ toJson . }}
  dnsNames:
    - {{ include "sealane.service" $ }}
    - "*.{{ include "sealane.peers" $ }}"
    {{- range $.Values.tls.dnsNames }}
    - {{ quote . }}
    {{- end }}
  # A node is a server to the nodes that call it, and a client of those that it calls.
  usages: [digital signature, server auth, client auth]
  privateKey: {algorithm: ECDSA, size: 256, rotationPolicy: Always}
{{- end }}
