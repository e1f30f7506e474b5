//! Builds objects from flags, as `kubectl create` does.

use anyhow::{Context, Result};
use base64::Engine;
use base64::engine::general_purpose::STANDARD;
use serde_json::{Value, json};
use xebec_kustomize::generate::{content, data, hash};

use super::{limits, network, rbac};
use crate::args::{
    CreateCommand, CreateCronJob, CreateDeployment, CreateJob, CreateRegistrySecret, CreateSecret, CreateToken,
    DataArguments,
};

/// Builds the object; for `create token`, the TokenRequest. A Job from a CronJob and the rules of roles are completed
/// by the caller, because they need the cluster.
pub(super) fn object(subcommand: &CreateCommand) -> Result<Value> {
    Ok(match subcommand {
        CreateCommand::Namespace(named) => {
            json!({ "apiVersion": "v1", "kind": "Namespace", "metadata": { "name": named.name } })
        }
        CreateCommand::Serviceaccount(named) => {
            json!({ "apiVersion": "v1", "kind": "ServiceAccount", "metadata": { "name": named.name } })
        }
        CreateCommand::Configmap(flags) => {
            let map = data::config_map(&flags.content.name, read_data(&flags.content)?);
            hashed(map, flags.append_hash)
        }
        CreateCommand::Secret(flags) => secret(flags)?,
        CreateCommand::Deployment(flags) => deployment(flags),
        CreateCommand::Job(flags) => job(flags),
        CreateCommand::Cronjob(flags) => cron_job(flags),
        CreateCommand::Service(flags) => network::service(flags)?,
        CreateCommand::Ingress(flags) => network::ingress(flags)?,
        CreateCommand::Poddisruptionbudget(flags) => limits::budget(flags)?,
        CreateCommand::Priorityclass(flags) => limits::priority_class(flags),
        CreateCommand::Quota(flags) => limits::quota(flags)?,
        CreateCommand::Role(flags) => rbac::role("Role", &flags.name),
        CreateCommand::Clusterrole(flags) => rbac::cluster_role(flags)?,
        CreateCommand::Rolebinding(flags) => rbac::binding("RoleBinding", flags)?,
        CreateCommand::Clusterrolebinding(flags) => rbac::binding("ClusterRoleBinding", flags)?,
        CreateCommand::Token(flags) => token(flags),
    })
}

fn token(flags: &CreateToken) -> Value {
    let seconds = flags.duration.map(|span| span.0.as_secs());
    let mut spec = json!({ "audiences": flags.audience, "expirationSeconds": seconds });
    if let Some(kind) = &flags.bound_object_kind {
        let mut bound = json!({ "apiVersion": "v1", "kind": kind, "name": flags.bound_object_name });
        if let Some(uid) = &flags.bound_object_uid {
            bound["uid"] = json!(uid);
        }
        spec["boundObjectRef"] = bound;
    }
    json!({ "apiVersion": "authentication.k8s.io/v1", "kind": "TokenRequest", "metadata": { "name": flags.name }, "spec": spec })
}

fn hashed(mut object: Value, is_wanted: bool) -> Value {
    if is_wanted {
        let name = object["metadata"]["name"].as_str().unwrap_or_default().to_owned();
        object["metadata"]["name"] = json!(format!("{name}-{}", hash::of_content(&object, &name)));
    }
    object
}

fn secret(flags: &CreateSecret) -> Result<Value> {
    let (secret, is_hashed) = match flags {
        CreateSecret::Generic { content, kind, append_hash } => {
            (data::secret(&content.name, kind.as_deref(), read_data(content)?), *append_hash)
        }
        CreateSecret::Tls { name, cert, key, append_hash } => {
            let read = |path: &std::path::Path| std::fs::read(path).with_context(|| format!("read {}", path.display()));
            let values = vec![("tls.crt".to_owned(), read(cert)?), ("tls.key".to_owned(), read(key)?)];
            (data::secret(name, Some("kubernetes.io/tls"), values), *append_hash)
        }
        CreateSecret::DockerRegistry(flags) => {
            let values = vec![(".dockerconfigjson".to_owned(), registry(flags)?)];
            (data::secret(&flags.name, Some("kubernetes.io/dockerconfigjson"), values), flags.append_hash)
        }
    };
    Ok(hashed(secret, is_hashed))
}

/// Returns registry credentials in the format that `docker login` writes.
fn registry(flags: &CreateRegistrySecret) -> Result<Vec<u8>> {
    if let Some(file) = &flags.from_file {
        let path = file.split_once('=').map_or(file.as_str(), |(_, path)| path);
        return std::fs::read(path).with_context(|| format!("read {path}"));
    }
    let (user, password) = (flags.docker_username.as_deref(), flags.docker_password.as_deref());
    let (user, password) = (user.unwrap_or_default(), password.unwrap_or_default());
    let both = STANDARD.encode(format!("{user}:{password}"));
    let mut login = json!({ "username": user, "password": password, "auth": both });
    if let Some(address) = &flags.docker_email {
        login["email"] = json!(address);
    }
    Ok(json!({ "auths": { &*flags.docker_server: login } }).to_string().into_bytes())
}

fn deployment(flags: &CreateDeployment) -> Value {
    let labels = json!({ "app": flags.name });
    let container = |image: &String| {
        let mut container = json!({ "name": container_name(image), "image": image });
        if let Some(port) = flags.port {
            container["ports"] = json!([{ "containerPort": port }]);
        }
        if !flags.command.is_empty() {
            container["command"] = json!(flags.command);
        }
        container
    };
    let containers: Vec<Value> = flags.image.iter().map(container).collect();
    let template = json!({ "metadata": { "labels": labels }, "spec": { "containers": containers } });
    let spec = json!({ "replicas": flags.replicas, "selector": { "matchLabels": labels }, "template": template });
    json!({ "apiVersion": "apps/v1", "kind": "Deployment", "metadata": { "name": flags.name, "labels": labels }, "spec": spec })
}

fn job(flags: &CreateJob) -> Value {
    let spec = job_spec(&flags.name, flags.image.as_deref().unwrap_or_default(), &flags.command, "Never");
    json!({ "apiVersion": "batch/v1", "kind": "Job", "metadata": { "name": flags.name }, "spec": spec })
}

fn job_spec(name: &str, image: &str, command: &[String], restart: &str) -> Value {
    let mut container = json!({ "name": name, "image": image });
    if !command.is_empty() {
        container["command"] = json!(command);
    }
    json!({ "template": { "spec": { "containers": [container], "restartPolicy": restart } } })
}

fn cron_job(flags: &CreateCronJob) -> Value {
    let job = job_spec(&flags.name, &flags.image, &flags.command, &flags.restart);
    let spec =
        json!({ "schedule": flags.schedule, "jobTemplate": { "metadata": { "name": flags.name }, "spec": job } });
    json!({ "apiVersion": "batch/v1", "kind": "CronJob", "metadata": { "name": flags.name }, "spec": spec })
}

/// Returns the Job that a CronJob would create now.
pub(super) fn job_of(cron_job: &Value, name: &str) -> Value {
    let template = &cron_job["spec"]["jobTemplate"];
    let mut annotations = template["metadata"]["annotations"].as_object().cloned().unwrap_or_default();
    annotations.insert("cronjob.kubernetes.io/instantiate".to_owned(), json!("manual"));
    let owner = json!({
        "apiVersion": "batch/v1", "kind": "CronJob", "controller": true,
        "name": cron_job["metadata"]["name"], "uid": cron_job["metadata"]["uid"],
    });
    let mut metadata = json!({ "name": name, "annotations": annotations, "ownerReferences": [owner] });
    if template["metadata"]["labels"].is_object() {
        metadata["labels"] = template["metadata"]["labels"].clone();
    }
    json!({ "apiVersion": "batch/v1", "kind": "Job", "metadata": metadata, "spec": template["spec"] })
}

/// Derives a container name from an image: `registry.example/shop/web:1` gives `web`.
fn container_name(image: &str) -> String {
    let last = image.rsplit('/').next().unwrap_or(image);
    let name = last.split([':', '@']).next().unwrap_or(last);
    name.to_lowercase().replace(['_', '.'], "-")
}

fn read_data(arguments: &DataArguments) -> Result<content::Values> {
    let DataArguments { from_literal, from_file, from_env_file, .. } = arguments;
    content::read(&content::DataSources {
        from_literal: from_literal.clone(),
        from_file: from_file.clone(),
        from_env_file: from_env_file.clone(),
    })
}

#[cfg(test)]
pub(super) mod tests {
    use clap::Parser;

    use super::*;
    use crate::args::{Arguments, Command};

    /// Returns the object that a command line creates; `+` stands for a space.
    pub(in crate::commands::basic::create) fn object_for(line: &str) -> Result<Value> {
        let words = line.split(' ').map(|word| word.replace('+', " "));
        let Command::Create(arguments) = Arguments::try_parse_from(words)?.command else {
            panic!("{line} should parse as create")
        };
        object(&arguments.made.unwrap())
    }

    #[test]
    fn objects_match_kubectl() {
        let build = |line: &str| object_for(line).expect(line);
        let map = build("xebec create cm a --from-literal=b=c=d");
        assert_eq!((&map["kind"], &map["data"]), (&json!("ConfigMap"), &json!({"b": "c=d"})));
        assert_eq!(build("xebec create cm c --from-literal=a=b --append-hash")["metadata"]["name"], "c-m4h6ctkgb2");
        let secret = build("xebec create secret generic a --from-literal=b=c --type=x");
        assert_eq!((&secret["type"], &secret["data"]), (&json!("x"), &json!({"b": "Yw=="})));
        let web = build("xebec create deployment web --image=r.example/shop/till:1 --dry-run=client -o yaml -- serve");
        let container = json!({"name": "till", "image": "r.example/shop/till:1", "command": ["serve"]});
        assert_eq!(web["spec"]["template"]["spec"]["containers"], json!([container]));
        assert_eq!(web["spec"]["selector"]["matchLabels"], web["spec"]["template"]["metadata"]["labels"]);
        assert_eq!(build("xebec create ns shop")["metadata"]["name"], "shop");
        let job = build("xebec create cronjob tick --image=busybox --schedule=*/5+*+*+*+* -- date");
        assert_eq!((&job["spec"]["schedule"], &job["kind"]), (&json!("*/5 * * * *"), &json!("CronJob")));
        let token = build("xebec create token till --bound-object-kind=Pod --bound-object-name=a --duration=1h");
        assert_eq!(token["spec"]["boundObjectRef"], json!({"apiVersion": "v1", "kind": "Pod", "name": "a"}));
    }

    #[test]
    fn docker_registry_secret_holds_the_credentials() {
        let login = "--docker-username=tiger --docker-password=pass --docker-server=r.example";
        let secret = object_for(&format!("xebec create secret docker-registry r {login}")).unwrap();
        assert_eq!(secret["type"], "kubernetes.io/dockerconfigjson");
        let expected = data::secret(
            "r",
            None,
            vec![(
                ".dockerconfigjson".to_owned(),
                br#"{"auths":{"r.example":{"auth":"dGlnZXI6cGFzcw==","password":"pass","username":"tiger"}}}"#.to_vec(),
            )],
        );
        assert_eq!(secret["data"], expected["data"]);
        assert!(object_for("xebec create secret docker-registry r --docker-username=tiger").is_err());
    }

    #[test]
    fn job_is_built_from_the_cron_job_template() {
        let template = json!({"metadata": {"labels": {"a": "b"}}, "spec": {"template": {}}});
        let cron_job = json!({"metadata": {"name": "tick", "uid": "u"}, "spec": {"jobTemplate": template}});
        let job = job_of(&cron_job, "now");
        assert_eq!((&job["metadata"]["name"], &job["spec"]), (&json!("now"), &json!({"template": {}})));
        assert_eq!(job["metadata"]["ownerReferences"][0]["uid"], "u");
        assert_eq!(job["metadata"]["annotations"], json!({"cronjob.kubernetes.io/instantiate": "manual"}));
    }
}
