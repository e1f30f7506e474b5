//! ServiceAccount: the identity that pods use to access the API.

use serde_json::json;
use xebec_model::kinds as descriptors;
use xebec_model::value::list;

use crate::columns::Column;
use crate::kind::Kind;

pub static SERVICE_ACCOUNT: Kind = Kind {
    shown_deleted: true,
    columns: &[
        Column::NAME,
        Column::number("Secrets", "The number of secrets that the account lists.", |o, _| {
            json!(list(o, "/secrets").len())
        }),
        Column::AGE,
    ],
    ..Kind::new(&descriptors::SERVICE_ACCOUNT)
};
