//! The parsed FlowSchemas and priority levels, used to classify requests.

use std::hash::{DefaultHasher, Hash, Hasher};

use serde_json::Value;

use super::defaults;
use super::flow::FlowSchema;
use super::level::LevelSpec;
use crate::authn::User;
use crate::request::RequestInfo;

/// The cluster's flow control configuration. Invalid objects are omitted; the mandatory ones are always present.
#[derive(Clone, Debug)]
pub struct Config {
    schemas: Vec<FlowSchema>,
    levels: Vec<LevelSpec>,
}

/// The classification of a request.
pub(super) struct Match<'a> {
    pub(super) schema: &'a FlowSchema,
    pub(super) level: &'a LevelSpec,
    /// A hash that is equal for all requests of the flow.
    pub(super) flow: u64,
}

impl Config {
    /// Parses FlowSchemas and PriorityLevelConfigurations. A schema whose level does not exist is omitted.
    pub fn new(schemas: &[Value], levels: &[Value]) -> Config {
        let mut levels: Vec<LevelSpec> = levels.iter().filter_map(LevelSpec::read).collect();
        for mandatory in defaults::mandatory_levels().iter().filter_map(LevelSpec::read) {
            if !levels.iter().any(|level| level.name == mandatory.name) {
                levels.push(mandatory);
            }
        }
        let has_level = |schema: &FlowSchema| levels.iter().any(|level| level.name == schema.level);
        let mut schemas: Vec<FlowSchema> = schemas.iter().filter_map(FlowSchema::read).filter(has_level).collect();
        for mandatory in defaults::mandatory_schemas().iter().filter_map(FlowSchema::read) {
            if !schemas.iter().any(|schema| schema.name == mandatory.name) {
                schemas.push(mandatory);
            }
        }
        schemas.sort_by(|a, b| a.precedence.cmp(&b.precedence).then_with(|| a.name.cmp(&b.name)));
        Config { schemas, levels }
    }

    /// The default configuration of a new cluster.
    pub fn suggested() -> Config {
        Config::new(&defaults::schemas(), &defaults::levels())
    }

    pub(super) fn levels(&self) -> &[LevelSpec] {
        &self.levels
    }

    pub(super) fn level(&self, name: &str) -> Option<&LevelSpec> {
        self.levels.iter().find(|level| level.name == name)
    }

    /// Returns the first matching schema. Every authenticated request matches the last one.
    pub(super) fn find(&self, user: &User, request: &RequestInfo) -> Option<Match<'_>> {
        let schema = self.schemas.iter().find(|schema| schema.matches(user, request))?;
        let level = self.level(&schema.level)?;
        // The hasher's keys are the same in every process, so all masters assign a flow to the same queues.
        let mut hasher = DefaultHasher::new();
        (schema.name.as_str(), schema.flow(user, request)).hash(&mut hasher);
        Some(Match { schema, level, flow: hasher.finish() })
    }
}
