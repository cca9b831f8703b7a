//! Requests to one particular member.
//!
//! An address does not identify a member. A load balancer leads to another one on each connection, an HTTP
//! proxy on each request, and 127.0.0.1 on each machine. So every connection begins by asking who is there,
//! and later requests name that node in a header, which makes other nodes refuse them. If an address leads
//! elsewhere or nowhere, the member's next one is tried.

use std::sync::OnceLock;
use std::sync::atomic::{AtomicUsize, Ordering};

use bytes::Bytes;
use cartwheel_http::Connection;
use cartwheel_node::ClusterReport;
use http::header::CONNECTION;
use http::{Method, Response, StatusCode};

use super::{Call, Client, NoResponse, RESPONSE_TIMEOUT};

const NODE_HEADER: &str = "x-cartwheel-node";
const ADD_ADDRESS: &str = "if it is running, add its address to --node or CARTWHEEL_NODE";

/// What the node at the other end of a connection says about itself.
pub struct Introduction {
    pub cluster: ClusterReport,
    /// The ID by which requests can name the node. A proxy may drop its header.
    pub id: Option<String>,
    closes_connection: bool,
}

/// Why the node at an address is unknown.
pub enum Unidentified {
    Silent(String),
    Refused { status: StatusCode, why: String },
}

/// The addresses at which a member may be found, best first.
pub struct Route {
    member: String,
    cluster: String,
    identity: Option<String>,
    addresses: Vec<Client>,
    /// The index of the address that has last led to the member.
    current: AtomicUsize,
    id: OnceLock<String>,
}

impl Client {
    /// Opens a connection, and asks which node it leads to.
    pub async fn identify(&self) -> Result<(Connection, Introduction), Unidentified> {
        let node = Self {
            response_timeout: self.response_timeout.min(RESPONSE_TIMEOUT),
            ..self.clone()
        };
        let call = Call {
            method: Method::GET,
            path: "/cartwheel/cluster",
            headers: &[(NODE_HEADER, "*")],
            body: Bytes::new(),
        };

        let mut connection = node
            .open()
            .await
            .map_err(|failure| Unidentified::Silent(failure.why))?;
        let response = node
            .send_on(&mut connection, &call)
            .await
            .map_err(|failure| Unidentified::Silent(failure.why))?;

        let cluster = node.decode(&response).map_err(|why| Unidentified::Refused {
            status: response.status(),
            why: why.to_string(),
        })?;
        let id = responder(&response).map(str::to_owned);
        let closes_connection = response
            .headers()
            .get(CONNECTION)
            .is_some_and(|value| value == "close");
        let introduction = Introduction {
            cluster,
            id,
            closes_connection,
        };
        Ok((connection, introduction))
    }
}

impl Route {
    pub fn new(member: &str, cluster: &ClusterReport, addresses: Vec<Client>) -> Self {
        Self {
            member: member.to_owned(),
            cluster: cluster.cluster.clone(),
            identity: cluster.identity.clone(),
            addresses,
            current: AtomicUsize::new(0),
            id: OnceLock::new(),
        }
    }

    pub(super) fn current(&self) -> Option<&Client> {
        self.addresses.get(self.current.load(Ordering::Relaxed))
    }

    /// Sends `call` to the member with the credentials and timeout of `client`. Uses the `kept` connection if
    /// it still works, and otherwise replaces it.
    pub(super) async fn send(
        &self,
        client: &Client,
        kept: &mut Option<Connection>,
        call: &Call<'_>,
    ) -> Result<Response<Bytes>, NoResponse> {
        if let Some(mut connection) = kept.take()
            && let Some(address) = self.current()
            && let Ok(response) = self.exchange(&client.at(address), &mut connection, call).await
        {
            *kept = Some(connection);
            return Ok(response);
        }

        let start = self.current.load(Ordering::Relaxed);
        let mut failures = Vec::new();
        for index in (start..self.addresses.len()).chain(0..start) {
            match self.send_to(&client.at(&self.addresses[index]), call).await {
                Ok((connection, response)) => {
                    self.current.store(index, Ordering::Relaxed);
                    *kept = Some(connection);
                    return Ok(response);
                }
                // A retry could apply a write twice.
                Err(failure) if failure.is_sent && !call.method.is_safe() => return Err(failure),
                Err(failure) => failures.push(failure),
            }
        }

        let Some(first) = failures.first() else {
            return Err(not_reached(
                "it has not announced a usable HTTP address".to_owned(),
            ));
        };
        let reasons: Vec<&str> = failures.iter().map(|failure| failure.why.as_str()).collect();
        Err(NoResponse {
            why: reasons.join("; "),
            ..*first
        })
    }

    async fn send_to(
        &self,
        node: &Client,
        call: &Call<'_>,
    ) -> Result<(Connection, Response<Bytes>), NoResponse> {
        let (mut connection, found) = match node.identify().await {
            Ok(identified) => identified,
            Err(Unidentified::Silent(why)) => return Err(not_reached(why)),
            Err(Unidentified::Refused { why, .. }) => {
                return Err(NoResponse {
                    why,
                    advice: "",
                    is_sent: false,
                });
            }
        };
        self.check_is_member(&found.cluster)?;

        // If the connection is closing, the request needs a new one, which a load balancer may pass to
        // another member. So reconnect only if the node's ID would reveal that, or the member announced this
        // address.
        if found.closes_connection && (found.id.is_some() || node.is_discovered) {
            connection = node.open().await.map_err(|failure| not_reached(failure.why))?;
        }
        if let Some(id) = found.id {
            self.id.get_or_init(|| id);
        }

        let response = self.exchange(node, &mut connection, call).await?;
        Ok((connection, response))
    }

    fn check_is_member(&self, theirs: &ClusterReport) -> Result<(), NoResponse> {
        let identities = self.identity.as_ref().zip(theirs.identity.as_ref());
        if theirs.cluster != self.cluster || identities.is_some_and(|(ours, theirs)| ours != theirs) {
            return Err(not_reached(format!(
                "its address points to another cluster, named {}",
                theirs.cluster
            )));
        }
        if theirs.node != self.member {
            return Err(not_reached(format!("its address points to {}", theirs.node)));
        }
        Ok(())
    }

    async fn exchange(
        &self,
        node: &Client,
        connection: &mut Connection,
        call: &Call<'_>,
    ) -> Result<Response<Bytes>, NoResponse> {
        let id = self.id.get().map(String::as_str);
        let mut headers = call.headers.to_vec();
        if let Some(id) = id {
            headers.push((NODE_HEADER, id));
        }
        let addressed = Call {
            method: call.method.clone(),
            path: call.path,
            headers: &headers,
            body: call.body.clone(),
        };

        let response = node
            .send_on(connection, &addressed)
            .await
            .map_err(|failure| NoResponse {
                advice: "check that the node is running",
                ..failure
            })?;
        if responder(&response) != id {
            let status = response.status();
            return Err(not_reached(format!(
                "{node}: the response ({status}) is not from {}",
                self.member
            )));
        }
        Ok(response)
    }
}

fn responder(response: &Response<Bytes>) -> Option<&str> {
    response.headers().get(NODE_HEADER)?.to_str().ok()
}

fn not_reached(why: String) -> NoResponse {
    NoResponse {
        why,
        advice: ADD_ADDRESS,
        is_sent: false,
    }
}
