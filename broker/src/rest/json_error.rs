//! REMOVED

pub(super) use trimaran_rest_body::json_error::{invalid_json, unknown_field};
