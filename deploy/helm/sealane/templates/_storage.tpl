{{- /* A quantity in bytes. Kubernetes rewrites a size, such as 1024Gi to 1Ti, so the texts cannot be compared. */}}
{{- define "sealane.bytes" -}}
{{- $decimal := dict "m" 1e-3 "k" 1e3 "M" 1e6 "G" 1e9 "T" 1e12 "P" 1e15 }}
{{- $binary := dict "Ki" 0x1p10 "Mi" 0x1p20 "Gi" 0x1p30 "Ti" 0x1p40 "Pi" 0x1p50 }}
{{- $unit := regexFind "[A-Za-z]*$" . }}
{{- mulf (trimSuffix $unit .) (get (merge $decimal $binary) $unit | default 1) | ceil | int64 }}
{{- end }}

{{- /* Kubernetes refuses any change of a StatefulSet's claim template, and its error does not say what to do. */}}
{{- define "sealane.checkStorage" -}}
{{- $root := first . }}
{{- $live := last . }}
{{- $storage := $root.Values.storage }}
{{- $claim := (first $live.spec.volumeClaimTemplates).spec }}
{{- $size := $claim.resources.requests.storage }}
{{- $class := $claim.storageClassName | default "" }}
{{- $growth := sub (include "sealane.bytes" $storage.size) (include "sealane.bytes" $size) }}
{{- $kubectl := printf "kubectl -n %s" $root.Release.Namespace }}
{{- $orphan := printf "%s delete statefulset %s --cascade=orphan" $kubectl $root.Release.Name }}
{{- $manual := `see "Enlarging the volumes" in docs/operating/deploy.md` }}
{{- if ne $class ($storage.className | default "") }}
{{- fail (printf "storage.className must stay %q, since a volume cannot change its class; to replace the volumes, %s" $class $manual) }}
{{- else if lt $growth 0 }}
{{- fail (printf "storage.size must be %s or more, since a volume cannot shrink; to replace the volumes, %s" $size $manual) }}
{{- else if gt $growth 0 }}
{{- $claims := list }}
{{- /* During a recovery the StatefulSet has no pods, but their claims remain. */}}
{{- range $i := until (int ($live.spec.replicas | default $root.Values.replicas)) }}
{{- $claims = append $claims (printf "data-%s-%d" $root.Release.Name $i) }}
{{- end }}
{{- $request := printf `{"spec":{"resources":{"requests":{"storage":%q}}}}` $storage.size }}
{{- $patch := printf "%s patch pvc %s -p '%s'" $kubectl (join " " $claims) $request }}
{{- $steps := "run these commands, which restart nothing, and upgrade again" }}
{{- fail (printf "to raise storage.size from %s to %s, %s (%s):\n  %s\n  %s" $size $storage.size $steps $manual $patch $orphan) }}
{{- end }}
{{- end }}
