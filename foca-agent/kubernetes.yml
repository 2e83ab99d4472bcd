# Three agents on Kubernetes. Create the secret first:
#   foca-agent secret secret.txt
#   kubectl create secret generic foca --from-file=secret.txt
apiVersion: v1
kind: Service
metadata: {name: foca}
spec:
  # Headless: the service name resolves to every pod.
  clusterIP: None
  # Agents must find each other before they can become ready.
  publishNotReadyAddresses: true
  selector: {app: foca}
  ports: [{name: gossip, port: 7946, protocol: UDP}]
---
apiVersion: apps/v1
kind: StatefulSet
metadata: {name: foca}
spec:
  serviceName: foca
  replicas: 3
  # Readiness needs a peer, so an ordered start would block on the first pod.
  podManagementPolicy: Parallel
  selector: {matchLabels: {app: foca}}
  template:
    metadata: {labels: {app: foca}}
    spec:
      containers:
      - name: foca-agent
        image: foca-agent:0.1.1   # replace with your own image
        command: [foca-agent, run]
        args:
        - 0.0.0.0:7946
        - --identity=$(POD_IP):7946
        - --announce=foca:7946
        - --name=$(POD_NAME)
        - --cluster=prod
        - --secret-file=/etc/foca/secret.txt
        - --http=0.0.0.0:7947
        env:
        - {name: POD_IP, valueFrom: {fieldRef: {fieldPath: status.podIP}}}
        - {name: POD_NAME, valueFrom: {fieldRef: {fieldPath: metadata.name}}}
        ports:
        - {name: gossip, containerPort: 7946, protocol: UDP}
        - {name: http, containerPort: 7947}
        readinessProbe: {httpGet: {path: "/readyz?strict", port: http}, periodSeconds: 2}
        livenessProbe: {httpGet: {path: /livez, port: http}}
        volumeMounts: [{name: secret, mountPath: /etc/foca, readOnly: true}]
      volumes:
      - {name: secret, secret: {secretName: foca, defaultMode: 0400}}
