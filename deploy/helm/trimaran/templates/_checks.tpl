{{/* Rejects combinations of values that values.schema.json cannot explain. */}}
{{- define "trimaran.checkValues" -}}
{{- $values := .Values -}}
{{- $brokers := int $values.brokers.replicas -}}
{{- $controllers := int $values.controllers.replicas -}}
{{- if eq (mod $controllers 2) 0 -}}
  {{- fail (printf "controllers.replicas is %d, but must be odd: %d controllers tolerate no more failures than %d." $controllers $controllers (sub $controllers 1)) -}}
{{- end -}}
{{- range $key := list "default.replication.factor" "offsets.topic.replication.factor" "transaction.state.log.replication.factor" "min.insync.replicas" -}}
  {{- $count := int (get $values.config.broker $key) -}}
  {{- if gt $count $brokers -}}
    {{- fail (printf "%s is %d in config.broker, but brokers.replicas is %d. Lower the setting, or add brokers." $key $count $brokers) -}}
  {{- end -}}
{{- end -}}
{{- if ne $values.tls.enabled $values.auth.enabled -}}
  {{- fail "tls.enabled and auth.enabled must be equal, because neither protects the cluster alone. For a plaintext cluster without logins, set both to false." -}}
{{- end -}}
{{- if and $values.tls.nodeCertificatesSecret (or $values.tls.existingSecret $values.tls.extraHosts $values.tls.extraAuthorities) -}}
  {{- fail "tls.nodeCertificatesSecret supplies all certificates. Remove tls.existingSecret, tls.extraHosts and tls.extraAuthorities." -}}
{{- end -}}
{{- if and $values.monitoring.enabled $values.tls.enabled (not $values.monitoring.existingSecret) (not (include "trimaran.generatesAuthority" .)) -}}
  {{- fail "Prometheus needs a client certificate of your authority. Put it in a Secret, and set monitoring.existingSecret." -}}
{{- end -}}
{{- with $values.tieredStorage -}}
  {{- if and (not .url) (or .existingSecret .serviceAccountAnnotations .existingServiceAccount) -}}
    {{- fail "tieredStorage has credentials, but no bucket. Set tieredStorage.url." -}}
  {{- end -}}
  {{- if and .serviceAccountAnnotations .existingServiceAccount -}}
    {{- fail "The chart does not change tieredStorage.existingServiceAccount. Annotate it yourself, and remove tieredStorage.serviceAccountAnnotations." -}}
  {{- end -}}
  {{- if and (hasPrefix "file:" .url) (not $values.brokers.extraVolumeMounts) -}}
    {{- fail "A directory in tieredStorage.url must be on a volume that all brokers share. Add it to brokers.extraVolumes and brokers.extraVolumeMounts." -}}
  {{- end -}}
{{- end -}}
{{- with $values.external -}}
  {{- if and .enabled .addresses (lt (len .addresses) $brokers) -}}
    {{- fail (printf "external.addresses needs an entry for each of the %d brokers, but has %d." $brokers (len .addresses)) -}}
  {{- end -}}
  {{- if and .enabled (or (eq .type "LoadBalancer") .externalDns.enabled) (not .addresses) (not .domain) -}}
    {{- fail "Load balancers and ExternalDNS need a name for each broker. Set external.domain or external.addresses." -}}
  {{- end -}}
{{- end -}}
{{- end -}}

{{/* Rejects changes that would damage the running cluster. `helm template` cannot see that cluster, and skips them. */}}
{{- define "trimaran.checkUpgrade" -}}
{{- $name := include "trimaran.fullname" . -}}
{{- with lookup "apps/v1" "StatefulSet" .Release.Namespace (printf "%s-controller" $name) -}}
  {{- $voters := dig "metadata" "annotations" "trimaran/voters" "" . -}}
  {{- if and $voters (ne (int $voters) (int $.Values.controllers.replicas)) -}}
    {{- fail (printf "The cluster has %s controllers, and an upgrade cannot change the members of the quorum. Set controllers.replicas=%s." $voters $voters) -}}
  {{- end -}}
  {{- $tls := dig "metadata" "annotations" "trimaran/tls" "" . -}}
  {{- if and $tls (ne $tls (toString $.Values.tls.enabled)) -}}
    {{- fail (printf "The cluster runs with tls.enabled=%s, and a rolling update cannot change that, because old and new pods could not connect. Keep the value, or uninstall the release and install it again; the volumes are retained." $tls) -}}
  {{- end -}}
{{- end -}}
{{- with lookup "apps/v1" "StatefulSet" .Release.Namespace (printf "%s-broker" $name) -}}
  {{- if and (gt (int .spec.replicas) (int $.Values.brokers.replicas)) (not $.Values.brokers.allowScaleDown) -}}
    {{- fail (printf "The cluster has %d brokers, and removing one takes its replicas offline. Run 'trimaran broker drain ID' for each id from %d upwards, and then set brokers.allowScaleDown=true." (int .spec.replicas) (int $.Values.brokers.replicas)) -}}
  {{- end -}}
{{- end -}}
{{- end -}}
