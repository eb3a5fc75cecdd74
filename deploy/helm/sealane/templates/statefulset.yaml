{{- if and (not .Values.join) (ne (int .Values.replicas) (int .Values.founders)) }}
{{- fail "replicas must equal founders for a new cluster; to change the size of one that exists, set join=true" }}
{{- end }}
{{- if lt (int .Values.replicas) (min 3 .Values.founders) }}
{{- fail "replicas must stay at 3 or more: fewer can lose the majority" }}
{{- end }}
{{- if and (eq (int .Values.replicationFactor) 5) (lt (int .Values.replicas) 5) }}
{{- fail "replicas must be 5 or more with replicationFactor 5: each pod holds one replica of a shard" }}
{{- end }}
{{- range list "node-id" "data-dir" "grpc-addr" "http-addr" "peer-addr" "initial-cluster" "join" "shards" "replicas" }}
{{- if hasKey $.Values.settings . }}
{{- fail (printf "settings.%s cannot be changed: the chart sets it" .) }}
{{- end }}
{{- end }}
{{- if and (.Values.backup).continuous (not (.Values.backup).to) }}
{{- fail "backup.continuous needs backup.to" }}
{{- end }}
{{- if and (hasPrefix "/" ((.Values.backup).to | default "")) (not (.Values.backup).claim) }}
{{- fail "backup.to is a path, so backup.claim must name the volume claim to mount at /backups" }}
{{- end }}
{{- /* Server-side apply, which Helm 4 uses, cannot remove a field that Kubernetes has filled in. */}}
{{- $live := lookup "apps/v1" "StatefulSet" .Release.Namespace .Release.Name }}
{{- if and (include "sealane.rollsPods" .) (dig "spec" "updateStrategy" "rollingUpdate" "" $live) }}
{{- range $live.metadata.managedFields }}
{{- if eq .operation "Apply" }}
{{- $patch := `'{"spec":{"updateStrategy":{"rollingUpdate":null}}}'` }}
{{- fail (printf "run this once, which restarts nothing, and upgrade again: kubectl -n %s patch statefulset %s -p %s" $.Release.Namespace $.Release.Name $patch) }}
{{- end }}
{{- end }}
{{- end }}
{{- if $live }}
{{- include "sealane.checkStorage" (list . $live) }}
{{- end }}
{{- /* With --reuse-values from an older chart, the value is missing. */}}
{{- $stopDelay := ternary .Values.stopDelaySeconds 10 (hasKey .Values "stopDelaySeconds") | int }}
{{- $tls := include "sealane.tlsSecret" . }}
{{- $scheme := ternary "HTTPS" "HTTP" (empty (include "sealane.plaintext" .)) }}
apiVersion: apps/v1
kind: StatefulSet
metadata:
  name: {{ .Release.Name }}
  labels: {{ include "sealane.labels" . }}
spec:
  serviceName: {{ .Release.Name }}-peers
  replicas: {{ if .Values.recover.pod }}0{{ else }}{{ .Values.replicas }}{{ end }}
  # No founder is ready before all have started.
  podManagementPolicy: Parallel
  {{- if include "sealane.rollsPods" . }}
  # The controller would stop a pod although another is down, so the job of roll.yaml replaces them.
  updateStrategy: {type: OnDelete, rollingUpdate: null}
  {{- else }}
  updateStrategy: {type: RollingUpdate}
  {{- end }}
  # Time for a faulty image to fail, and for leaderships to return, before the next pod stops.
  minReadySeconds: 30
  selector:
    matchLabels: {{ include "sealane.labels" . }}
  template:
    metadata:
      labels: {{ merge (include "sealane.labels" . | fromJson) .Values.podLabels | toJson }}
      annotations: {{ toJson .Values.podAnnotations }}
    spec:
      {{- include "sealane.pod" . | nindent 6 }}
      # The grace period includes the preStop hook, which must not shorten the node's time to drain.
      terminationGracePeriodSeconds: {{ add .Values.terminationGracePeriodSeconds $stopDelay }}
      {{- with .Values.spreadBy }}
      affinity:
        podAntiAffinity:
          requiredDuringSchedulingIgnoredDuringExecution:
            - topologyKey: {{ quote . }}
              labelSelector:
                matchLabels: {{ include "sealane.labels" $ }}
      {{- end }}
      {{- /* With --reuse-values from an older chart, zones stay off: the image may be one that does not know them. */}}
      {{- if (.Values.zones).enabled }}
      topologySpreadConstraints:
        - topologyKey: topology.kubernetes.io/zone
          maxSkew: 1
          whenUnsatisfiable: {{ if .Values.zones.required }}DoNotSchedule{{ else }}ScheduleAnyway{{ end }}
          labelSelector:
            matchLabels: {{ include "sealane.labels" . }}
      {{- end }}
      containers:
        - name: sealane
          {{- include "sealane.container" . | nindent 10 }}
          args:
            - serve
            {{- /* A node refuses a repeated flag, so a setting takes the place of the chart's flag. */}}
            {{- range include "sealane.flags" . | fromYamlArray }}
            {{- if not (hasKey $.Values.settings (splitList "=" . | first | trimPrefix "--")) }}
            - {{ quote . }}
            {{- end }}
            {{- end }}
            {{- /* Printed as JSON, a large number does not get an exponent. */}}
            {{- range $key, $value := .Values.settings }}
            {{- if kindIs "slice" $value }}{{ $value = join "," $value }}{{ end }}
            - {{ printf "--%s=%s" $key (ternary $value (toJson $value) (kindIs "string" $value)) | quote }}
            {{- end }}
          env:
            - name: POD_NAME
              valueFrom: {fieldRef: {fieldPath: metadata.name}}
            {{- if (.Values.zones).enabled }}
            # A pod cannot read its node's labels. Kubernetes 1.35 and later copy this one to the pod; otherwise it is empty.
            - name: SEALANE_ZONE
              valueFrom: {fieldRef: {fieldPath: "metadata.labels['topology.kubernetes.io/zone']"}}
            {{- end }}
            {{- include "sealane.backupEnv" . | indent 12 }}
            {{- range .Values.env }}
            - {{ toJson . }}
            {{- end }}
          envFrom: {{ toJson .Values.envFrom }}
          ports:
            - {name: grpc, containerPort: 7450}
            - {name: https, containerPort: 7451}
            - {name: peer, containerPort: 7452}
            {{- if (.Values.monitor).enabled }}
            - {name: monitor, containerPort: 7453}
            {{- end }}
          {{- if $stopDelay }}
          # Services and load balancers send connections to a terminating pod until they learn of it, so SIGTERM waits.
          lifecycle:
            preStop:
              {{- if semverCompare ">=1.30.0-0" .Capabilities.KubeVersion.Version }}
              sleep: {seconds: {{ $stopDelay }}}
              {{- else }}
              {{- /* The image has no shell. With an image that lacks this command, the pod stops at once. */}}
              exec: {command: [sealane, kubernetes, sleep, {{ $stopDelay }}s]}
              {{- end }}
          {{- end }}
          startupProbe:
            httpGet: {path: /healthz, port: 7451, scheme: {{ $scheme }}}
            periodSeconds: 2
            timeoutSeconds: 2
            # No deadline: the port opens after the node has checked its log, and after damage all its data. A restart
            # would only begin that check again. The node ends by itself if the check stops making progress.
            failureThreshold: 2147483647
          livenessProbe:
            httpGet: {path: /healthz, port: 7451, scheme: {{ $scheme }}}
            timeoutSeconds: 5
            failureThreshold: 6
          readinessProbe:
            # The disruption budget and the job of roll.yaml count ready pods, so a pod whose voters are behind is not ready.
            httpGet: {path: "/readyz?caught-up", port: 7451, scheme: {{ $scheme }}}
            periodSeconds: 5
            timeoutSeconds: 5
          volumeMounts:
            - {name: data, mountPath: /var/lib/sealane}
            - {name: credentials, mountPath: /etc/sealane, readOnly: true}
            {{- if include "sealane.joinsByFile" . }}
            - {name: join, mountPath: /etc/sealane-join, readOnly: true}
            {{- end }}
            {{- if $tls }}
            - {name: tls, mountPath: /etc/sealane-tls, readOnly: true}
            {{- end }}
            {{- if (.Values.tls).apiSecret }}
            - {name: api-tls, mountPath: /etc/sealane-api-tls, readOnly: true}
            {{- end }}
            {{- if .Values.serviceAccountTokens }}
            - {name: kubernetes, mountPath: /etc/sealane-kubernetes, readOnly: true}
            {{- end }}
            {{- include "sealane.backupCAMount" . | indent 12 }}
            {{- if (.Values.backup).claim }}
            - {name: backups, mountPath: /backups}
            {{- end }}
      volumes:
        {{- include "sealane.backupCAVolume" . | indent 8 }}
        {{- with (.Values.backup).claim }}
        - {name: backups, persistentVolumeClaim: {claimName: {{ quote . }}}}
        {{- end }}
        {{- if include "sealane.joinsByFile" . }}
        - {name: join, configMap: {name: {{ .Release.Name }}-join}}
        {{- end }}
        {{- with $tls }}
        - {name: tls, secret: {secretName: {{ quote . }}, defaultMode: 0440}}
        {{- end }}
        {{- with (.Values.tls).apiSecret }}
        - {name: api-tls, secret: {secretName: {{ quote . }}, defaultMode: 0440}}
        {{- end }}
        {{- if .Values.serviceAccountTokens }}
        - name: kubernetes
          projected:
            defaultMode: 0440
            sources:
              - serviceAccountToken: {path: token}
              - configMap: {name: kube-root-ca.crt, items: [{key: ca.crt, path: ca.crt}]}
        {{- end }}
        - name: credentials
          secret:
            secretName: {{ .Values.credentialsSecret | default .Release.Name | quote }}
            defaultMode: 0440
  volumeClaimTemplates:
    - metadata:
        name: data
      spec:
        accessModes: [ReadWriteOnce]
        {{- with .Values.storage.className }}
        storageClassName: {{ quote . }}
        {{- end }}
        resources:
          requests:
            storage: {{ quote .Values.storage.size }}
