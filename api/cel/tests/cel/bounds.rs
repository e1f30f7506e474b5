//! Tests that no user expression can panic, overflow the stack or run for long.

use proptest::prelude::*;
use xebec_cel::{Budget, Expression, MAX_DEPTH, MAX_TEXT, Type, Value};

use super::{environment, outcome, variables};

#[test]
fn too_long_or_too_deep_expression_is_rejected() {
    let long = format!("'{}'", "a".repeat(MAX_TEXT));
    assert_eq!(outcome(&long), format!("refused: expression has more than {MAX_TEXT} characters"));
    let deep = format!("refused: expression is nested more than {MAX_DEPTH} levels deep");
    let count = MAX_TEXT / 4;
    for text in [
        format!("{}1{}", "(".repeat(count), ")".repeat(count)),
        format!("1{}", "+1".repeat(count)),
        format!("object{}", ".a".repeat(count)),
        format!("{}1", "[".repeat(count)),
        format!("{}1", "true?1:".repeat(count / 2)),
        format!("{}1{}", "f(".repeat(count), ")".repeat(count)),
        format!("[1]{}", ".map(x,x)".repeat(count / 4)),
    ] {
        assert_eq!(outcome(&text), deep, "{}", &text[..20]);
    }
}

#[test]
fn wide_expression_does_not_hit_depth_limit() {
    let conjunction = vec!["object.name == 'web'"; 2000].join(" && ");
    assert_eq!(outcome(&conjunction), "true");
    let list = format!("size([{}])", "1,".repeat(20_000));
    assert_eq!(outcome(&list), "20000");
}

#[test]
fn deepest_tree_fits_thread_stack() {
    let parentheses = format!("{}1{}", "(".repeat(MAX_DEPTH - 1), ")".repeat(MAX_DEPTH - 1));
    assert_eq!(outcome(&parentheses), "1");
    let half = MAX_DEPTH / 2 - 1;
    let lists = format!("{}1{}", "[".repeat(half), "]".repeat(half));
    assert!(outcome(&format!("{lists} == {lists}")).starts_with("true"));
    let loops = format!("{}true{}", "[1].all(x, ".repeat(half), ")".repeat(half));
    assert_eq!(outcome(&loops), "true");
}

#[test]
fn chained_bindings_cannot_bypass_depth_limit() {
    let bound = |open: &str, close: &str, times: usize| {
        let chain = |inner: String, index: usize| {
            let name = format!("a{}", index.saturating_sub(1));
            let value = format!("{}{name}{}", open.repeat(times), close.repeat(times));
            format!("cel.bind(a{index}, {value}, {inner})")
        };
        let chained = (1..60).rev().fold("a59 == a59".to_owned(), chain);
        format!("cel.bind(a0, 1, {chained})")
    };
    assert_eq!(
        outcome(&bound("[", "]", 40)),
        format!("refused: expression type is nested more than {MAX_DEPTH} levels deep")
    );
    assert!(outcome(&bound("dyn([", "])", 20)).starts_with("refused: result may be nested "));
}

#[test]
fn json_conversion_charges_for_each_copy_of_shared_value() {
    let twelve = (1..12).rev().fold("a11".to_owned(), |inner, index| {
        let before = format!("a{}", index - 1);
        format!("cel.bind(a{index}, [{before}, {before}, {before}, {before}], {inner})")
    });
    let text = format!("cel.bind(a0, [1], {twelve})");
    let value =
        Expression::compile(&text, &environment()).unwrap().evaluate(&variables(), &mut Budget::new(1000)).unwrap();
    assert_eq!(value.to_json(&mut Budget::new(1_000_000)), Err(xebec_cel::EvaluationError::OutOfBudget));
}

#[test]
fn budget_stops_expensive_expressions() {
    let ten = "[1,2,3,4,5,6,7,8,9,10]";
    let nested = format!(
        "{ten}.all(a, {ten}.all(b, {ten}.all(c, {ten}.all(d, {ten}.all(e, {ten}.all(f, {ten}.all(g, true)))))))"
    );
    let text = "'aaaaaaaaaaaaaaaa'";
    let doubled =
        (0..30).fold(text.to_owned(), |value, index| format!("cel.bind(x{index}, {value}, x{index} + x{index})"));
    let flattened = (0..10).fold("[1,1,1,1,1,1,1,1,1,1]".to_owned(), |value, index| {
        format!("cel.bind(y{index}, {value}, [y{index},y{index},y{index},y{index},y{index},y{index},y{index},y{index},y{index},y{index}].flatten(10))")
    });
    let replaced = "'aaaaaaaaaa'.replace('', 'aaaaaaaaaa').replace('', 'aaaaaaaaaaaaaaaaaaaa').replace('', 'aaaaaaaaaaaaaaaaaaaaaaaaaaaaaaaaaaa')".to_owned()
        + &".replace('', 'aaaaaaaaaaaaaaaaaaaaaaaaaaaaaaa')".repeat(5);
    for expression in [nested, doubled, flattened, replaced, "lists.range(100000000).size() > 0 ".to_owned()] {
        let expression = Expression::compile(&expression, &environment()).unwrap();
        let mut budget = Budget::new(1_000_000);
        let error = expression.evaluate(&variables(), &mut budget).expect_err("the budget is exceeded");
        assert_eq!(error.to_string(), "call cost exceeds limit: the expression ran out of its cost budget");
        assert!(budget.is_exhausted());
    }
}

/// Sorting long strings and loading time zone data are charged like any other work.
#[test]
fn sorting_long_strings_and_time_zones_are_charged() {
    let long = "a".repeat(10_000);
    let texts = Value::list((0..64).map(|index| Value::text(format!("{long}{index}"))));
    let environment = environment().with("texts", Type::list(Type::String));
    let variables = variables().with("texts", texts);
    let used = |text: &str| {
        let mut budget = Budget::new(1_000_000);
        let expression = Expression::compile(text, &environment).unwrap();
        expression.evaluate(&variables, &mut budget).expect("the budget is sufficient");
        1_000_000 - budget.remaining()
    };
    // 64 strings of 1,000 units, each compared about six times.
    assert!(used("texts.sort()") > 300_000);
    assert!(used("texts.sortBy(x, x)") > 300_000);
    assert!(used("[3, 1, 2].sort()") < 20);
    assert!(used("timestamp('2024-07-01T00:00:00Z').getHours('Europe/Berlin')") > 50);
}

#[test]
fn sub_budget_is_charged_to_parent() {
    let mut parent = Budget::new(100);
    let mut part = parent.sub_budget(30);
    part.charge(10).expect("30 units remain");
    parent.settle(30, &part);
    assert_eq!(parent.remaining(), 90);
    part.charge(21).expect_err("only 20 units remain");
    assert!(part.is_exhausted());
}

/// Generates nearly valid expressions from syntax fragments.
fn near_valid_expressions() -> impl Strategy<Value = String> {
    let piece = prop::sample::select(vec![
        "object",
        "text",
        ".",
        ".?",
        "[",
        "]",
        "(",
        ")",
        "{",
        "}",
        "1",
        "1u",
        "-",
        "2.5",
        "'a'",
        "b'x'",
        "+",
        "*",
        "/",
        "%",
        "&&",
        "||",
        "!",
        "?",
        ":",
        ",",
        "==",
        "<",
        "in",
        "has(",
        "all(x,",
        "map(x,",
        "size(",
        "x",
        "true",
        "null",
        " ",
        "optional.of(",
        "orValue(",
        "format([",
        "'%s'",
        "matches('",
        "é",
        "\"",
        "0x",
        "1e",
        "`a`",
        "timestamp('",
        "//",
        "\n",
        "-9223372036854775808",
        "substring(",
        "split('",
        "Object{",
        "cel.bind(x,",
    ]);
    prop::collection::vec(piece, 0..40).prop_map(|pieces| pieces.concat())
}

proptest! {
    #[test]
    fn arbitrary_input_never_panics(text in near_valid_expressions()) {
        if let Ok(expression) = Expression::compile(&text, &environment()) {
            let mut budget = Budget::new(10_000);
            drop(expression.evaluate(&variables(), &mut budget));
        }
    }

    #[test]
    fn integer_arithmetic_matches_rust(a: i64, b: i64) {
        let expected = |result: Option<i64>, error: &str| result.map_or_else(|| format!("failed: {error}"), |n| n.to_string());
        let overflow = "integer overflow";
        prop_assert_eq!(outcome(&format!("({a}) + ({b})")), expected(a.checked_add(b), overflow));
        prop_assert_eq!(outcome(&format!("({a}) * ({b})")), expected(a.checked_mul(b), overflow));
        let division = if b == 0 { "division by zero" } else { overflow };
        prop_assert_eq!(outcome(&format!("({a}) / ({b})")), expected(a.checked_div(b), division));
        prop_assert_eq!(outcome(&format!("({a}) < ({b})")), (a < b).to_string());
    }

    #[test]
    fn substring_splits_at_code_points(text in "\\PC{0,12}", index in 0_i64..14) {
        let quoted = serde_json::to_string(&text).unwrap();
        let count = text.chars().count();
        let position = usize::try_from(index).unwrap();
        let found = outcome(&format!("object.text.substring({index})").replace("object.text", &quoted.replace('\u{7f}', "")));
        if position <= count && !text.contains('\u{7f}') {
            let expected: String = text.chars().skip(position).collect();
            prop_assert_eq!(found, serde_json::to_string(&expected).unwrap());
        }
    }
}
