//! Reads and writes the YAML that the CLI itself uses: patches, kubeconfigs and configuration files.

use serde::Serialize;
use serde::de::{Deserialize, DeserializeOwned, Deserializer, SeqAccess, Visitor};
pub use xebec_model::encoding::yaml::YamlError;
use xebec_model::encoding::yaml::{self, Reader};

/// Parses a single document. Input with only comments yields the default value.
pub fn parse_single<T: DeserializeOwned + Default>(text: &str) -> Result<T, YamlError> {
    let mut documents = yaml::documents(text, Reader::Command)?.into_iter();
    match (documents.next(), documents.next()) {
        (_, Some(_)) => Err(YamlError::new("expected a single YAML document, found several")),
        (only, None) => Ok(only.unwrap_or_default()),
    }
}

/// Serializes a value with every string on one line, as tools that read kubeconfigs line by line expect.
pub fn to_string_single_line(value: &impl Serialize) -> Result<String, YamlError> {
    let options = serde_saphyr::ser_options! { prefer_block_scalars: false };
    serde_saphyr::to_string_with_options(value, options).map_err(|error| YamlError::new(error.to_string()))
}

/// Deserializes `null` as the default value. Go, for example, writes empty lists as `null`.
pub fn or_default<'de, T, D>(deserializer: D) -> Result<T, D::Error>
where
    T: Deserialize<'de> + Default,
    D: Deserializer<'de>,
{
    Ok(Option::deserialize(deserializer)?.unwrap_or_default())
}

/// Deserializes a list of strings that may also be written as a single comma-separated string or as `null`.
pub fn texts<'de, D: Deserializer<'de>>(deserializer: D) -> Result<Vec<String>, D::Error> {
    deserializer.deserialize_any(StringListVisitor)
}

struct StringListVisitor;

impl<'de> Visitor<'de> for StringListVisitor {
    type Value = Vec<String>;

    fn expecting(&self, f: &mut std::fmt::Formatter<'_>) -> std::fmt::Result {
        f.write_str("a list of strings")
    }

    fn visit_str<E>(self, text: &str) -> Result<Vec<String>, E> {
        Ok(text.split(',').map(str::to_owned).collect())
    }

    fn visit_unit<E>(self) -> Result<Vec<String>, E> {
        Ok(Vec::new())
    }

    fn visit_none<E>(self) -> Result<Vec<String>, E> {
        Ok(Vec::new())
    }

    fn visit_some<D: Deserializer<'de>>(self, deserializer: D) -> Result<Vec<String>, D::Error> {
        deserializer.deserialize_any(self)
    }

    fn visit_seq<A: SeqAccess<'de>>(self, mut list: A) -> Result<Vec<String>, A::Error> {
        let mut texts = Vec::new();
        while let Some(text) = list.next_element()? {
            texts.push(text);
        }
        Ok(texts)
    }
}

#[cfg(test)]
mod tests {
    use serde_json::{Value, json};

    use super::*;

    fn read(text: &str) -> Value {
        parse_single(text).expect(text)
    }

    #[test]
    fn no_break_space_is_reported_with_its_line() {
        let error = |text: &str| parse_single::<Value>(text).expect_err(text).to_string();
        let after_key = error("a: 1\nname:\u{a0}m1\nb: 2\n");
        assert!(after_key.starts_with("line 2 has a no-break space (U+00A0)"), "{after_key}");
        assert!(!error("a: 5\u{a0}km\nb: [\n").contains("no-break"));
    }

    #[test]
    fn numbers_are_parsed_as_in_kubernetes() {
        assert_eq!(read("{mode: 0400, plain: 420, text: '0400'}"), json!({"mode": 256, "plain": 420, "text": "0400"}));
    }

    #[test]
    fn duplicate_key_error_does_not_mention_library_options() {
        let error = parse_single::<Value>("a: 1\na: 2\n").unwrap_err().to_string();
        assert!(error.contains("duplicate") && error.contains('a') && !error.contains("Options"), "{error}");
    }

    #[test]
    fn comments_parse_as_null_and_multiple_documents_fail() {
        assert_eq!(read("# nothing\n"), Value::Null);
        assert!(parse_single::<Value>("a: 1\n---\na: 2\n").is_err());
    }

    #[derive(Debug, Default, PartialEq, serde::Deserialize)]
    #[serde(default)]
    struct Lists {
        #[serde(deserialize_with = "texts")]
        texts: Vec<String>,
        #[serde(deserialize_with = "or_default")]
        numbers: Vec<u8>,
    }

    #[test]
    fn lists_may_be_null_or_a_single_string() {
        let check = |text: &str, texts: &[&str], numbers: &[u8]| {
            let texts = texts.iter().map(|text| (*text).to_owned()).collect();
            assert_eq!(parse_single::<Lists>(text).expect(text), Lists { texts, numbers: numbers.to_vec() }, "{text}");
        };
        check("{texts: null, numbers: null}", &[], &[]);
        check("{texts: , numbers: [1]}", &[], &[1]);
        check("texts: a=b:NoSchedule", &["a=b:NoSchedule"], &[]);
        check("texts: [a, b]", &["a", "b"], &[]);
        check("{}", &[], &[]);
    }
}
