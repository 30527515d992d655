//! Renders the Helm chart offline, and checks the result against the programs. `make test-kubernetes` installs it.

use assert_cmd::Command;
use serde_json::{Value, json};
use std::fs;
use std::os::unix::fs::PermissionsExt;
use std::path::{Path, PathBuf};
use std::time::Duration;
use xenon_config::{Config, Environment, Severity};

const TIMEOUT: Duration = Duration::from_secs(60);

fn chart() -> PathBuf {
    Path::new(env!("CARGO_MANIFEST_DIR")).join("../../packaging/helm/xenon")
}

fn write(path: &Path, text: &str) {
    fs::create_dir_all(path.parent().unwrap()).unwrap();
    fs::write(path, text).unwrap();
    fs::set_permissions(path, fs::Permissions::from_mode(0o600)).unwrap();
}

fn text(value: &Value) -> &str {
    value.as_str().unwrap_or_else(|| panic!("{value} is not a string"))
}

fn items(value: &Value) -> impl Iterator<Item = &Value> {
    value.as_array().unwrap_or_else(|| panic!("{value} is not a list")).iter()
}

struct Helm(PathBuf);

impl Helm {
    fn find() -> Self {
        Self(xenon_skip::require("helm"))
    }

    fn template(&self, chart: &Path, files: &[PathBuf], values: &Value) -> Result<String, String> {
        let mut command = Command::new(&self.0);
        command.args(["template", "shop", "--namespace=db"]).arg(chart).env("KUBECONFIG", "/dev/null");
        for file in files {
            command.arg("--values").arg(file);
        }
        let output =
            command.arg("--values=-").write_stdin(values.to_string()).timeout(TIMEOUT).output().unwrap();
        match output.status.success() {
            true => Ok(String::from_utf8(output.stdout).unwrap()),
            false => Err(String::from_utf8(output.stderr).unwrap()),
        }
    }

    /// Renders the chart with a values file from its `ci` directory, and then `values`.
    fn render_yaml(&self, base: &str, values: &Value) -> Result<String, String> {
        self.template(&chart(), &[chart().join(format!("ci/{base}-values.yaml"))], values)
    }

    /// Also parses the result. A second chart does that, because Helm has the same YAML parser as Kubernetes.
    fn render(&self, base: &str, values: &Value) -> Release {
        let yaml = self.render_yaml(base, values).unwrap();
        let parser = tempfile::tempdir().unwrap();
        write(&parser.path().join("Chart.yaml"), "{apiVersion: v2, name: parser, version: 1.0.0}");
        let template = "{{ range .Values.documents }}\n---\n{{ fromYaml . | toJson }}\n{{ end }}";
        write(&parser.path().join("templates/json.yaml"), template);
        let documents: Vec<&str> = yaml.split("\n---\n").collect();
        let json = self.template(parser.path(), &[], &json!({"documents": documents})).unwrap();
        let objects = json.lines().filter(|line| line.starts_with('{'));
        Release(objects.map(|line| serde_json::from_str(line).unwrap()).collect())
    }
}

struct Release(Vec<Value>);

impl Release {
    fn all(&self, kind: &'static str) -> impl Iterator<Item = &Value> {
        self.0.iter().filter(move |object| object["kind"] == kind)
    }

    fn get(&self, kind: &'static str) -> &Value {
        self.all(kind).next().unwrap_or_else(|| panic!("the release has no {kind}"))
    }

    /// Returns the value of a key in any ConfigMap.
    fn data(&self, key: &str) -> &str {
        self.all("ConfigMap").find_map(|map| map["data"][key].as_str()).unwrap()
    }

    fn pod(&self, kind: &'static str) -> &Value {
        &self.get(kind)["spec"]["template"]
    }

    fn file(&self, kind: &'static str, name: &str) -> &str {
        text(&self.pod(kind)["metadata"]["annotations"][name])
    }

    /// Loads the configuration as the agent of pod 1 would, with its environment and mounted Secrets.
    fn load_config(&self) -> Config {
        const POD: &str = "shop-xenon-1";
        let container = &self.pod("StatefulSet")["spec"]["containers"][0];
        let root = tempfile::tempdir().unwrap();
        let file = self.file("StatefulSet", "xenon.json");
        for path in file.split('"').filter(|word| word.starts_with("/etc/xenon-secrets/")) {
            let (dir, key) = path.rsplit_once('/').unwrap();
            let mount = items(&container["volumeMounts"]).find(|mount| mount["mountPath"] == dir);
            assert!(mount.is_some_and(|mount| mount["subPath"].is_null()), "{path}: {mount:?}");
            let secret = "q7Lw2Xn9Rb4Tk1Zc8Vm5Hd3Jf6Gs0PyA";
            let content = if key == "tokens" { format!("read {secret} ann") } else { secret.to_owned() };
            write(&root.path().join(&path[1..]), &content);
        }
        let path = root.path().join("xenon.json");
        write(&path, &file.replace("/etc/", &format!("{}/etc/", root.path().display())));
        let variables =
            items(&container["env"]).filter(|variable| text(&variable["name"]).starts_with("XENON_"));
        let overrides = variables.map(|variable| {
            let source = &variable["valueFrom"];
            let value =
                match (source["fieldRef"]["fieldPath"].as_str(), source["configMapKeyRef"]["key"].as_str()) {
                    (Some("metadata.name"), _) => POD,
                    (Some("status.podIP"), _) => "10.244.0.7",
                    (_, Some(key)) => self.data(key),
                    _ => text(&variable["value"]),
                };
            (text(&variable["name"]).into(), value.replace("$(XENON_SERVER__NAME)", POD).into())
        });
        let environment = Environment { overrides: overrides.collect(), ..Environment::default() };
        let loaded = xenon_config::load_in(&path, &environment).unwrap();
        assert_eq!(loaded.warnings.of(Severity::Warning).count(), 0, "{}", loaded.warnings);
        loaded.config
    }
}

#[test]
fn the_agent_accepts_the_rendered_configuration() {
    let helm = Helm::find();
    let minimal = helm.render("minimal", &json!({})).load_config();
    assert_eq!(
        minimal.server.endpoint.to_string(),
        "shop-xenon-1.shop-xenon-nodes.db.svc.cluster.local:8801"
    );
    assert_eq!(minimal.raft.members.len(), 3);
    assert_eq!(minimal.raft.members[1], minimal.server.endpoint);
    let full = helm.render("full", &json!({})).load_config();
    assert_eq!(full.raft.members.len(), 5);
    assert_eq!(full.client.stop_delay_ms, 0);
    assert_eq!(full.bootstrap.restore_from.as_deref(), Some("/restore/shop"));
    assert_eq!(full.bootstrap.user.as_deref(), Some("app"));
    assert!(full.bootstrap.init_sql.is_some() && minimal.bootstrap.init_sql.is_none());
}

#[test]
fn the_grace_period_covers_the_hold_and_the_stop() {
    let helm = Helm::find();
    for (values, hold) in
        [(json!({}), 600), (json!({"stopHoldSeconds": null}), 600), (json!({"stopHoldSeconds": 0}), 0)]
    {
        let release = helm.render("minimal", &values);
        assert_eq!(release.load_config().mysql.stop_hold_ms, hold * 1000, "{values}");
        assert_eq!(
            release.pod("StatefulSet")["spec"]["terminationGracePeriodSeconds"],
            hold + 300,
            "{values}"
        );
    }
}

#[test]
fn values_arrive_unchanged() {
    let helm = Helm::find();
    let basedir = xenon_skip::require("mysql");
    let awkward = r#"{{ .Release.Name }} a: "b" # 'c' \n $(HOME) <ü>"#;
    let options = json!({"a": 8_589_934_592_u64, "b": false, "c": 0.5, "d": ["x", 0], "e": "", "f": awkward, "g": null});
    let release = helm.render(
        "minimal",
        &json!({
            "server": {"options": options},
            "config": {"raft": {"hook-timeout": 1_000_000, "leader-start-command": awkward}},
            "podAnnotations": {"number": 10_000_000, "text": awkward, "word": "no"},
        }),
    );
    let file = |name| release.file("StatefulSet", name);
    assert_eq!([file("number"), file("text"), file("word")], ["10000000", awkward, "no"]);
    let config: Value = serde_json::from_str(file("xenon.json")).unwrap();
    assert_eq!(config["raft"]["hook-timeout"].as_u64(), Some(1_000_000));
    assert_eq!(config["raft"]["leader-start-command"], awkward);

    let dir = tempfile::tempdir().unwrap();
    write(&dir.path().join("my.cnf"), file("my.cnf"));
    let mut mysqld = Command::new(xenon_mysqld::find_mysqld(Path::new(&basedir)).unwrap());
    mysqld.current_dir(&dir).args(["--defaults-file=my.cnf", "--print-defaults"]).timeout(TIMEOUT);
    let printed = String::from_utf8(mysqld.output().unwrap().stdout).unwrap();
    let wanted = format!("--a=8589934592 --b=OFF --c=0.5 --d=x --d=0 --e= --f={awkward}");
    assert!(printed.contains(&wanted) && !printed.contains("--g"), "{printed}");
}

#[test]
fn a_new_configuration_restarts_the_pods_and_scaling_does_not() {
    let helm = Helm::find();
    let pod = |values| helm.render("minimal", &values).pod("StatefulSet").clone();
    let original = pod(json!({}));
    assert_eq!(pod(json!({"replicas": 5})), original);
    assert_ne!(pod(json!({"config": {"log": {"level": "DEBUG"}}})), original);
    assert_ne!(pod(json!({"server": {"options": {"max_connections": 500}}})), original);
}

#[test]
fn a_rendering_without_a_cluster_generates_no_password() {
    let helm = Helm::find();
    let error = helm.render_yaml("minimal", &json!({"existingSecret": ""})).unwrap_err();
    assert!(error.contains("set existingSecret"), "{error}");
    for base in ["minimal", "full"] {
        let first = helm.render_yaml(base, &json!({})).unwrap();
        assert_eq!(helm.render_yaml(base, &json!({})).unwrap(), first);
    }
}

#[test]
fn a_rendered_job_never_changes_under_its_name() {
    let helm = Helm::find();
    let job_name = |values| helm.render("minimal", &values).get("Job")["metadata"]["name"].clone();
    assert_ne!(job_name(json!({"image": {"tag": "next"}})), job_name(json!({})));
}

#[test]
fn a_suspension_stops_the_pods_and_keeps_the_members() {
    let helm = Helm::find();
    let running = helm.render("minimal", &json!({}));
    let suspended = helm.render("minimal", &json!({"suspend": true}));
    assert_eq!(running.get("StatefulSet")["spec"]["replicas"], 3);
    assert_eq!(suspended.get("StatefulSet")["spec"]["replicas"], 0);
    assert_eq!(suspended.get("ConfigMap"), running.get("ConfigMap"));
    assert_eq!(suspended.pod("Job"), running.pod("Job"));
}

#[test]
fn spellings_of_a_volume_size_are_compared_in_bytes() {
    let helm = Helm::find();
    let probe = tempfile::tempdir().unwrap();
    let helpers = fs::read_to_string(chart().join("templates/_deployed.tpl")).unwrap();
    write(&probe.path().join("Chart.yaml"), "{apiVersion: v2, name: probe, version: 1.0.0}");
    write(&probe.path().join("templates/_deployed.tpl"), &helpers);
    write(&probe.path().join("templates/size.yaml"), r#"bytes: {{ include "xenon.bytes" .Values.size }}"#);
    // The second spelling is the one that Kubernetes stores.
    for (spellings, bytes) in [
        (["20480Mi", "20Gi"], 21_474_836_480_u64),
        (["1.5Gi", "1536Mi"], 1_610_612_736),
        (["1.1Gi", "1181116006400m"], 1_181_116_007),
        (["0.5Mi", "512Ki"], 524_288),
        (["2000G", "2T"], 2_000_000_000_000),
        (["1.5M", "1500k"], 1_500_000),
    ] {
        for size in spellings {
            let yaml = helm.template(probe.path(), &[], &json!({"size": size})).unwrap();
            assert_eq!(yaml.trim_end().lines().last(), Some(format!("bytes: {bytes}").as_str()), "{size}");
        }
    }
}

#[test]
fn selectors_match_only_database_pods_and_all_pods_are_unprivileged() {
    let helm = Helm::find();
    let release = helm.render("full", &json!({}));
    let services = release.all("Service").map(|service| &service["spec"]["selector"]);
    let others = ["StatefulSet", "PodDisruptionBudget", "PodMonitor"];
    for selector in services.chain(others.map(|kind| &release.get(kind)["spec"]["selector"]["matchLabels"])) {
        let matches = |kind| {
            let labels = &release.pod(kind)["metadata"]["labels"];
            selector.as_object().unwrap().iter().all(|(key, value)| labels[key] == *value)
        };
        assert!(matches("StatefulSet") && !matches("Job"), "{selector}");
    }
    for (kind, list) in
        [("StatefulSet", "initContainers"), ("StatefulSet", "containers"), ("Job", "containers")]
    {
        let pod = &release.pod(kind)["spec"];
        assert_eq!(pod["automountServiceAccountToken"], false);
        assert_eq!(pod["securityContext"]["runAsNonRoot"], true);
        assert_eq!(pod[list][0]["securityContext"]["readOnlyRootFilesystem"], true);
        assert_eq!(pod[list][0]["securityContext"]["capabilities"], json!({"drop": ["ALL"]}));
    }
}

/// The release is broken by a missing Secret, so the command fails before it contacts a node.
#[test]
fn the_resize_job_of_a_broken_release_fails_only_when_scaling() {
    let helm = Helm::find();
    let release = helm.render("minimal", &json!({}));
    let dir = tempfile::tempdir().unwrap();
    let relocate = |text: &str| text.replace("/etc/xenon", dir.path().to_str().unwrap());
    write(&dir.path().join("xenon.json"), &relocate(release.file("Job", "xenon.json")));
    write(&dir.path().join("rollout.json"), release.file("Job", "rollout.json"));
    let run_job = || {
        let words = items(&release.pod("Job")["spec"]["containers"][0]["command"]).skip(1);
        let mut command = Command::new(env!("CARGO_BIN_EXE_xenoncli"));
        let output = command.args(words.map(|word| relocate(text(word)))).timeout(TIMEOUT).output().unwrap();
        assert!(String::from_utf8_lossy(&output.stderr).contains("cluster-secret"), "{output:?}");
        output.status.code()
    };
    assert_eq!(run_job(), Some(0), "nothing is deployed");
    for (replicas, code) in [(3, 0), (5, 1), (1, 1)] {
        let deployed = helm.render("minimal", &json!({"replicas": replicas}));
        write(&dir.path().join("members"), deployed.data("members"));
        assert_eq!(run_job(), Some(code), "{replicas} replicas are deployed");
    }
}

/// A rollback and Argo CD run the Job without the templates' own checks.
#[test]
fn the_resize_job_refuses_another_fixed_value() {
    let helm = Helm::find();
    let dir = tempfile::tempdir().unwrap();
    write(&dir.path().join("deployed.json"), helm.render("minimal", &json!({})).data("deployed.json"));
    for (values, refusal) in [
        (json!({"persistence": {"size": "10Gi"}}), "persistence.size must stay"),
        (json!({"persistence": {"storageClass": "-"}}), "persistence.storageClass must stay"),
        (json!({"fullnameOverride": "other"}), "fullnameOverride must stay \"shop-xenon\""),
        (json!({"clusterDomain": "example.test"}), "clusterDomain must stay"),
    ] {
        let release = helm.render("minimal", &values);
        write(&dir.path().join("rollout.json"), release.file("Job", "rollout.json"));
        let words = items(&release.pod("Job")["spec"]["containers"][0]["command"]).skip(1);
        let words = words.map(|word| text(word).replace("/etc/xenon", dir.path().to_str().unwrap()));
        let output =
            Command::new(env!("CARGO_BIN_EXE_xenoncli")).args(words).timeout(TIMEOUT).output().unwrap();
        assert!(
            output.status.code() == Some(1) && String::from_utf8_lossy(&output.stderr).contains(refusal),
            "{output:?}"
        );
    }
}

#[test]
fn bad_values_are_refused() {
    let helm = Helm::find();
    for (values, named) in [
        (json!({"replicas": 0}), "replicas"),
        (json!({"replicaCount": 3}), "replicaCount"),
        (json!({"image": {"repository": ""}}), "set image.repository"),
        (json!({"server": {"image": {"tag": 10.10}}}), "tag"),
        (json!({"server": {"options": {"server-id": 1}}}), "server-id"),
        (json!({"server": {"options": {"sql_mode": "a\nb"}}}), "sql_mode"),
        (json!({"server": {"options": {"max_join_size": u64::MAX}}}), "max_join_size"),
        (json!({"config": {"rafts": {}}}), "rafts"),
        (json!({"config": {"raft": {"meta-datadir": "/tmp"}}}), "manages raft.meta-datadir"),
        (json!({"config": {"mysql": {"passwd": "x"}}}), "manages mysql.passwd-file"),
        (json!({"application": {"user": "app", "existingSecret": "app"}}), "needs application.database"),
        (json!({"application": {"database": "shop", "user": "app"}}), "set application.existingSecret"),
        (
            json!({"application": {"database": "shop", "user": "admin", "existingSecret": "app"}}),
            "cannot be admin",
        ),
        (json!({"application": {"initSql": "DO 1", "initSqlConfigMap": "sql"}}), "only one of"),
        (json!({"antiAffinity": "hard"}), "antiAffinity"),
        (json!({"persistence": {"size": "10GB"}}), "size"),
        (json!({"backup": {"to": "/var/lib/mysql/backups"}}), "^(s3://"),
        (json!({"backup": {"to": "/backup/shop"}}), "needs backup.existingClaim"),
        (json!({"restore": {"from": "/restore"}}), "needs restore.existingClaim"),
        (json!({"backup": {"existingClaim": "a"}, "restore": {"existingClaim": "a"}}), "only once"),
        (json!({"podLabels": {"app.kubernetes.io/component": "x"}}), "app.kubernetes.io/component"),
        (json!({"fullnameOverride": "a".repeat(38)}), "at most 37"),
    ] {
        let error = helm.render_yaml("minimal", &values).err().unwrap_or_default();
        assert!(error.contains(named), "{values}: {error}");
    }
}

#[test]
fn alert_rules_are_valid_and_limited_to_the_release() {
    let helm = Helm::find();
    let promtool = xenon_skip::require("promtool");
    let rules = helm.render("full", &json!({})).get("PrometheusRule")["spec"].clone();
    for rule in items(&rules["groups"]).flat_map(|group| items(&group["rules"])) {
        let count = |part| text(&rule["expr"]).matches(part).count();
        assert_eq!(count(r#"job="db/shop-xenon""#), count("xenon_").max(1), "{rule}");
    }
    let file = tempfile::NamedTempFile::new().unwrap();
    write(file.path(), &rules.to_string());
    Command::new(promtool).args(["check", "rules"]).arg(file.path()).timeout(TIMEOUT).assert().success();
}

#[test]
fn version_and_alert_rules_are_current() {
    let read = |path: &str| fs::read_to_string(chart().join(path)).unwrap();
    let version = env!("CARGO_PKG_VERSION");
    assert!(read("Chart.yaml").contains(&format!("\nversion: {version}\nappVersion: \"{version}\"\n")));
    let is_current = read("files/alerts.yml") == read("../../../docs/samples/alerts.yml");
    assert!(is_current, "run: cp docs/samples/alerts.yml packaging/helm/xenon/files/");
}
