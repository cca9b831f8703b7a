//! Protection against cross-site request forgery: web pages from other origins cannot change data on this
//! node.
//!
//! A browser sends a page's requests to any address, along with any saved credentials, and identifies the
//! page in the `Origin` or `Referer` header. Other clients send neither header, and are unaffected.
//!
//! Riak has the same protection (`secure_referer_check`), but applies it to reads too. Reads are allowed
//! here, because browsers do not reveal their responses to pages from other origins. A page that
//! pretends to have the node's origin is refused by [`Audience`](crate::security::Audience).

use cartwheel_riak::http::Refusal;
use http::Method;
use http::header::{HOST, ORIGIN, REFERER};
use http::request::Parts;

use crate::config::web_origin::WebOrigin;
use crate::security::{Denial, DenialReason};
use cartwheel_tls::Proof;

/// Accepts a request if it is read-only, does not come from a web page, or comes from a page of this node or
/// an allowed origin.
pub(super) fn check(head: &Parts, proof: &Proof, allowed_origins: &[WebOrigin]) -> Result<(), Denial> {
    if [Method::GET, Method::HEAD, Method::OPTIONS].contains(&head.method) {
        return Ok(());
    }

    let origins = head.headers.get_all(ORIGIN);
    let referers = head.headers.get_all(REFERER);
    for page in origins.iter().chain(referers) {
        let own_origin = own_origin(head, proof);
        let page = String::from_utf8_lossy(page.as_bytes());
        let is_allowed =
            |origin: WebOrigin| own_origin.as_ref() == Some(&origin) || allowed_origins.contains(&origin);
        if !page.parse().is_ok_and(is_allowed) {
            let text = "Web pages from other origins may not change data, unless they are listed in \
                        web_origins in the node's configuration.\n";
            let reason = DenialReason::WebOrigin {
                page: page.into_owned(),
            };
            return Err(Denial {
                refusal: Refusal::Forbidden(text.to_owned()),
                reason,
            });
        }
    }
    Ok(())
}

/// Returns this node's origin as the client sees it, if it can be trusted.
fn own_origin(head: &Parts, proof: &Proof) -> Option<WebOrigin> {
    let scheme = if *proof == Proof::NoTls { "http" } else { "https" };
    let host = head.headers.get(HOST)?.to_str().ok()?;
    let origin: WebOrigin = format!("{scheme}://{host}").parse().ok()?;
    origin.is_trustworthy().then_some(origin)
}

#[cfg(test)]
mod tests {
    use http::{Request, StatusCode};

    use super::*;

    /// Checks a request with these headers on a node whose configuration allows one origin.
    fn check_request(method: Method, proof: &Proof, headers: &[(&str, &str)]) -> Result<(), StatusCode> {
        let mut request = Request::builder().method(method).uri("/buckets/b/keys/k");
        for (name, value) in headers {
            request = request.header(*name, *value);
        }
        let (head, ()) = request.body(()).expect("a request").into_parts();
        let allowed_origins = ["https://shop.example".parse().expect("an origin")];
        check(&head, proof, &allowed_origins).map_err(|denial| denial.refusal.status())
    }

    #[test]
    fn pages_of_other_origins_may_not_change_data() {
        let refused = Err(StatusCode::FORBIDDEN);
        let plain = Proof::NoTls;
        let private = Proof::NoCertificate;
        for (proof, host, page, expected) in [
            (&plain, "127.0.0.1:8098", "http://127.0.0.1:8098", Ok(())),
            (&plain, "localhost:8098", "http://LOCALHOST:8098", Ok(())),
            (&plain, "[::1]:8098", "http://[::1]:8098", Ok(())),
            (&plain, "127.0.0.1", "http://127.0.0.1:80", Ok(())),
            (&plain, "127.0.0.1:8098", "http://127.0.0.1:3000", refused),
            (&plain, "127.0.0.1:8098", "https://127.0.0.1:8098", refused),
            (&plain, "127.0.0.1:8098", "http://elsewhere.example", refused),
            (&plain, "127.0.0.1:8098", "null", refused),
            (&plain, "127.0.0.1:8098", "", refused),
            // The domain's owner may have pointed it at this node.
            (
                &plain,
                "elsewhere.example:8098",
                "http://elsewhere.example:8098",
                refused,
            ),
            (
                &private,
                "n1.shop.example:8443",
                "https://n1.shop.example:8443",
                Ok(()),
            ),
            (
                &private,
                "n1.shop.example:8443",
                "http://n1.shop.example:8443",
                refused,
            ),
            // A proxy uses another name for the node.
            (&plain, "10.0.0.1:8098", "https://shop.example", Ok(())),
            (
                &plain,
                "10.0.0.1:8098",
                "https://shop.example.elsewhere.example",
                refused,
            ),
        ] {
            for method in [Method::PUT, Method::POST, Method::DELETE] {
                let origin = check_request(method.clone(), proof, &[("host", host), ("origin", page)]);
                assert_eq!(origin, expected, "{method} at {host} for {page:?}");
                let from = if page.contains("//") {
                    format!("{page}/a/page?x=1")
                } else {
                    page.to_owned()
                };
                let referer = check_request(method.clone(), proof, &[("host", host), ("referer", &from)]);
                assert_eq!(referer, expected, "{method} at {host} for {from:?}");
            }
        }
    }

    #[test]
    fn reads_and_clients_that_are_not_browsers_are_allowed() {
        assert_eq!(
            check_request(Method::PUT, &Proof::NoTls, &[("host", "n1:8098")]),
            Ok(())
        );
        assert_eq!(check_request(Method::POST, &Proof::NoTls, &[]), Ok(()));
        let page = ("origin", "http://elsewhere.example");
        assert_eq!(
            check_request(Method::GET, &Proof::NoTls, &[("host", "n1:8098"), page]),
            Ok(())
        );
    }

    #[test]
    fn both_headers_must_be_allowed() {
        let headers = [
            ("host", "127.0.0.1:8098"),
            ("origin", "http://127.0.0.1:8098"),
            ("referer", "http://elsewhere.example/"),
        ];
        assert_eq!(
            check_request(Method::PUT, &Proof::NoTls, &headers),
            Err(StatusCode::FORBIDDEN)
        );
    }
}
