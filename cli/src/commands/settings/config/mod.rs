//! Implements `xebec config`: views and modifies the kubeconfig without contacting a cluster.

mod entries;

use std::path::Path;

use anyhow::{Context, Result, anyhow, bail};
use serde_json::Value;
use xebec_cli_input::yaml;

use crate::args::{ConfigCommand, Connection, ContextsArguments, Format, Output, SetContextArguments, ViewArguments};
use crate::commands::tally::Tally;
use crate::kubeconfig::{self, ContextFields, EntryKind, KubeconfigFiles, view};
use crate::print::{self, Table};

pub(crate) fn run(connection: &Connection, command: ConfigCommand) -> Result<()> {
    let flag = connection.kubeconfig.as_deref();
    match command {
        ConfigCommand::GetContexts(arguments) => contexts(&kubeconfig::sources(flag)?, &arguments),
        ConfigCommand::GetClusters => names(&kubeconfig::sources(flag)?, EntryKind::Cluster),
        ConfigCommand::GetUsers => names(&kubeconfig::sources(flag)?, EntryKind::User),
        ConfigCommand::CurrentContext => match kubeconfig::sources(flag)?.current() {
            Some(name) => print_line(name),
            None => bail!("current-context is not set"),
        },
        ConfigCommand::UseContext { context } => {
            change(flag, |sources| Ok(sources.use_context(&context)?))?;
            print_line(&format!("Switched to context {context:?}."))
        }
        ConfigCommand::SetContext(arguments) => set_context(connection, &arguments),
        ConfigCommand::SetCluster(arguments) => entries::set_cluster(flag, &arguments),
        ConfigCommand::SetCredentials(arguments) => entries::set_user(flag, &arguments),
        ConfigCommand::DeleteContext { name } => delete_context(flag, &name),
        ConfigCommand::DeleteCluster { name } => delete(flag, EntryKind::Cluster, &name).map(drop),
        ConfigCommand::DeleteUser { name } => delete(flag, EntryKind::User, &name).map(drop),
        ConfigCommand::RenameContext { old, new } => {
            change(flag, |sources| Ok(sources.rename_context(&old, &new)?))?;
            print_line(&format!("Context {old:?} renamed to {new:?}."))
        }
        ConfigCommand::Set { property, value, set_raw_bytes } => {
            change(flag, |sources| Ok(sources.set(&property, &value, set_raw_bytes)?))?;
            print_line(&format!("Property {property:?} set."))
        }
        ConfigCommand::Unset { property } => {
            change(flag, |sources| Ok(sources.unset(&property)?))?;
            print_line(&format!("Property {property:?} unset."))
        }
        ConfigCommand::View(arguments) => view(connection, &arguments),
    }
}

fn change<T>(flag: Option<&Path>, change: impl FnOnce(&mut KubeconfigFiles) -> Result<T>) -> Result<T> {
    kubeconfig::change(flag, change)
}

fn print_line(text: &str) -> Result<()> {
    print::line(&print::escape(text))
}

fn names(sources: &KubeconfigFiles, entry_kind: EntryKind) -> Result<()> {
    let names: String = sources.names(entry_kind).iter().map(|name| format!("{name}\n")).collect();
    print::out(&print::escape(&format!("NAME\n{names}")))
}

fn contexts(sources: &KubeconfigFiles, arguments: &ContextsArguments) -> Result<()> {
    let context_names = sources.names(EntryKind::Context);
    let is_wanted = |name: &&str| arguments.names.is_empty() || arguments.names.iter().any(|wanted| wanted == name);
    let names = context_names.iter().copied().filter(is_wanted);
    match arguments.output {
        Some(_) => print::out(&print::escape(&names.map(|name| format!("{name}\n")).collect::<String>()))?,
        None => {
            let mut table = Table::new(&["CURRENT", "NAME", "CLUSTER", "AUTHINFO", "NAMESPACE"]);
            names.for_each(|name| table.push(row(sources, name)));
            print::out(&table.render_pending(!arguments.no_headers))?;
        }
    }
    let mut tally = Tally::default();
    for name in arguments.names.iter().filter(|name| !context_names.contains(name.as_str())) {
        tally.count_failure(Err(anyhow!("context {name} not found")))?;
    }
    tally.finish()
}

fn row(sources: &KubeconfigFiles, name: &str) -> Vec<String> {
    let context = sources.entry(EntryKind::Context, name).unwrap_or(&Value::Null);
    let field = |field: &str| context[field].as_str().unwrap_or_default().to_owned();
    let mark = if sources.current() == Some(name) { "*" } else { "" };
    vec![mark.to_owned(), name.to_owned(), field("cluster"), field("user"), field("namespace")]
}

fn set_context(connection: &Connection, arguments: &SetContextArguments) -> Result<()> {
    let fields = ContextFields {
        cluster: arguments.cluster.as_deref(),
        user: arguments.user.as_deref(),
        namespace: connection.namespace.as_deref(),
    };
    let set = |sources: &mut KubeconfigFiles| Ok(sources.set_context(arguments.name.as_deref(), &fields)?);
    let (name, existed) = change(connection.kubeconfig.as_deref(), set)?;
    print_line(&format!("Context {name:?} {}.", if existed { "modified" } else { "created" }))
}

fn delete_context(flag: Option<&Path>, name: &str) -> Result<()> {
    if delete(flag, EntryKind::Context, name)? {
        print::note(
            "warning: this removed your active context, use \"xebec config use-context\" to select a different one",
        );
    }
    Ok(())
}

/// Deletes an entry, and returns whether `current-context` has the same name.
fn delete(flag: Option<&Path>, entry_kind: EntryKind, name: &str) -> Result<bool> {
    let (path, is_current) = change(flag, |sources| {
        sources.delete(entry_kind, name)?;
        Ok((sources.path().to_owned(), sources.current() == Some(name)))
    })?;
    print_line(&format!("deleted {} {name} from {}", entry_kind.content(), path.display()))?;
    Ok(is_current)
}

fn view(connection: &Connection, arguments: &ViewArguments) -> Result<()> {
    let mut sources = kubeconfig::sources(connection.kubeconfig.as_deref())?;
    if !arguments.merge {
        sources = sources.first();
    }
    if arguments.flatten {
        view::make_absolute(&mut sources);
    }
    let mut config = view::merged(&sources);
    if arguments.minify {
        view::minify(&mut config, connection.context.as_deref())?;
    }
    match (arguments.flatten, arguments.raw) {
        (true, _) => view::flatten(&mut config, |path| std::fs::read(path))?,
        (false, true) => {}
        (false, false) => view::redact(&mut config),
    }
    let text = match &arguments.printing.format {
        None | Some(Format::Plain(Output::Yaml)) => yaml::to_string_single_line(&config)?,
        Some(Format::Plain(Output::Name)) => {
            bail!("a kubeconfig cannot be printed with -o name; use yaml, json or a template")
        }
        Some(_) => print::formatted(&config, &arguments.printing)?
            .context("a kubeconfig cannot be printed as a table; use yaml, json or a template")?,
    };
    print::out(&text)
}
