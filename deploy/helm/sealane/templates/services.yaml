# Clients reach any ready node here.
apiVersion: v1
kind: Service
metadata:
  name: {{ .Release.Name }}
  labels: {{ include "sealane.labels" . }}
spec:
  selector: {{ include "sealane.labels" . }}
  ports:
    {{- if include "sealane.plaintext" . }}
    - {name: grpc, port: 7450, appProtocol: grpc}
    - {name: http, port: 7451}
    {{- else }}
    - {name: grpc, port: 7450, appProtocol: tls}
    - {name: https, port: 7451}
    {{- end }}
    {{- /* join.yaml needs the setting config. Where the values use it, pods join through this Service instead. */}}
    {{- if .Values.settings.config }}
    - {name: peer, port: 7452}
    {{- end }}
---
# Each pod's own name. Nodes become ready only after they have found each other.
apiVersion: v1
kind: Service
metadata:
  name: {{ .Release.Name }}-peers
  labels: {{ include "sealane.labels" . }}
spec:
  clusterIP: None
  publishNotReadyAddresses: true
  selector: {{ include "sealane.labels" . }}
  ports:
    - {name: peer, port: 7452}
    {{- if (.Values.monitor).enabled }}
    - {name: monitor, port: 7453}
    {{- end }}
