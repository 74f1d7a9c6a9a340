{{/*
Compares the values with the objects in the cluster. A failure here changes nothing. A failure in Kubernetes would
leave a failed release, and removing that release deletes the StatefulSet, also one that it was meant to adopt.
*/}}
{{- define "kv.checks" }}
{{- $manual := "docs/operate/kubernetes.md" }}
{{- $replicas := int .Values.replicas }}
{{- if not (or .Values.tls.secretName .Values.tls.disabled) }}
  {{- fail (printf "set tls.secretName for HTTPS, as in %s#install. To keep a cluster on plain HTTP, set tls.disabled to true" $manual) }}
{{- else if and .Values.tls.secretName .Values.tls.disabled }}
  {{- fail "tls.secretName and tls.disabled are both set. Remove one of them" }}
{{- end }}
{{- with (lookup "apps/v1" "StatefulSet" .Release.Namespace "kv").spec }}
  {{- if ne .updateStrategy.type "OnDelete" }}
    {{- fail (printf "the StatefulSet kv has rolling updates, which can take the majority. First run the kubectl patch of %s#adopt-an-installation-without-the-chart" $manual) }}
  {{- end }}
  {{- $pods := int .replicas }}
  {{- if and $pods (ne $pods $replicas) }}
    {{- fail (printf "the StatefulSet kv has %d pods, but replicas is %d, and the chart does not change the members. Both must be the number in kv member list. To change that number, follow %s#five-nodes" $pods $replicas $manual) }}
  {{- end }}
  {{- $claim := (first .volumeClaimTemplates).spec }}
  {{- $size := $claim.resources.requests.storage }}
  {{- $class := $claim.storageClassName | default "" }}
  {{- $storage := $.Values.storage }}
  {{- if or (ne (include "kv.bytes" $size) (include "kv.bytes" $storage.size)) (ne $class ($storage.className | default "")) }}
    {{- fail (printf "Kubernetes cannot change the storage of the StatefulSet kv. Set storage.size to %s, and storage.className to %q. For more space, enlarge each claim data-kv-N" $size $class) }}
  {{- end }}
{{- else }}
  {{- if lookup "v1" "PersistentVolumeClaim" .Release.Namespace (printf "data-kv-%d" $replicas) }}
    {{- fail (printf "the claim data-kv-%d is left from a cluster with more than %d nodes. Set replicas to its number of members. If that node was removed as a member, delete its claim" $replicas $replicas) }}
  {{- end }}
{{- end }}
{{- end }}

{{/* Kubernetes stores 1024Gi as 1Ti, and 1.2Ti as 1319413953331200m. */}}
{{- define "kv.bytes" }}
{{- $units := dict "m" 1e-3 "" 1 "k" 1e3 "M" 1e6 "G" 1e9 "T" 1e12 "P" 1e15 "Ki" 1024 "Mi" 1048576 "Gi" 1073741824 "Ti" 1099511627776 "Pi" 1125899906842624 }}
{{- mulf (regexFind "^[0-9.]+" .) (get $units (regexFind "[A-Za-z]*$" .)) | int64 }}
{{- end }}
