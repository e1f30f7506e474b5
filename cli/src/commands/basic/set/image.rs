//! Implements `xebec set image`: `web=web:2`, or `*=web:2` for all containers.

use anyhow::{Context, Result, ensure};
use serde_json::{Value, json};

use super::{ObjectPatch, change, split, template};
use crate::args::{Connection, SetTargetArguments};

const ALL_CONTAINERS: &str = "*";

pub(super) async fn run(connection: &Connection, mut arguments: SetTargetArguments) -> Result<()> {
    let (resource_args, changes) = split(std::mem::take(&mut arguments.choice.what), "image")?;
    arguments.choice.what = resource_args;
    let images = parse(&changes)?;
    let patch = |object: &Value| template::patch(object, |spec| patch(spec, &images));
    change(connection, &arguments, &ObjectPatch { done: "image updated", patch: &patch }).await
}

fn parse(changes: &[String]) -> Result<Vec<(String, String)>> {
    let pair = |word: &String| {
        let pair = word.split_once('=').filter(|(_, image)| !image.is_empty());
        let (name, image) = pair.with_context(|| format!("unexpected image format: {word}"))?;
        Ok((name.to_owned(), image.to_owned()))
    };
    let images = changes.iter().map(pair).collect::<Result<Vec<_>>>()?;
    ensure!(!images.is_empty(), "at least one image update is required");
    ensure!(
        images.len() == 1 || images.iter().all(|(name, _)| name != ALL_CONTAINERS),
        "all containers are already specified by *, but saw more than one container_name=container_image pairs"
    );
    Ok(images)
}

fn patch(spec: &Value, images: &[(String, String)]) -> Result<Value> {
    for (name, _) in images {
        let exists =
            template::containers(spec).any(|container| name == ALL_CONTAINERS || container["name"] == name.as_str());
        ensure!(exists, "unable to find container named {name:?}");
    }
    Ok(template::patch_containers(spec, |container| {
        let matching = images.iter().find(|(name, _)| name == ALL_CONTAINERS || container["name"] == name.as_str());
        matching.map(|(_, image)| json!({ "image": image }))
    }))
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn containers_get_their_images() {
        let spec = json!({"initContainers": [{"name": "i"}], "containers": [{"name": "a"}, {"name": "b"}]});
        let patch = |name: &str| patch(&spec, &[(name.to_owned(), "x:2".to_owned())]);
        assert_eq!(patch("b").unwrap(), json!({"containers": [{"name": "b", "image": "x:2"}]}));
        let wildcard_patch = patch("*").unwrap();
        assert_eq!(
            (wildcard_patch["initContainers"][0]["image"].as_str(), wildcard_patch["containers"][1]["image"].as_str()),
            (Some("x:2"), Some("x:2"))
        );
        assert_eq!(patch("c").unwrap_err().to_string(), "unable to find container named \"c\"");
    }

    #[test]
    fn pairs_are_checked() {
        let parse = |line: &str| parse(&line.split(' ').map(str::to_owned).collect::<Vec<_>>()).ok();
        assert_eq!(parse("a=r.example:5000/x@sha256:1=2").map(|images| images.len()), Some(1));
        assert_eq!(["a=", "a-", "*=x b=y"].map(parse), [None, None, None]);
    }
}
