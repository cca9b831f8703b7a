//! Serves the path `/`, which lists the available paths by the names of Riak's resources. Some clients use
//! this list to find the paths for their requests.
//!
//! Riak lists a resource once for each of its paths. A JSON object has only one value for each name, so here
//! the value is the path that clients use.

use http::header::{LINK, VARY};
use http::{HeaderMap, StatusCode};
use serde_json::{Map, Value};

use super::accept::AcceptHeader;
use super::refusal::Refusal;
use super::response::{self, Response, set};

const RESOURCES: [(&str, &str); 12] = [
    ("riak_kv_wm_bucket_type", "/types"),
    ("riak_kv_wm_buckets", "/buckets"),
    ("riak_kv_wm_counter", "/buckets"),
    ("riak_kv_wm_crdt", "/types"),
    ("riak_kv_wm_index", "/buckets"),
    ("riak_kv_wm_keylist", "/buckets"),
    ("riak_kv_wm_object", "/buckets"),
    ("riak_kv_wm_object", "/riak"),
    ("riak_kv_wm_object", "/types"),
    ("riak_kv_wm_ping", "/ping"),
    ("riak_kv_wm_props", "/buckets"),
    ("riak_kv_wm_stats", "/stats"),
];

const PAGE: &str = "text/html";
const JSON: &str = "application/json";

#[derive(Clone, Debug, PartialEq, Eq)]
pub struct Resources {
    media_type: &'static str,
}

impl Resources {
    pub(super) fn parse(headers: &HeaderMap) -> Result<Self, Refusal> {
        let media_type = AcceptHeader::media_types(headers).choose(&[PAGE, JSON]);
        Ok(Self {
            media_type: media_type.ok_or(Refusal::NotAcceptable)?,
        })
    }

    pub fn render(&self) -> Response {
        let mut response = match self.media_type {
            JSON => {
                // If a resource has several paths, use the first one.
                let mut map = Map::new();
                for (name, path) in RESOURCES {
                    map.entry(name).or_insert_with(|| Value::from(path));
                }
                response::with_body(
                    StatusCode::OK,
                    JSON.as_bytes(),
                    Value::Object(map).to_string().into(),
                )
            }
            _ => {
                let items = RESOURCES.map(|(name, path)| format!("<li><a href=\"{path}\">{name}</a></li>"));
                let page = format!("<html><body><ul>{}</ul></body></html>", items.concat());
                response::html(StatusCode::OK, page)
            }
        };

        set(&mut response, VARY, b"Accept");
        let links = RESOURCES.map(|(name, path)| format!("<{path}>; rel=\"{name}\""));
        set(&mut response, LINK, links.join(",").as_bytes());
        response
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    fn response_for(accept: &str) -> Response {
        let request = http::Request::get("/")
            .header("Accept", accept)
            .body(())
            .expect("a request");
        Resources::parse(request.headers()).expect("acceptable").render()
    }

    #[test]
    fn the_list_contains_the_paths_that_clients_use() {
        let response = response_for("application/json");
        assert_eq!(response.headers()["vary"], "Accept");
        assert!(
            response.headers()["link"]
                .to_str()
                .expect("text")
                .contains("</ping>; rel=\"riak_kv_wm_ping\"")
        );
        let map: Map<String, Value> = serde_json::from_slice(response.body()).expect("JSON");
        for (name, path) in [
            ("buckets", "/buckets"),
            ("bucket_type", "/types"),
            ("ping", "/ping"),
            ("stats", "/stats"),
            ("object", "/buckets"),
        ] {
            assert_eq!(map[&format!("riak_kv_wm_{name}")], path);
        }
        assert_eq!(response_for("*/*").headers()["content-type"], "text/html");
    }
}
