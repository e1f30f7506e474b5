//! YAML that this program reads and writes: patches, kubeconfigs, its own configuration.

use serde::Serialize;
use serde::de::{Deserialize, DeserializeOwned, Deserializer, SeqAccess, Visitor};
pub(crate) use xebec_api::yaml::YamlError;
use xebec_api::yaml::{self, Reader};

/// The only document. Nothing but comments means nothing.
pub(crate) fn one<T: DeserializeOwned + Default>(text: &str) -> Result<T, YamlError> {
    let mut documents = yaml::documents(text, Reader::Command)?.into_iter();
    match (documents.next(), documents.next()) {
        (_, Some(_)) => Err(YamlError::new("it holds more than one document")),
        (only, None) => Ok(only.unwrap_or_default()),
    }
}

/// A document in which every text stands in one line, as what reads kubeconfigs line by line expects.
pub(crate) fn plain(value: &impl Serialize) -> Result<String, YamlError> {
    let options = serde_saphyr::ser_options! { prefer_block_scalars: false };
    serde_saphyr::to_string_with_options(value, options).map_err(|error| YamlError::new(error.to_string()))
}

/// For fields that others write as `null` where they mean nothing, as Go does with empty lists.
pub(crate) fn or_default<'de, T, D>(deserializer: D) -> Result<T, D::Error>
where
    T: Deserialize<'de> + Default,
    D: Deserializer<'de>,
{
    Ok(Option::deserialize(deserializer)?.unwrap_or_default())
}

/// For lists that may be written as a single text, or as nothing.
pub(crate) fn texts<'de, D: Deserializer<'de>>(deserializer: D) -> Result<Vec<String>, D::Error> {
    deserializer.deserialize_any(Texts)
}

struct Texts;

impl<'de> Visitor<'de> for Texts {
    type Value = Vec<String>;

    fn expecting(&self, f: &mut std::fmt::Formatter<'_>) -> std::fmt::Result {
        f.write_str("a list of texts")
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
    use super::*;
    use serde_json::{Value, json};

    fn read(text: &str) -> Value {
        one(text).expect(text)
    }

    #[test]
    fn a_no_break_space_is_named_with_its_line() {
        let error = |text: &str| one::<Value>(text).expect_err(text).to_string();
        let after_key = error("a: 1\nname:\u{a0}m1\nb: 2\n");
        assert!(after_key.starts_with("line 2 has a no-break space (U+00A0)"), "{after_key}");
        assert!(!error("a: 5\u{a0}km\nb: [\n").contains("no-break"));
    }

    #[test]
    fn numbers_are_those_of_kubernetes() {
        assert_eq!(read("{mode: 0400, plain: 420, text: '0400'}"), json!({"mode": 256, "plain": 420, "text": "0400"}));
    }

    #[test]
    fn a_key_that_comes_twice_is_told_without_the_options_of_a_library() {
        let error = one::<Value>("a: 1\na: 2\n").expect_err("twice").to_string();
        assert!(error.contains("duplicate") && error.contains('a') && !error.contains("Options"), "{error}");
    }

    #[test]
    fn comments_are_nothing_and_two_documents_are_too_many() {
        assert_eq!(read("# nothing\n"), Value::Null);
        assert!(one::<Value>("a: 1\n---\na: 2\n").is_err());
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
    fn lists_may_be_null_or_a_single_text() {
        let check = |text: &str, texts: &[&str], numbers: &[u8]| {
            let texts = texts.iter().map(|text| (*text).to_owned()).collect();
            assert_eq!(one::<Lists>(text).expect(text), Lists { texts, numbers: numbers.to_vec() }, "{text}");
        };
        check("{texts: null, numbers: null}", &[], &[]);
        check("{texts: , numbers: [1]}", &[], &[1]);
        check("texts: a=b:NoSchedule", &["a=b:NoSchedule"], &[]);
        check("texts: [a, b]", &["a", "b"], &[]);
        check("{}", &[], &[]);
    }
}
