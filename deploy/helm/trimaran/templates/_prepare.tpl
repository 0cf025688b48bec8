{{/* The variables that files/prepare.sh reads. Takes the root context and a role. */}}
{{- define "trimaran.prepareEnv" -}}
{{- $root := first . -}}
{{- $role := last . -}}
{{- $values := $root.Values -}}
{{- $name := include "trimaran.fullname" $root -}}
{{- $domain := include "trimaran.domain" $root -}}
{{- $service := printf "%s-%s.%s" $name $role $domain -}}
- {name: ROLE, value: {{ $role }}}
- {name: SERVICE_DOMAIN, value: {{ $service | quote }}}
- name: POD_NAME
  valueFrom: {fieldRef: {fieldPath: metadata.name}}
- name: NODE_ID
  valueFrom: {fieldRef: {fieldPath: "metadata.labels['apps.kubernetes.io/pod-index']"}}
- {name: CERTIFICATE, value: {{ include "trimaran.certificateSource" $root }}}
{{- if eq (include "trimaran.certificateSource" $root) "issue" }}
{{- $hosts := list $service "localhost" "127.0.0.1" "::1" }}
{{- if eq $role "broker" }}
  {{- $short := printf "%s.%s" $name $root.Release.Namespace }}
  {{- $hosts = concat $hosts (list $name $short (printf "%s.svc" $short) (printf "%s.%s" $name $domain)) $values.tls.extraHosts }}
{{- end }}
- {name: CERTIFICATE_HOSTS, value: {{ join "," $hosts | quote }}}
- {name: CERTIFICATE_DAYS, value: {{ $values.tls.certificateDays | quote }}}
{{- end }}
{{- if eq $role "broker" }}
{{- $host := printf "$(POD_NAME).%s" $service }}
- name: ADVERTISED_LISTENERS
  value: INTERNAL://{{ $host }}:9092,{{ include "trimaran.httpScheme" $root | upper }}://{{ $host }}:8082,INTER_NODE://{{ $host }}:8083
{{- if $values.rackAwareness.enabled }}
- {name: RACK_LABEL, value: {{ $values.rackAwareness.podLabel | quote }}}
- name: RACK
  valueFrom: {fieldRef: {fieldPath: "metadata.labels['{{ $values.rackAwareness.podLabel }}']"}}
{{- end }}
{{- if $values.external.enabled }}
{{- if eq $values.external.type "NodePort" }}
- {name: EXTERNAL_FIRST_PORT, value: {{ $values.external.firstNodePort | quote }}}
{{- else }}
- {name: EXTERNAL_PORT, value: {{ $values.external.port | quote }}}
{{- end }}
{{- if $values.external.addresses }}
- {name: EXTERNAL_ADDRESSES, value: {{ join "," $values.external.addresses | quote }}}
{{- else if $values.external.domain }}
- {name: EXTERNAL_DOMAIN, value: {{ $values.external.domain | quote }}}
{{- else }}
- name: HOST_IP
  valueFrom: {fieldRef: {fieldPath: status.hostIP}}
{{- end }}
{{- end }}
{{- end }}
{{- end -}}
