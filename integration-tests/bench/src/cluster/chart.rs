//! Draws one bar chart for each metric, as SVG. The same rows give the same bytes.
//!
//! Like the manual's other images, a chart has its own background, so that it is readable in light and dark themes.

use super::summary::{Metric, Row, Spread, rounded};

const WIDTH: usize = 720;
const HEADER_HEIGHT: usize = 66;
const ROW_HEIGHT: usize = 46;
const BAR_HEIGHT: usize = 16;
const MARGIN: usize = 16;
const BARS_LEFT: f64 = 140.0;
/// The length of the greatest value of a row. It leaves room for the label and the ratio.
const BARS_WIDTH: f64 = 360.0;
/// The name and color of each side.
const XEBEC: (&str, &str) = ("Xebec", "#3b6fb0");
const KUBERNETES: (&str, &str) = ("Kubernetes", "#b8c0c9");

/// Returns the file name and content of each chart. `size` describes the cluster.
pub(super) fn render_all(rows: &[Row], size: &str) -> [(String, String); 4] {
    let charts = [
        (Metric::Time, "time", "Time"),
        (Metric::P99, "latency", "Latency, p99"),
        (Metric::Cpu, "cpu", "CPU time of the control plane"),
        (Metric::Memory, "memory", "Peak memory of the control plane"),
    ];
    charts.map(|(metric, name, title)| {
        let rows: Vec<Row> = rows.iter().filter(|row| row.metric == metric).copied().collect();
        (format!("bench-cluster-{name}.svg"), render(&format!("{title}: {size}"), &rows))
    })
}

fn render(title: &str, rows: &[Row]) -> String {
    let height = HEADER_HEIGHT + rows.len() * ROW_HEIGHT;
    let groups: String = rows.iter().enumerate().map(|(at, row)| group(row, HEADER_HEIGHT + at * ROW_HEIGHT)).collect();
    format!(
        r##"<svg xmlns="http://www.w3.org/2000/svg" viewBox="0 0 {WIDTH} {height}" width="{WIDTH}" height="{height}" role="img" font-family="Helvetica, Arial, sans-serif" font-size="13" fill="#1f2933">
  <title>{title}</title>
  <rect width="{WIDTH}" height="{height}" rx="10" fill="#fbfcfd"/>
  <text x="{MARGIN}" y="26" font-size="15" font-weight="bold">{title}</text>
  <text x="{MARGIN}" y="46" fill="#52606d">Shorter is better. Bars are medians, lines span all rounds, and each phase has its own scale.</text>
{groups}</svg>
"##
    )
}

/// Draws the name, the bars and the ratio of a row.
fn group(row: &Row, top: usize) -> String {
    let greatest = row.kubernetes.map_or(0.0, |kubernetes| kubernetes.max).max(row.xebec.max);
    let scale = if greatest > 0.0 { BARS_WIDTH / greatest } else { 0.0 };
    let baseline = top + BAR_HEIGHT + 5;
    let mut group = format!("  <text x=\"{MARGIN}\" y=\"{baseline}\">{}</text>\n", row.phase.name());
    group.push_str(&bar(XEBEC, row.metric, row.xebec, scale, top));
    if let Some(kubernetes) = row.kubernetes {
        group.push_str(&bar(KUBERNETES, row.metric, kubernetes, scale, top + BAR_HEIGHT + 2));
    }
    if let Some(ratio) = row.ratio() {
        let position = format!(r#"x="{}" y="{baseline}" text-anchor="end""#, WIDTH - MARGIN);
        group.push_str(&format!("  <text {position} font-weight=\"bold\">{}×</text>\n", rounded(ratio)));
    }
    group
}

fn bar((name, color): (&str, &str), metric: Metric, spread: Spread, scale: f64, top: usize) -> String {
    let length = (spread.median * scale).max(1.0);
    let min = BARS_LEFT + spread.min * scale;
    let max = BARS_LEFT + spread.max * scale;
    let middle = top + BAR_HEIGHT / 2;
    format!(
        r##"  <rect x="{BARS_LEFT}" y="{top}" width="{length:.0}" height="{BAR_HEIGHT}" fill="{color}"/>
  <path d="M{min:.0} {middle}H{max:.0}" stroke="#1f2933"/>
  <text x="{max:.0}" y="{middle}" dx="6" dy="4">{name} {}</text>
"##,
        metric.format(spread.median)
    )
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::cluster::summary::{Phase, rounds, rows};

    fn charts(xebec: &[f64], kubernetes: &[f64]) -> [(String, String); 4] {
        let of = |values| rounds(Phase::Rest, Metric::Cpu, values);
        render_all(&rows(&of(xebec), &of(kubernetes)), "2 nodes")
    }

    #[test]
    fn bars_are_proportional_and_appear_only_in_the_chart_of_their_metric() {
        let [(_, time), _, (name, cpu), _] = charts(&[1.0], &[4.0, 5.0, 10.0]);
        assert_eq!(name, "bench-cluster-cpu.svg");
        for part in [r#"y="66" width="36""#, r#"y="84" width="180""#, "M284 92H500", ">Kubernetes 5.0 s<", ">5.0×<"] {
            assert!(cpu.contains(part), "{part} is not in {cpu}");
        }
        assert!(!time.contains("Rest"), "{time}");
    }

    #[test]
    fn zero_is_drawn_as_a_thin_bar() {
        let [_, _, (_, cpu), _] = charts(&[0.0], &[]);
        assert!(cpu.contains(r#"width="1""#) && cpu.contains("M140 74H140"), "{cpu}");
    }
}
