//! The manifest's pods, imitated with Linux namespaces. The test process acts as the kubelet and as
//! Prometheus.

use std::io::{self, Read as _, Write as _};
use std::net::{IpAddr, SocketAddr, TcpStream};
use std::process::{Command, Output};

use serde_json::Value;

use super::{Manifest, NAMESPACE};
use crate::support::harness::{Process, TIMEOUT, launcher, run_to_completion, wait_while_running};
use crate::support::namespace::{is_isolated, run};
use crate::support::probe::has_tool;
use crate::support::yaml::{has_pyyaml, list, text};

/// The pod network of one address family.
struct Network {
    /// An address without its last number.
    prefix: &'static str,
    /// What follows an address in `ip address add`.
    suffix: &'static str,
}

impl Network {
    fn pod_ip(&self, ordinal: u64) -> IpAddr {
        format!("{}{}", self.prefix, 10 + ordinal)
            .parse()
            .expect("an address")
    }
}

struct Pod<'a> {
    manifest: &'a Manifest,
    name: String,
    ip: IpAddr,
}

impl<'a> Pod<'a> {
    /// Creates the pod's network namespace and root filesystem. `hosts` stands in for cluster DNS.
    fn create(manifest: &'a Manifest, network: &Network, ordinal: u64, hosts: &str) -> Self {
        let name = format!("foca-{ordinal}");
        let ip = network.pod_ip(ordinal);
        let suffix = network.suffix;
        let agent = env!("CARGO_BIN_EXE_foca-agent");
        // The host's programs stand in for those of the image.
        run(&format!(
            "set -e
            ip netns add {name}
            ip link add name {name} up master pods type veth peer name eth0 netns {name}
            ip -n {name} address add dev eth0 {ip}{suffix}
            ip -n {name} link set eth0 up
            ip -n {name} link set lo up
            umask 022
            mkdir /run/{name}
            mount -t tmpfs -o mode=755 tmpfs /run/{name}
            cd /run/{name}
            for path in bin lib lib64 usr; do
                if [ -e /$path ]; then mkdir $path; mount --bind -o ro /$path $path; fi
            done
            mkdir dev etc opt proc run tmp
            touch dev/null opt/foca-agent
            mount --bind /dev/null dev/null
            mount --bind -o ro '{agent}' opt/foca-agent
            echo 'hosts: files' >etc/nsswitch.conf
            echo 'multi on' >etc/host.conf
            echo '{hosts}' >etc/hosts"
        ));
        let pod = Self { manifest, name, ip };
        list(&manifest.container()["volumeMounts"]).for_each(|mount| pod.mount_volume(mount));
        run(&format!("mount -o remount,ro /run/{}", pod.name));
        pod
    }

    /// Mounts a volume with the owner and mode that the kubelet gives it.
    fn mount_volume(&self, mount: &Value) {
        let spec = self.manifest.pod();
        let volume = list(&spec["volumes"]).find(|volume| volume["name"] == mount["name"]);
        let volume = volume.expect("the volume is declared");
        let path = format!("/run/{}{}", self.name, text(&mount["mountPath"]));
        let group = spec["securityContext"]["fsGroup"].as_u64().unwrap_or(0);
        run(&format!(
            "mkdir -p {path} && mount -t tmpfs -o mode=2777,gid={group} tmpfs {path}"
        ));
        match volume["secret"]["defaultMode"].as_u64() {
            Some(mode) => run(&format!(
                "cd {path} && printf %064d 1 >secret.txt && \
                 chmod {mode:o} secret.txt && mount -o remount,ro {path}"
            )),
            None => assert!(volume["emptyDir"].is_object(), "{volume}"),
        }
    }

    /// Returns a command that runs its arguments in the pod, as PID 1 and without privileges.
    fn command(&self) -> Command {
        let security = &self.manifest.pod()["securityContext"];
        let mut command = launcher("nsenter");
        command
            .arg(format!("--net=/run/netns/{}", self.name))
            .args(["unshare", "--pid", "--fork", "--mount-proc"])
            .arg(format!("--root=/run/{}", self.name))
            .args(["setpriv", "--no-new-privs", "--bounding-set=-all"])
            .arg(format!("--reuid={}", security["runAsUser"]))
            .arg(format!("--regid={}", security["runAsGroup"]))
            .arg(format!("--groups={}", security["fsGroup"]))
            .env_clear()
            .env("PATH", "/opt:/usr/bin:/bin")
            .envs(self.manifest.environment(&self.name, &self.ip.to_string()));
        command
    }

    fn start(&self) -> Process {
        let line = self.manifest.command_line(&self.name, &self.ip.to_string());
        Process::spawn(self.command().args(line))
    }

    /// Runs a shell command like `kubectl exec`.
    fn exec(&self, line: &str) -> Output {
        let mut command = self.command();
        command.args(["sh", "-c", line]);
        run_to_completion(TIMEOUT, command)
    }

    /// Returns whether the container's `livenessProbe` or `readinessProbe` succeeds.
    fn passes(&self, probe: &str) -> bool {
        let container = self.manifest.container();
        let request = &container[probe]["httpGet"];
        let addr = SocketAddr::new(
            self.ip,
            port(container, text(&request["port"]), "containerPort"),
        );
        get(addr, &addr.to_string(), text(&request["path"]))
            .is_ok_and(|response| response.status == "200")
    }
}

/// Returns the number in `field` of the port `name` of a container or service.
fn port(owner: &Value, name: &str, field: &str) -> u16 {
    let port = list(&owner["ports"]).find(|port| port["name"] == name);
    serde_json::from_value(port.expect(name)[field].clone()).expect("a port")
}

struct Response {
    status: String,
    body: String,
}

fn get(addr: SocketAddr, host: &str, path: &str) -> io::Result<Response> {
    let mut stream = TcpStream::connect_timeout(&addr, TIMEOUT)?;
    stream.set_read_timeout(Some(TIMEOUT))?;
    write!(stream, "GET {path} HTTP/1.0\r\nHost: {host}\r\n\r\n")?;
    let mut response = String::new();
    stream.read_to_string(&mut response)?;
    let (head, body) = response.split_once("\r\n\r\n").expect("a response");
    Ok(Response {
        status: head.split(' ').nth(1).expect("a status").to_owned(),
        body: body.to_owned(),
    })
}

/// Discovers and scrapes all pods through each name of the service.
fn scrape(manifest: &Manifest, pods: &[Pod<'_>]) {
    let port = port(&manifest.service["spec"], "http", "port");
    let addr = SocketAddr::new(pods[0].ip, port);
    let path = format!("/v1/targets?port={port}");
    let discover = |name: &str| get(addr, &format!("{name}:{port}"), &path).expect("a response");
    let service = text(&manifest.service["metadata"]["name"]);
    let qualified = format!("{service}.{NAMESPACE}.svc");
    for name in [service, &qualified, &format!("{qualified}.cluster.local")] {
        let response = discover(name);
        assert_eq!(response.status, "200", "{name}");
        let groups: Value = serde_json::from_str(&response.body).expect("JSON");
        let targets: Vec<&str> = list(&groups)
            .map(|group| text(&group["targets"][0]))
            .collect();
        assert_eq!(targets.len(), pods.len());
        for target in targets {
            let metrics = get(target.parse().expect(target), target, "/metrics").expect(target);
            assert!(metrics.body.contains("foca_members{"), "{}", metrics.body);
        }
    }
    for path in ["/", "/v1/members", "/v1/events"] {
        let response = get(addr, "localhost", path).expect("a response");
        assert_eq!(response.status, "403", "{path}");
    }
}

fn deploy(network: &Network) {
    let manifest = Manifest::load("kubernetes.yml");
    let Network { prefix, suffix } = network;
    run("mount -t tmpfs tmpfs /run && ip link add name pods up type bridge");
    run(&format!("ip address add dev pods {prefix}1{suffix}"));
    let replicas = manifest.workload["spec"]["replicas"]
        .as_u64()
        .expect("a number");
    let service = text(&manifest.service["metadata"]["name"]);
    let hosts: Vec<String> = (0..replicas)
        .map(|ordinal| format!("{} {service}", network.pod_ip(ordinal)))
        .collect();
    let pods: Vec<Pod<'_>> = (0..replicas)
        .map(|ordinal| Pod::create(&manifest, network, ordinal, &hosts.join("\n")))
        .collect();
    assert!(!pods[0].exec("touch /run/file").status.success());
    assert!(
        pods[0]
            .exec("test $(id -u) != 0 && touch /tmp/file")
            .status
            .success()
    );

    let first = pods[0].start();
    first.wait_until(TIMEOUT, "the first pod is live", || {
        pods[0].passes("livenessProbe").then_some(())
    });
    assert!(!pods[0].passes("readinessProbe"), "it has no peer");
    let others: Vec<Process> = pods[1..].iter().map(Pod::start).collect();
    let others = Vec::from_iter(&others);
    let wait_for_members = |pod: &Pod<'_>, count: usize| {
        wait_while_running(
            &others,
            TIMEOUT,
            &format!("{} lists {count} members", pod.name),
            || {
                let members =
                    String::from_utf8(pod.exec("foca-agent members").stdout).expect("UTF-8");
                let named = members.lines().filter(|line| line.starts_with("foca-"));
                (named.count() == count).then_some(())
            },
        );
    };
    for pod in &pods {
        let all = [&others[..], &[&first]].concat();
        wait_while_running(&all, TIMEOUT, "the pod is ready", || {
            pod.passes("readinessProbe").then_some(())
        });
        wait_for_members(pod, pods.len());
    }
    scrape(&manifest, &pods);

    let pid = first.id();
    run(&format!(
        "kill -TERM $(cat /proc/{pid}/task/{pid}/children)"
    ));
    assert_eq!(first.wait().code(), Some(0));
    // A member that crashed would stay listed.
    wait_for_members(&pods[1], pods.len() - 1);
    let (_, log) = first.finish(TIMEOUT);
    assert!(!log.contains("can read the secret"), "{log}");
}

#[test]
fn pods_form_a_cluster_over_ipv4() {
    if has_pyyaml() && is_isolated() {
        deploy(&Network {
            prefix: "10.244.0.",
            suffix: "/24",
        });
    }
}

#[test]
fn pods_form_a_cluster_over_ipv6() {
    if has_pyyaml() && has_tool("IPv6", &["test", "-e", "/proc/net/if_inet6"]) && is_isolated() {
        deploy(&Network {
            prefix: "fd00:244::",
            suffix: "/64 nodad",
        });
    }
}
