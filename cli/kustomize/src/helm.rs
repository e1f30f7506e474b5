//! Helm chart inflation: runs the user's `helm` to pull missing charts and render their templates.

use std::ffi::OsString;
use std::path::{Component, Path, PathBuf};
use std::process::{Command, Stdio};

use xebec_cli_input::executables;

use crate::error::KustomizeError;
use crate::manifest;
use crate::model::{Chart, HelmGlobals, Kustomization, ValuesMerge};
use crate::resource::Origin;
use crate::resource::Resource;
use crate::root::{KustomizationRoot, LoadRestriction};

/// The default `chartHome`.
const DEFAULT_CHART_HOME: &str = "charts";
/// Environment variable with Helm's plugin directory.
const PLUGINS_ENV_VAR: &str = "HELM_PLUGINS";

/// Options for running `helm`.
#[derive(Clone, Debug)]
pub struct Helm {
    /// The Helm binary.
    pub command: PathBuf,
    /// Overrides the `apiVersions` of every chart.
    pub api_versions: Vec<String>,
    /// Overrides the `kubeVersion` of every chart.
    pub kube_version: Option<String>,
    /// Passes `--debug`.
    pub debug: bool,
}

/// Renders all charts of a kustomization.
pub(crate) fn inflate(
    root: &KustomizationRoot<'_>,
    kustomization: &Kustomization,
    helm: Option<&Helm>,
) -> Result<Vec<Resource>, KustomizeError> {
    if kustomization.helm_charts.is_empty() {
        return Ok(Vec::new());
    }
    let disabled = "helmCharts requires `xebec kustomize --enable-helm`; pipe its output to `xebec apply -f -`";
    let helm = helm.ok_or_else(|| root.error(disabled))?;
    let dir = tempfile::tempdir().map_err(|error| root.error(format!("helmCharts: {error}")))?;
    let home = kustomization.helm_globals.config_home.clone().unwrap_or_else(|| dir.path().join("helm"));
    let run = |arguments: &[OsString]| helm.run(&home, arguments).map_err(|problem| root.error(problem));
    let mut resources = Vec::new();
    for chart in &kustomization.helm_charts {
        let text = render(root, &kustomization.helm_globals, chart, helm, dir.path(), &run)?;
        let origin = format!("chart {}", chart.name);
        let objects = manifest::parse(documents(&text), &origin)?;
        let origin = Some(Origin { path: root.path.to_owned(), generator: Some("HelmChartInflationGenerator") });
        let new = |object| Resource { origin: origin.clone(), ..Resource::new(object) };
        resources.extend(objects.into_iter().map(|manifest| new(manifest.object)));
    }
    Ok(resources)
}

/// Renders one chart, pulling it first if necessary. `temp_dir` is a directory for temporary files.
fn render(
    root: &KustomizationRoot<'_>,
    globals: &HelmGlobals,
    chart: &Chart,
    helm: &Helm,
    temp_dir: &Path,
    run: &dyn Fn(&[OsString]) -> Result<String, KustomizeError>,
) -> Result<String, KustomizeError> {
    let is_option = |text: &Option<String>| text.as_ref().is_some_and(|text| text.starts_with('-'));
    if chart.name.is_empty() || chart.name.starts_with('-') || is_option(&chart.release_name) {
        return Err(root.error("helmCharts: a chart needs a name, and chart and release names must not start with -"));
    }
    let home = home(root, globals, chart)?;
    let dir = home.join(&chart.name);
    if !dir.is_dir() {
        let Some(repo) = chart.repo.as_deref().filter(|repo| !repo.is_empty()) else {
            return Err(root.error(format!("helmCharts: there is no chart in {}, and no repo", dir.display())));
        };
        run(&pull(chart, repo, &home))?;
    }
    run(&template(chart, helm, &dir, &values(root, chart, &dir, temp_dir)?))
}

/// Returns the parent directory of the chart, into which `helm pull` writes.
fn home(root: &KustomizationRoot<'_>, globals: &HelmGlobals, chart: &Chart) -> Result<PathBuf, KustomizeError> {
    let is_below = |path: &Path| path.components().all(|part| matches!(part, Component::Normal(_) | Component::CurDir));
    let charts = globals.chart_home.as_deref().unwrap_or(Path::new(DEFAULT_CHART_HOME));
    let version = chart.version.as_ref().filter(|_| chart.repo.is_some());
    let has_safe_name = version.into_iter().chain([&chart.name]).all(|name| is_below(Path::new(name)));
    if !has_safe_name || !(is_below(charts) || root.load_restriction == LoadRestriction::Unrestricted) {
        return Err(KustomizeError::Outside(root.dir.join(charts).join(&chart.name)));
    }
    let home = version.map_or_else(|| charts.to_owned(), |version| charts.join(format!("{}-{version}", chart.name)));
    // These may be symlinks.
    for path in [charts, home.as_path()].into_iter().filter(|path| root.dir.join(path).exists()) {
        root.file(&path.to_string_lossy())?;
    }
    Ok(root.dir.join(home))
}

/// Returns the values files in increasing order of precedence.
fn values(
    root: &KustomizationRoot<'_>,
    chart: &Chart,
    dir: &Path,
    temp_dir: &Path,
) -> Result<Vec<PathBuf>, KustomizeError> {
    let values_file = chart.values_file.as_ref().map(|path| root.file(path)).transpose()?;
    let inline = temp_dir.join(format!("{}-values.json", chart.name.replace('/', "-")));
    let mut files = Vec::new();
    if chart.values_inline.is_empty() {
        files.extend(values_file);
    } else {
        let text = serde_json::Value::Object(chart.values_inline.clone()).to_string();
        std::fs::write(&inline, text).map_err(|error| root.error(format!("helmCharts: {error}")))?;
        match chart.values_merge {
            ValuesMerge::Override => files.extend(values_file.into_iter().chain([inline])),
            ValuesMerge::Replace => files.push(inline),
            ValuesMerge::Merge => {
                let chart_defaults = || Some(dir.join("values.yaml")).filter(|path| path.exists());
                files.extend([inline].into_iter().chain(values_file.or_else(chart_defaults)));
            }
        }
    }
    for path in &chart.additional_values_files {
        files.push(root.file(path)?);
    }
    Ok(files)
}

fn pull(chart: &Chart, repo: &str, home: &Path) -> Vec<OsString> {
    let mut helm_args: Vec<OsString> = vec!["pull".into(), "--untar".into(), "--untardir".into(), home.into()];
    match repo.starts_with("oci://") {
        true => helm_args.push(format!("{}/{}", repo.trim_end_matches('/'), chart.name).into()),
        false => helm_args.extend(["--repo".into(), repo.into(), OsString::from(&chart.name)]),
    }
    helm_args.extend(chart.version.iter().flat_map(|version| ["--version".into(), OsString::from(version)]));
    helm_args.extend(chart.devel.then(|| OsString::from("--devel")));
    helm_args
}

fn template(chart: &Chart, helm: &Helm, dir: &Path, values: &[PathBuf]) -> Vec<OsString> {
    let name = chart.release_name.as_deref().filter(|name| !name.is_empty()).unwrap_or("--generate-name");
    let mut helm_args: Vec<OsString> = vec!["template".into(), name.into(), dir.into()];
    helm_args.extend(values.iter().flat_map(|path| ["-f".into(), OsString::from(path)]));
    let versions = if helm.api_versions.is_empty() { &chart.api_versions } else { &helm.api_versions };
    let version = helm.kube_version.as_ref().or(chart.kube_version.as_ref());
    let texts = [("--namespace", chart.namespace.as_ref()), ("--name-template", chart.name_template.as_ref())];
    let texts = texts.into_iter().chain([("--kube-version", version)]);
    let texts = texts.chain(versions.iter().map(|version| ("--api-versions", Some(version))));
    let texts = texts.filter_map(|(flag, text)| Some([OsString::from(flag), OsString::from(text?)]));
    helm_args.extend(texts.flatten());
    let switches = [
        ("--include-crds", chart.include_crds),
        ("--skip-tests", chart.skip_tests),
        ("--no-hooks", chart.skip_hooks),
        ("--devel", chart.devel),
        ("--debug", chart.debug || helm.debug),
    ];
    helm_args.extend(switches.into_iter().filter(|(_, is_on)| *is_on).map(|(flag, _)| OsString::from(flag)));
    helm_args
}

/// Skips any output before the first YAML document.
fn documents(text: &str) -> &str {
    const START: &str = "\n---\n";
    let before = if text.starts_with("---\n") { None } else { text.find(START) };
    &text[before.unwrap_or_default()..]
}

impl Helm {
    /// Runs `helm` and returns its stdout. Its errors go directly to stderr.
    fn run(&self, home: &Path, arguments: &[OsString]) -> Result<String, String> {
        let name = self.command.display();
        let executable = executables::find(&self.command, &executables::search_dirs());
        let mut command = Command::new(executable.ok_or_else(|| format!("helmCharts: executable {name} not found"))?);
        command.args(arguments).stdin(Stdio::null()).stderr(Stdio::inherit());
        command.env("HELM_CONFIG_HOME", home);
        command.env("HELM_CACHE_HOME", home.join(".cache")).env("HELM_DATA_HOME", home.join(".data"));
        if std::env::var_os(PLUGINS_ENV_VAR).is_none() {
            // `home` may belong to the kustomization, and plugins in it would be untrusted executables.
            command.env(PLUGINS_ENV_VAR, "/dev/null");
        }
        let output = command.output().map_err(|error| format!("helmCharts: cannot run {name}: {error}"))?;
        if !output.status.success() {
            return Err(format!("helmCharts: {name} failed with {}", output.status));
        }
        String::from_utf8(output.stdout)
            .map_err(|error| format!("helmCharts: the output of {name} is not valid UTF-8: {error}"))
    }
}

#[cfg(test)]
mod tests {
    use std::cell::RefCell;

    use super::*;

    fn helm() -> Helm {
        Helm { command: "helm".into(), api_versions: Vec::new(), kube_version: None, debug: false }
    }

    /// Returns the `helm` command lines for a kustomization, with `.` for its directory and `~` for the temporary
    /// directory.
    fn lines(text: &str, helm: &Helm) -> Result<Vec<String>, String> {
        let (dir, temp_dir) =
            (tempfile::tempdir().expect("a temporary directory"), tempfile::tempdir().expect("a temporary directory"));
        std::fs::create_dir_all(dir.path().join("charts/here")).unwrap();
        for name in ["v.yaml", "more.yaml", "charts/here/values.yaml"] {
            std::fs::write(dir.path().join(name), "").unwrap();
        }
        std::os::unix::fs::symlink("/", dir.path().join("charts/link-1")).unwrap();
        let path = dir.path().join("kustomization.yaml");
        let root = KustomizationRoot { dir: dir.path(), path: &path, load_restriction: LoadRestriction::RootOnly };
        let kustomization: Kustomization = xebec_cli_input::yaml::parse_single(text).unwrap();
        let recorded = RefCell::new(Vec::new());
        let run = |arguments: &[OsString]| {
            let line = arguments.iter().map(|word| word.to_string_lossy()).collect::<Vec<_>>().join(" ");
            let line = line.replace(&dir.path().display().to_string(), ".");
            recorded.borrow_mut().push(line.replace(&temp_dir.path().display().to_string(), "~"));
            Ok(String::new())
        };
        for chart in &kustomization.helm_charts {
            render(&root, &kustomization.helm_globals, chart, helm, temp_dir.path(), &run)
                .map_err(|error| error.to_string())?;
        }
        Ok(recorded.into_inner())
    }

    #[test]
    fn missing_chart_is_pulled() {
        let check = |text: &str, expected: &[&str]| assert_eq!(lines(text, &helm()).expect(text), expected, "{text}");
        check("helmCharts: [{name: here, releaseName: a}]", &["template a ./charts/here"]);
        check(
            "helmCharts: [{name: web, repo: 'https://r.example', version: '1.2'}]",
            &[
                "pull --untar --untardir ./charts/web-1.2 --repo https://r.example web --version 1.2",
                "template --generate-name ./charts/web-1.2/web",
            ],
        );
        check(
            "{helmGlobals: {chartHome: more}, helmCharts: [{name: web, repo: 'oci://r.example/x/'}]}",
            &["pull --untar --untardir ./more oci://r.example/x/web", "template --generate-name ./more/web"],
        );
    }

    #[test]
    fn values_come_from_the_chart_from_files_and_from_the_kustomization() {
        let check = |values: &str, expected: &str| {
            let text = format!("helmCharts: [{{name: here, releaseName: a, {values}}}]");
            let expected = format!("template a ./charts/here{expected}");
            assert_eq!(lines(&text, &helm()).expect(values), [expected], "{values}");
        };
        let inline = "~/here-values.json";
        check("valuesFile: v.yaml, additionalValuesFiles: [more.yaml]", " -f ./v.yaml -f ./more.yaml");
        check("valuesFile: v.yaml, valuesInline: {a: 1}", &format!(" -f ./v.yaml -f {inline}"));
        check("valuesFile: v.yaml, valuesInline: {a: 1}, valuesMerge: replace", &format!(" -f {inline}"));
        let chart_defaults = format!(" -f {inline} -f ./charts/here/values.yaml");
        check("valuesInline: {a: 1}, valuesMerge: merge", &chart_defaults);
        check(
            "includeCRDs: true, namespace: n, apiVersions: [a/v1]",
            " --namespace n --api-versions a/v1 --include-crds",
        );
    }

    #[test]
    fn command_line_wins_over_the_kustomization() {
        let helm = Helm {
            api_versions: vec!["b/v1".to_owned()],
            kube_version: Some("1.35".to_owned()),
            debug: true,
            ..helm()
        };
        let text = "helmCharts: [{name: here, apiVersions: [a/v1], kubeVersion: '1.20'}]";
        let expected = "template --generate-name ./charts/here --kube-version 1.35 --api-versions b/v1 --debug";
        assert_eq!(lines(text, &helm).unwrap(), [expected]);
    }

    #[test]
    fn option_injection_and_outside_files_are_rejected() {
        for (text, named) in [
            ("helmCharts: [{name: here, releaseName: --post-renderer=x}]", "must not start with -"),
            ("helmCharts: [{name: ../../here}]", "outside"),
            ("{helmGlobals: {chartHome: /etc}, helmCharts: [{name: here}]}", "outside"),
            ("helmCharts: [{name: link, version: '1', repo: 'https://r.example'}]", "outside"),
            ("helmCharts: [{name: here, valuesFile: /etc/passwd}]", "outside"),
            ("helmCharts: [{name: gone}]", "no repo"),
        ] {
            let error = lines(text, &helm()).expect_err(text);
            assert!(error.contains(named), "{error}");
        }
    }

    #[test]
    fn helm_plugins_of_a_kustomization_are_not_loaded() {
        let shell = Helm { command: "sh".into(), ..helm() };
        let recorded = shell.run(Path::new("/no/such"), &["-c".into(), "printf %s $HELM_PLUGINS".into()]);
        assert_eq!(recorded, Ok(std::env::var(PLUGINS_ENV_VAR).unwrap_or_else(|_| "/dev/null".to_owned())));
    }

    #[test]
    fn output_before_the_first_document_is_skipped() {
        assert_eq!(documents("---\na: 1\n---\nb: 1\n"), "---\na: 1\n---\nb: 1\n");
        assert_eq!(documents("Pulled: x\nDigest: y\n---\na: 1\n"), "\n---\na: 1\n");
        assert_eq!(documents("a: 1\n"), "a: 1\n");
    }
}
