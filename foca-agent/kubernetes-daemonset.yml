# One agent on each Kubernetes node, named after the node. Create the secret first:
#   foca-agent secret secret.txt
#   kubectl create secret generic foca --from-file=secret.txt
apiVersion: v1
kind: Service
metadata: {name: foca-node}
spec:
  # Headless: the service name resolves to every pod. A cluster IP as the seed can split the cluster.
  clusterIP: None
  # Agents must find each other before they can become ready.
  publishNotReadyAddresses: true
  selector: {app: foca-node}
  ports:
  - {name: gossip, port: 7946, protocol: UDP}
  # Used only with --transport.
  - {name: gossip-tcp, port: 7946, protocol: TCP}
  - {name: http, port: 7947}
---
apiVersion: apps/v1
kind: DaemonSet
metadata: {name: foca-node}
spec:
  selector: {matchLabels: {app: foca-node}}
  template:
    metadata: {labels: {app: foca-node}}
    spec:
      nodeSelector: {kubernetes.io/os: linux}
      automountServiceAccountToken: false
      securityContext:
        runAsNonRoot: true
        runAsUser: 65532
        runAsGroup: 65532
        # Makes the secret readable for this group.
        fsGroup: 65532
        seccompProfile: {type: RuntimeDefault}
      # Also run on tainted nodes, and stay on a node that is not ready.
      tolerations: [{operator: Exists}]
      containers:
      - name: foca-agent
        image: foca-agent:0.6.0   # build it from the Dockerfile
        command: [foca-agent, run]
        args:
        - --identity=$(POD_IP)
        - --announce=foca-node
        - --name=$(NODE_NAME)
        - --cluster=prod
        - --secret-file=/etc/foca/secret.txt
        - --control=/run/foca/agent.sock
        # Other pods get only the health checks, metrics and scrape targets.
        - --http=:7947
        env:
        - {name: POD_IP, valueFrom: {fieldRef: {fieldPath: status.podIP}}}
        - {name: NODE_NAME, valueFrom: {fieldRef: {fieldPath: spec.nodeName}}}
        ports:
        - {name: gossip, containerPort: 7946, protocol: UDP}
        - {name: gossip-tcp, containerPort: 7946, protocol: TCP}
        - {name: http, containerPort: 7947}
        # No CPU limit, because a throttled agent acks late and is suspected.
        resources:
          requests: {cpu: 10m, memory: 32Mi}
          limits: {memory: 128Mi}
        # This needs a peer. With a single node, use plain /readyz.
        readinessProbe: {httpGet: {path: "/readyz?strict", port: http}, periodSeconds: 2}
        livenessProbe: {httpGet: {path: /livez, port: http}}
        securityContext:
          allowPrivilegeEscalation: false
          capabilities: {drop: [ALL]}
          readOnlyRootFilesystem: true
        volumeMounts:
        - {name: secret, mountPath: /etc/foca, readOnly: true}
        - {name: run, mountPath: /run/foca}
        # Scratch space for handlers.
        - {name: tmp, mountPath: /tmp}
      volumes:
      - {name: secret, secret: {secretName: foca, defaultMode: 0440}}
      - {name: run, emptyDir: {}}
      - {name: tmp, emptyDir: {}}
