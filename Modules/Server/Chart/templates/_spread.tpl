{{/*
Prints "true" if the first three pods must have three different values of a node label, for the arguments (list $ LABEL).

The scheduler does not count a cordoned node, so without a minimum a drain would put two of them on one node. Unless
zones.keepApart decides, the minimum applies as soon as the nodes can satisfy it, and stays while one of them is away.
*/}}
{{- define "borealis.keepsApart" -}}
{{- $root := first . }}
{{- $label := last . }}
{{- $apart := $root.Values.zones.keepApart }}
{{- if not (kindIs "bool" $apart) }}
  {{- $domains := dict }}
  {{- range (lookup "v1" "Node" "" "").items }}
    {{- if include "borealis.canUseNode" (list $root.Values .) }}
      {{- with dig "metadata" "labels" $label "" . }}{{ $_ := set $domains . true }}{{ end }}
    {{- end }}
  {{- end }}
  {{- $apart = ge (len $domains) 3 }}
  {{- $installed := lookup "apps/v1" "StatefulSet" $root.Release.Namespace $root.Release.Name }}
  {{- range dig "spec" "template" "spec" "topologySpreadConstraints" list $installed }}
    {{- if and (eq .topologyKey $label) .minDomains }}{{ $apart = true }}{{ end }}
  {{- end }}
{{- end }}
{{- if $apart }}true{{ end }}
{{- end -}}

{{/* Prints "true" if the labels and the taints of a node admit the pods, for the arguments (list VALUES NODE). */}}
{{- define "borealis.canUseNode" -}}
{{- $values := first . }}
{{- $labels := dig "metadata" "labels" dict (last .) }}
{{- $usable := or (not $values.zones.required) (hasKey $labels $values.zones.label) }}
{{- range $name, $value := $values.nodeSelector }}
  {{- $usable = and $usable (hasKey $labels $name) (eq (get $labels $name) $value) }}
{{- end }}
{{- range $taint := dig "spec" "taints" list (last .) }}
  {{- $tolerated := eq $taint.effect "PreferNoSchedule" }}
  {{- range $values.tolerations }}
    {{- $applies := and (has (get . "key") (list "" $taint.key)) (has (get . "effect") (list "" $taint.effect)) }}
    {{- $matches := or (eq (get . "operator") "Exists") (eq (get . "value") (get $taint "value")) }}
    {{- $tolerated = or $tolerated (and $applies $matches) }}
  {{- end }}
  {{- $usable = and $usable $tolerated }}
{{- end }}
{{- if $usable }}true{{ end }}
{{- end -}}
