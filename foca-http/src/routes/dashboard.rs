//! The page: one file that reads the other routes.

use http::header::CONTENT_SECURITY_POLICY;
use http::{HeaderValue, Response};

use crate::body::{Body, answer};

const PAGE: &str = include_str!("dashboard.html");

/// Nothing runs but the script of the page, and it reaches only this server. The hashes are those of its script and its
/// style.
const POLICY: &str = "default-src 'none'; connect-src 'self'; img-src data:; \
    script-src 'sha256-FnmR+joS01xHQe1hMAU6xtrrJm74XnrWhE8CdQGEB/I='; style-src 'sha256-WU2a29VJwOKz/xK9IsynDrz0jjLB28dWNTfBaZ5qYIc='; \
    base-uri 'none'; form-action 'none'; frame-ancestors 'none'";

pub(crate) fn page() -> Response<Body> {
    let mut response = answer("text/html; charset=utf-8", PAGE);
    let policy = HeaderValue::from_static(POLICY);
    response
        .headers_mut()
        .insert(CONTENT_SECURITY_POLICY, policy);
    response
}

#[cfg(test)]
mod tests {
    use base64ct::{Base64, Encoding as _};
    use sha2::{Digest as _, Sha256};

    use super::*;

    #[test]
    fn page_is_what_its_policy_allows() {
        for (element, directive) in [("script", "script-src"), ("style", "style-src")] {
            let (_, rest) = PAGE.split_once(&format!("<{element}>")).expect(element);
            let (text, _) = rest.split_once(&format!("</{element}>")).expect(element);
            let hash = Base64::encode_string(&Sha256::digest(text));
            let expected = format!("{directive} 'sha256-{hash}'");
            assert!(POLICY.contains(&expected), "the policy needs {expected}");
        }
    }
}
