//! Tests of parsing and rendering whole templates.

use serde_json::{Value, json};

use super::{RenderOptions, Template};

const SETTINGS: RenderOptions = RenderOptions { allows_missing: true, steps: 10_000 };

fn data() -> Value {
    json!({
        "kind": "Thing", "i": 3, "f": 1.5, "neg": -7, "nul": null, "yes": true, "noo": false, "empty": [],
        "list": ["a", "b", "c"], "nested": [[1, 2], [3]], "s": "hi <b> \"q\"",
        "things": [{"name": "p", "num": 1}, {"name": "q", "num": 2}],
        "m": {"k": "v", "z": {"x": 1}}, "big": 1e21, "small": 0.00001, "whole": 1.0,
    })
}

fn render(template: &str, settings: RenderOptions) -> Result<String, String> {
    let template: Template = template.parse().map_err(|error: super::ParseError| error.to_string())?;
    template.render(&data(), settings).map_err(|error| error.to_string())
}

fn check(template: &str, expected: &str) {
    assert_eq!(render(template, SETTINGS).as_deref(), Ok(expected), "{template}");
}

fn assert_error(template: &str, expected: &str) {
    let error = render(template, SETTINGS).expect_err(template);
    assert!(error.contains(expected), "{template}: {error}");
}

#[test]
fn common_templates_render_as_in_kubectl() {
    check(r#"{{range .things}}{{.name}}{{"\n"}}{{end}}"#, "p\nq\n");
    check("{{range $i, $e := .things}}{{if $i}},{{end}}{{$e.name}}{{end}}", "p,q");
    check("{{range $k, $v := .m}}{{$k}}={{$v}};{{end}}", "k=v;z=map[x:1];");
    check("{{range .empty}}x{{else}}none{{end}}{{range .nope}}x{{else}}none{{end}}", "nonenone");
    check("{{range 3}}{{.}}{{end}}{{range .i}}{{.}}{{end}}", "012012");
    check("{{with .m}}{{.k}}{{end}}{{with .nope}}x{{else}}no{{end}}{{with .nope}}{{else with .i}}{{.}}{{end}}", "vno3");
    check("{{with $x := .m.z}}{{$x.x}}{{$.kind}}{{end}}", "1Thing");
    check("{{if and .yes (eq .i 3)}}y{{else if .noo}}n{{else}}z{{end}}", "y");
    check("{{if .noo}}y{{else if eq .i 3}}n{{else}}z{{end}}", "n");
    check("{{(index .things 0).name}}{{len (.list)}}{{.list | len}}", "p33");
    check(
        "{{define \"a\"}}[{{.}}]{{end}}{{template \"a\" .kind}}{{template \"a\"}}{{block \"b\" .i}}<{{.}}>{{end}}",
        "[Thing][<no value>]<3>",
    );
    check("{{range .list}}{{if eq . \"b\"}}{{break}}{{end}}{{.}}{{end}}", "a");
    check("{{range .list}}{{if eq . \"b\"}}{{continue}}{{end}}{{.}}{{end}}", "ac");
    check("{{$x := 1}}{{if true}}{{$x = 2}}{{$y := 3}}{{end}}{{$x}}", "2");
}

#[test]
fn trim_markers_remove_whitespace() {
    check("{{- /* c */ -}}  a {{- \" b \" -}} c", "a b c");
    check("a{{if .yes -}}   x   {{- end}}b", "axb");
    check("{{range .list}}{{.}}{{end}} {{- /* x */}} y{{/* two\nlines */}}", "abc y");
    check("{{-3}}{{ -3 }}", "-3-3");
}

#[test]
fn values_are_formatted_as_in_go() {
    check(
        "{{.f}} {{.whole}} {{.big}} {{.small}} {{.neg}} {{.nul}} {{.yes}} {{.empty}}",
        "1.5 1 1e+21 1e-05 -7 <no value> true []",
    );
    check("{{.m}}{{.things}}", "map[k:v z:map[x:1]][map[name:p num:1] map[name:q num:2]]");
    check("{{print 1000000.0 123456.0 1234567.5 20.0 0.0001}}", "1e+06 123456 1.2345675e+06 20 0.0001");
    check("{{println \"a\"}}{{print \"a\" \"b\" 1 2 true}}{{print .nope}}", "a\nab1 2 true<nil>");
    check(
        "{{'a'}} {{0x10}} {{1_000}} {{010}} {{1e3}} {{`raw\\n`}} {{\"\\u00e9\\x41\\t.\"}}",
        "97 16 1000 8 1000 raw\\n éA\t.",
    );
    check(
        "{{.s | html}} {{.s | js}} {{.s | urlquery}}",
        "hi &lt;b&gt; &#34;q&#34; hi \\u003Cb\\u003E \\\"q\\\" hi+%3Cb%3E+%22q%22",
    );
}

#[test]
fn printf_verbs_match_go() {
    check(
        "{{printf \"%s|%v|%d|%q|%x|%t|%%\" .kind .m .i .s .i .yes}}",
        "Thing|map[k:v z:map[x:1]]|3|\"hi <b> \\\"q\\\"\"|3|true|%",
    );
    check(
        "{{printf \"%5d|%-5d|%05d|%+d|% d|%.1f|%g|%e\" .i .i .i .i .i .f .f .f}}",
        "    3|3    |00003|+3| 3|1.5|1.5|1.500000e+00",
    );
    check("{{printf \"%-10s|%10s|%.2s|%5s\" .kind .kind .kind \"ö\"}}", "Thing     |     Thing|Th|    ö");
    check(
        "{{printf \"%s %d %v\" .i .kind}} {{printf \"x\" 1}}",
        "%!s(int64=3) %!d(string=Thing) %!v(MISSING) x%!(EXTRA int64=1)",
    );
    check("{{printf \"%v %s\" .nope .nope}}{{printf \"%q %T\" .list .i}}", "<nil> %!s(<nil>)[\"a\" \"b\" \"c\"] int64");
    check("{{printf \"%.3g %08.3f %c %U\" 1234.5 3.14159 65 65}}", "1.23e+03 0003.142 A U+0041");
    check("{{ \"a\" | print \"b\" | printf \"%s-%s\" \"c\"}}", "c-ba");
}

#[test]
fn functions_behave_as_in_kubectl() {
    check(
        "{{eq .kind \"x\" \"Thing\"}}{{ne .i 4}}{{lt .i 4}}{{le .i 3}}{{gt 1.5 .f}}{{ge .f 1.5}}",
        "truetruetruetruefalsetrue",
    );
    check(
        "{{eq .nope \"x\"}}{{eq .nope nil}}{{eq .nul .nope}}{{ne .nope \"x\"}}{{lt \"a\" \"b\"}}",
        "falsetruetruetruetrue",
    );
    check(
        "{{index .list 1}}{{index .nested 0 1}}{{index .m \"k\"}}{{index .m \"z\" \"x\"}}{{index .kind 0}}",
        "b2v184",
    );
    check("{{index .m \"nope\"}}{{len .kind}}{{len .m}}{{len \"größe\"}}", "<no value>527");
    check(
        "{{slice .kind 1 3}}{{slice .list 1}}{{not .nope}}{{or .nope .kind}}{{and .yes .nope}}",
        "hi[b c]trueThing<no value>",
    );
    check("{{and .noo (index .list 99)}}{{or .yes (index .list 99)}}", "falsetrue");
    check(
        "{{exists . \"m\" \"k\"}}{{exists . \"m\" \"q\"}}{{exists .list 1}}{{exists .list 7}}{{base64decode \"aGk=\"}}",
        "truefalsetruefalsehi",
    );
}

#[test]
fn invalid_templates_return_errors() {
    for (template, expected) in [
        ("{{eq .i 3.0}}", "incompatible types for comparison: int64 and float64"),
        ("{{lt .kind 3}}", "incompatible types for comparison"),
        ("{{eq .m .m}}", "map[string]interface {}"),
        ("{{.kind.x}}", "can't evaluate field x"),
        ("{{index .list 9}}", "index out of range: 9"),
        ("{{index .list \"a\"}}{{index .nope \"x\"}}", "error calling index"),
        ("{{len .i}}", "error calling len"),
        ("{{slice .list 0 9}}", "index out of range: 9"),
        ("{{slice \"ö\" 1}}", "index out of range"),
        ("{{base64decode \"!\"}}", "base64 decode failed"),
        ("{{range .kind}}{{end}}", "range can't iterate over Thing"),
        ("{{or}}", "wrong number of args"),
        ("{{1 2}}", "non-function"),
        ("{{.kind 1}}", "non-function"),
        ("{{$y}}", "undefined variable \"$y\""),
        ("{{$x = 1}}", "undefined variable \"$x\""),
        ("{{if $x := 1}}{{end}}{{$x}}", "undefined variable"),
        ("{{nope}}", "function \"nope\" not defined"),
        ("{{template \"nope\"}}", "template \"nope\" not defined"),
        ("{{if}}x{{end}}", "missing value"),
        ("{{end}}", "unexpected {{end}}"),
        ("{{break}}", "unexpected {{break}}"),
        ("{{nil}}", "nil"),
        ("a\n{{range .list}}", "line 2: unclosed block"),
        ("{{\"abc}}", "unclosed quoted string"),
        ("{{range .x}", "unexpected '}'"),
        ("{{.x", "unclosed action"),
        ("{{/* x }}", "unclosed comment"),
        ("{{99999999999999999999}}", "bad number"),
        ("{{range 99999999999}}x{{end}}", "steps"),
        ("{{range 99999999999}}{{end}}", "steps"),
        ("{{$x := \"ab\"}}{{range 99}}{{$x = print $x $x}}{{end}}", "steps"),
        ("{{range 999}}{{printf \"%999d\" 1}}{{end}}", "steps"),
        ("{{define \"a\"}}{{template \"a\"}}{{end}}{{template \"a\"}}", "depth"),
    ] {
        assert_error(template, expected);
    }
    let deep = format!("{{{{{}1{}}}}}", "(".repeat(200), ")".repeat(200));
    assert_error(&deep, "nested too deeply");
}

#[test]
fn missing_key_is_an_error_unless_allowed() {
    let strict = RenderOptions { allows_missing: false, ..SETTINGS };
    assert_eq!(render("{{.nope}}", strict), Err("map has no entry for key \"nope\"".to_owned()));
    assert_eq!(render("{{.nope.x}}{{.kind}}", SETTINGS).as_deref(), Ok("<no value>Thing"));
}
