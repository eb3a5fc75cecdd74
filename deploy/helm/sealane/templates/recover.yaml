{{- if .Values.recover.pod }}
{{- /* A job cannot be changed, so other values make another job, with a backup of its own. */}}
{{- $try := toJson .Values | sha256sum | trunc 8 }}
{{- $backup := printf "/var/lib/sealane/backup-for-%s-%s" .Values.dataDir $try }}
{{- if .Values.recover.backupURL }}
{{- $backup = .Values.recover.backupURL }}
{{- else if .Values.recover.backupClaim }}
{{- $backup = printf "/backups/%s" .Values.recover.backupPath }}
{{- else if eq .Values.dataDir .Values.recover.fromDataDir }}
{{- fail "dataDir must differ from recover.fromDataDir: the new cluster needs empty directories" }}
{{- end }}
apiVersion: batch/v1
kind: Job
metadata:
  name: {{ .Release.Name | trunc 45 | trimSuffix "-" }}-recover-{{ $try }}
spec:
  template:
    metadata:
      labels: {sealane-recover: {{ quote .Release.Name }}}
    spec:
      # The first tries fail until the survivor has stopped.
      restartPolicy: OnFailure
      {{- include "sealane.pod" . | nindent 6 }}
      {{- if not (or .Values.recover.backupClaim .Values.recover.backupURL) }}
      initContainers:
        - name: backup
          {{- include "sealane.container" . | nindent 10 }}
          args:
            - backup
            - create
            - {{ $backup }}
            - --from-data-dir=/var/lib/sealane/{{ .Values.recover.fromDataDir }}
            - --allow-lost-shards={{ .Values.recover.allowLostShards }}
            {{- if .Values.recover.acceptLoss }}
            - --accept-loss
            {{- end }}
          volumeMounts:
            - {name: data, mountPath: /var/lib/sealane}
      {{- end }}
      containers:
        - name: restore
          {{- include "sealane.container" . | nindent 10 }}
          args:
            - backup
            - restore
            - {{ quote $backup }}
            - --data-dir=/var/lib/sealane/{{ .Values.dataDir }}
            - --node-id={{ .Values.recover.pod }}
            {{- with .Values.recover.until }}
            - {{ printf "--until=%s" . | quote }}
            {{- end }}
            {{- with .Values.recover.beforeOperation }}
            - {{ printf "--before-operation=%s" . | quote }}
            {{- end }}
            {{- with .Values.recover.cluster }}
            - {{ printf "--cluster=%s" . | quote }}
            {{- end }}
          {{- if .Values.recover.backupURL }}
          env:
            {{- include "sealane.backupEnv" . | indent 12 }}
            {{- range .Values.env }}
            - {{ toJson . }}
            {{- end }}
          envFrom: {{ toJson .Values.envFrom }}
          {{- end }}
          volumeMounts:
            - {name: data, mountPath: /var/lib/sealane}
            {{- include "sealane.backupCAMount" . | indent 12 }}
            {{- if .Values.recover.backupClaim }}
            - {name: backups, mountPath: /backups}
            {{- end }}
      volumes:
        {{- include "sealane.backupCAVolume" . | indent 8 }}
        - {name: data, persistentVolumeClaim: {claimName: "data-{{ .Values.recover.pod }}"}}
        {{- with .Values.recover.backupClaim }}
        - {name: backups, persistentVolumeClaim: {claimName: {{ quote . }}}}
        {{- end }}
{{- end }}
