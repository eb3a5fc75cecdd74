# Clients and joining nodes reach any ready node here.
apiVersion: v1
kind: Service
metadata:
  name: {{ .Release.Name }}
  labels: {{ include "sealane.labels" . }}
spec:
  selector: {{ include "sealane.labels" . }}
  ports:
    - {name: grpc, port: 7450, appProtocol: tls}
    - {name: https, port: 7451}
    - {name: peer, port: 7452}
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
