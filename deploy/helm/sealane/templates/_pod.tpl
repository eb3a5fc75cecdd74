{{- define "sealane.pod" -}}
automountServiceAccountToken: false
serviceAccountName: {{ quote .Values.serviceAccountName }}
{{ include "sealane.placement" . }}
{{- end }}

{{- /* Newer values have their defaults here too, because --reuse-values leaves them out. */}}
{{- define "sealane.placement" -}}
imagePullSecrets: {{ toJson .Values.imagePullSecrets }}
nodeSelector: {{ toJson .Values.nodeSelector }}
tolerations: {{ toJson .Values.tolerations }}
securityContext:
  runAsNonRoot: true
  {{- if ne (toString .Values.runAsUser) "auto" }}
  {{- $id := .Values.runAsUser | default 65532 | int64 }}
  runAsUser: {{ $id }}
  runAsGroup: {{ $id }}
  fsGroup: {{ $id }}
  {{- end }}
  fsGroupChangePolicy: OnRootMismatch
  seccompProfile: {type: RuntimeDefault}
{{- end }}

{{- define "sealane.rollsPods" -}}
{{- if ne (toString (.Values.roll).enabled) "false" }}yes{{ end }}
{{- end }}

{{- define "sealane.joinsByFile" -}}
{{- if and .Values.join (not .Values.settings.config) }}yes{{ end }}
{{- end }}

{{- define "sealane.plaintext" -}}
{{- if eq (toString (get .Values.settings "api-plaintext")) "true" }}yes{{ end }}
{{- end }}

{{- define "sealane.container" -}}
image: {{ required "image is required: build deploy/Dockerfile, push it, and name it with its tag" .Values.image | quote }}
resources: {{ toJson .Values.resources }}
{{ include "sealane.containerSecurity" . }}
{{- end }}

{{- define "sealane.containerSecurity" -}}
securityContext:
  allowPrivilegeEscalation: false
  readOnlyRootFilesystem: true
  capabilities: {drop: [ALL]}
{{- end }}
