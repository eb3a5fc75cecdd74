apiVersion: policy/v1
kind: PodDisruptionBudget
metadata:
  name: {{ .Release.Name }}
  labels: {{ include "sealane.labels" . }}
spec:
  maxUnavailable: 1
  selector:
    matchLabels: {{ include "sealane.labels" . }}
