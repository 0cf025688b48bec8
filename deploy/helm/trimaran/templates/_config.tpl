{{/* The settings that the chart derives from its values, as YAML. Takes the root context and a role. */}}
{{- define "trimaran.derivedSettings" -}}
{{- $root := first . -}}
{{- $values := $root.Values -}}
{{- $service := printf "%s-controller" (include "trimaran.fullname" $root) -}}
{{- $addresses := list -}}
{{- $voters := list -}}
{{- range $id := until (int $values.controllers.replicas) -}}
  {{- $address := printf "%s-%d.%s.%s:9093" $service $id $service (include "trimaran.domain" $root) -}}
  {{- $addresses = append $addresses $address -}}
  {{- $voters = append $voters (printf "%d@%s" $id $address) -}}
{{- end -}}
process.roles: {{ last . }}
allow_insecure: {{ not $values.tls.enabled }}
{{- if $values.tls.enabled }}
ssl.truststore.location: {{ include "trimaran.truststore" $root }}
{{- end }}
{{- if eq (last .) "controller" }}
controller.quorum.voters: {{ join "," $voters }}
controller.listener.names: CONTROLLER
listeners: CONTROLLER://:9093
listener.security.protocol.map: CONTROLLER:{{ ternary "SSL" "PLAINTEXT" $values.tls.enabled }}
metadata.log.dir: /var/lib/kafka/data/controller
{{- else }}
{{- $protocol := ternary "SASL_SSL" "PLAINTEXT" $values.tls.enabled }}
controller.quorum.bootstrap.servers: {{ join "," $addresses }}
listeners: INTERNAL://:9092,{{ include "trimaran.httpScheme" $root | upper }}://:8082,INTER_NODE://:8083
  {{- if $values.external.enabled }},EXTERNAL://:9094{{ end }}
listener.security.protocol.map: INTERNAL:{{ $protocol }}{{ if $values.external.enabled }},EXTERNAL:{{ $protocol }}{{ end }}
log.dirs: /var/lib/kafka/data/broker
{{- with $values.tieredStorage.url }}
remote.log.storage.url: {{ . | quote }}
{{- end }}
{{- if $values.auth.enabled }}
bootstrap.admin.user: {{ $values.auth.adminUser | quote }}
bootstrap.admin.password.file: /etc/trimaran/admin/password
{{- if $values.monitoring.enabled }}
listener.name.https.ssl.client.auth: requested
{{- end }}
{{- end }}
{{- end }}
{{- end -}}

{{/* The settings that all nodes of a role share, as a properties file. Takes the root context and a role. */}}
{{- define "trimaran.properties" -}}
{{- $role := last . -}}
{{- $derived := include "trimaran.derivedSettings" . | fromYaml -}}
{{- $custom := index (first .).Values.config $role -}}
{{- $perNode := list "node.id" "broker.id" "advertised.listeners" "ssl.keystore.location" -}}
{{- if (first .).Values.rackAwareness.enabled }}{{ $perNode = append $perNode "broker.rack" }}{{ end -}}
{{- range $key, $_ := $custom -}}
  {{- if or (hasKey $derived $key) (has $key $perNode) -}}
    {{- fail (printf "config.%s contains %s, which the chart derives from its other values. Remove it." $role $key) -}}
  {{- end -}}
{{- end -}}
{{- range $settings := list $derived $custom -}}
  {{- range $key, $value := $settings -}}
    {{- /* Helm reads every number as a float, and toString would write a million as 1e+06. */ -}}
    {{- $text := ternary $value (toJson $value) (kindIs "string" $value) -}}
    {{- if kindIs "slice" $value }}{{ $text = join "," $value }}{{ end -}}
    {{- printf "%s=%s\n" $key ($text | replace "\\" "\\\\" | replace "\n" "\\n") -}}
  {{- end -}}
{{- end -}}
{{- end -}}

{{/* The data of a role's ConfigMap whose change restarts the pods. Takes the root context and a role. */}}
{{- define "trimaran.configData" -}}
{{- $root := first . -}}
{{- toYaml (dict
  "server.properties" (include "trimaran.properties" .)
  "prepare.sh" ($root.Files.Get "files/prepare.sh")
  "certificates.sh" ($root.Files.Get "files/certificates.sh")
  "pre-stop.sh" ($root.Files.Get "files/pre-stop.sh")) -}}
{{- end -}}
