//! The standard CEL functions and the extensions that Kubernetes enables. Each file has one table of overloads.

mod arithmetic;
mod compare;
mod convert;
mod encoders;
mod format;
mod lists;
mod net;
mod optionals;
mod regexes;
mod semver;
mod sets;
mod strings;
mod times;
mod urls;

pub use convert::parse_duration;
pub(crate) use lists::charge_for_sort;
pub use semver::parse_semver;
pub use urls::is_url;

use crate::signature::Library;

/// Returns all standard libraries, for [`crate::EnvironmentBuilder::library`].
pub fn standard_libraries() -> &'static [Library] {
    &[
        arithmetic::LIBRARY,
        compare::LIBRARY,
        convert::LIBRARY,
        encoders::LIBRARY,
        format::LIBRARY,
        lists::LIBRARY,
        net::LIBRARY,
        optionals::LIBRARY,
        regexes::LIBRARY,
        semver::LIBRARY,
        sets::LIBRARY,
        strings::LIBRARY,
        times::LIBRARY,
        urls::LIBRARY,
    ]
}
