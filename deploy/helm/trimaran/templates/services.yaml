{{- $name := include "trimaran.fullname" . }}
apiVersion: v1
kind: Service
metadata:
  {{- include "trimaran.metadata" (list . $name) | nindent 2 }}
  {{- with .Values.service.annotations }}
  annotations: {{- toYaml . | nindent 4 }}
  {{- end }}
spec:
  selector: {{- include "trimaran.componentSelector" (list . "broker") | nindent 4 }}
  ports:
    - {name: kafka, port: 9092, targetPort: kafka, appProtocol: tcp}
    - {name: http, port: 8082, targetPort: http, appProtocol: {{ include "trimaran.httpScheme" . }}}

{{- range $role := list "controller" "broker" }}
---
apiVersion: v1
kind: Service
metadata:
  {{- include "trimaran.metadata" (list $ (printf "%s-%s" $name $role)) | nindent 2 }}
spec:
  clusterIP: None
  # A new or fenced node becomes ready only after the others have reached it by its name. A terminating pod keeps its name
  # too, and serves while it waits to stop.
  publishNotReadyAddresses: true
  selector: {{- include "trimaran.componentSelector" (list $ $role) | nindent 4 }}
  ports:
    {{- if eq $role "controller" }}
    - {name: controller, port: 9093, targetPort: controller, appProtocol: tcp}
    {{- else }}
    - {name: kafka, port: 9092, targetPort: kafka, appProtocol: tcp}
    - {name: http, port: 8082, targetPort: http, appProtocol: {{ include "trimaran.httpScheme" $ }}}
    - {name: inter-node, port: 8083, targetPort: inter-node, appProtocol: tcp}
    {{- end }}
{{- end }}

{{- $external := .Values.external }}
{{- range $id := until (ternary (int .Values.brokers.replicas) 0 $external.enabled) }}
{{- $annotations := deepCopy $external.annotations }}
{{- if $external.externalDns.enabled }}
  {{- $_ := set $annotations "external-dns.alpha.kubernetes.io/hostname" (include "trimaran.externalHost" (list $ $id)) }}
{{- end }}
---
apiVersion: v1
kind: Service
metadata:
  {{- include "trimaran.metadata" (list $ (printf "%s-external-%d" $name $id)) | nindent 2 }}
  {{- with $annotations }}
  annotations: {{- toYaml . | nindent 4 }}
  {{- end }}
spec:
  type: {{ $external.type }}
  externalTrafficPolicy: {{ $external.externalTrafficPolicy }}
  # A broker may lead some partitions while it is still catching up on others.
  publishNotReadyAddresses: true
  selector:
    {{- include "trimaran.componentSelector" (list $ "broker") | nindent 4 }}
    statefulset.kubernetes.io/pod-name: {{ $name }}-broker-{{ $id }}
  ports:
    - name: kafka
      port: {{ $external.port }}
      targetPort: external
      appProtocol: tcp
      {{- if eq $external.type "NodePort" }}
      nodePort: {{ add $external.firstNodePort $id }}
      {{- end }}
  {{- if and (eq $external.type "LoadBalancer") $external.sourceRanges }}
  loadBalancerSourceRanges: {{- toYaml $external.sourceRanges | nindent 4 }}
  {{- end }}
{{- end }}
