{{/* The checks of a change in the number of pods. Each takes Release, Values, from and to. */}}

{{/* Claims that get no pod may belong to voters, or hold the only copy of the data. */}}
{{- define "quorate.checkInstall" -}}
{{- $fullname := include "quorate.fullname" . }}
{{- $prefix := printf "data-%s" $fullname }}
{{- $from := include "quorate.countOrdinals" (dict "Release" .Release "kind" "PersistentVolumeClaim" "prefix" $prefix) | atoi }}
{{- $override := printf "%d-to-%d-at-revision-%d" $from .to .Release.Revision }}
{{- if and (lt .to $from) (ne .Values.forceScaleIn $override) }}
  {{- fail (printf "cannot install with replicas=%d: the claim %s-%d of an earlier installation may belong to a member. Install with replicas=%d, or delete the claims that you no longer need. If their members were removed, skip this check with --set forceScaleIn=%s" .to $prefix (sub $from 1) $from $override) }}
{{- end }}
{{- end }}

{{/* The override covers only what a pod's status cannot show. */}}
{{- define "quorate.checkScaleIn" -}}
{{- $fullname := include "quorate.fullname" . }}
{{- $override := printf "%d-to-%d-at-revision-%d" .from .to .Release.Revision }}
{{- $refusal := printf "cannot lower replicas from %d to %d:" .from .to }}
{{- $advice := printf "First run `kubectl exec -n %s %s-0 -- quorate member scale-in %d`, wait until the removed members have exited, and upgrade again" .Release.Namespace $fullname .to }}
{{- $doubts := list }}
{{- range $ordinal := until .from }}
  {{- $name := printf "%s-%d" $fullname $ordinal }}
  {{- $state := include "quorate.podState" (lookup "v1" "Pod" $.Release.Namespace $name) }}
  {{- if lt $ordinal $.to }}
    {{- if ne $state "ready" }}{{ $doubts = append $doubts (printf "%s would remain, but is not ready" $name) }}{{ end }}
  {{- else if eq $state "ready" }}
    {{- fail (printf "%s %s is still a member. %s" $refusal $name $advice) }}
  {{- else if eq $state "starting" }}
    {{- fail (printf "%s %s has started within the last minute, and may be joining. %s" $refusal $name $advice) }}
  {{- else if ne $state "removed" }}
    {{- $doubts = append $doubts (printf "%s may still be a member: its pod reports no removal in the last 7 minutes" $name) }}
  {{- end }}
{{- end }}
{{- if and $doubts (ne .Values.forceScaleIn $override) }}
  {{- fail (printf "%s %s. %s. If `etcdctl member list` shows only the members that remain, or no pod has ever been ready, skip this check with --set forceScaleIn=%s" $refusal (join "; " $doubts) $advice $override) }}
{{- end }}
{{- end }}

{{/* Retained claims may hold an earlier cluster, which waits only while the current one has a quorum. */}}
{{- define "quorate.checkScaleOut" -}}
{{- $fullname := include "quorate.fullname" . }}
{{- $isReady := false }}
{{- $retained := list }}
{{- range $ordinal := until .to }}
  {{- $name := printf "%s-%d" $fullname $ordinal }}
  {{- if lt $ordinal $.from }}
    {{- $pod := lookup "v1" "Pod" $.Release.Namespace $name }}
    {{- if and (eq (include "quorate.podState" $pod) "ready") (not (dig "metadata" "deletionTimestamp" "" $pod)) }}{{ $isReady = true }}{{ end }}
  {{- else if lookup "v1" "PersistentVolumeClaim" $.Release.Namespace (printf "data-%s" $name) }}
    {{- $retained = append $retained (printf "data-%s" $name) }}
  {{- end }}
{{- end }}
{{- $override := printf "%d-to-%d-at-revision-%d" .from .to .Release.Revision }}
{{- if and $retained (not $isReady) (ne .Values.forceScaleOut $override) }}
  {{- fail (printf "cannot raise replicas from %d to %d while no pod is ready: the retained claims (%s) could revive an earlier cluster. Wait for a ready pod. If the cluster needs those claims for its quorum, and was not recovered, restored or emptied since they were in use, skip this check with --set forceScaleOut=%s" .from .to (join ", " $retained) $override) }}
{{- end }}
{{- end }}

{{/*
"ready", "removed", "starting" or "unknown".
A pod that is merely not ready may still be a member. A removed member exits with a log
line that becomes the container's termination message, and rejoins 10 minutes later. Its pod must be gone by then,
after a shutdown delay of up to 2 minutes.
*/}}
{{- define "quorate.podState" -}}
{{- $state := "unknown" }}
{{- range dig "status" "containerStatuses" list . }}
  {{- if eq .name "etcd" }}
    {{- with dig "state" "running" "startedAt" "" . }}
      {{- if lt (include "quorate.secondsSince" . | atoi) 60 }}{{ $state = "starting" }}{{ end }}
    {{- end }}
    {{- $exit := dig "state" "terminated" (dig "lastState" "terminated" dict .) . }}
    {{- if contains "the member has been permanently removed from the cluster" (dig "message" "" $exit) }}
      {{- if lt (include "quorate.secondsSince" $exit.finishedAt | atoi) 420 }}{{ $state = "removed" }}{{ end }}
    {{- end }}
  {{- end }}
{{- end }}
{{- range dig "status" "conditions" list . }}
  {{- if and (eq .type "Ready") (eq .status "True") }}{{ $state = "ready" }}{{ end }}
{{- end }}
{{- $state }}
{{- end }}

{{/* The highest ordinal plus one among the objects named PREFIX-ORDINAL that are not being deleted. */}}
{{- define "quorate.countOrdinals" -}}
{{- $count := 0 }}
{{- range (lookup "v1" .kind .Release.Namespace "").items }}
  {{- if and (regexMatch (printf "^%s-[0-9]{1,3}$" $.prefix) .metadata.name) (not .metadata.deletionTimestamp) }}
    {{- $count = splitList "-" .metadata.name | last | atoi | add1 | max $count }}
  {{- end }}
{{- end }}
{{- $count }}
{{- end }}

{{- define "quorate.secondsSince" -}}
{{ sub (now | unixEpoch) (toDate "2006-01-02T15:04:05Z07:00" . | unixEpoch) }}
{{- end }}
