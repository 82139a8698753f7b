//! What all requests share: the clients of the group.

use crate::acquire;
use crate::answer::Refusal;
use crate::call::Turns;
use crate::changes;
use crate::cluster;
use crate::data;
use crate::events;
use crate::health;
use crate::leases;
use crate::metrics;
use crate::names::{Action, by_name};
use crate::node;
use crate::time::GroupTime;
use crate::waiting::Waiters;
use axum::Router;
use axum::body::{Body, to_bytes};
use axum::extract::Request;
use axum::extract::State;
use axum::http::header::{CONTENT_LENGTH, CONTENT_TYPE, HOST, ORIGIN};
use axum::http::{HeaderMap, StatusCode};
use axum::middleware::{Next, from_fn, from_fn_with_state};
use axum::response::{IntoResponse as _, Response};
use axum::routing::{get, post, put};
use futures_util::StreamExt as _;
use quorate::id::GroupId;
use quorate::lease::Table;
use quorate_host::__private::{Probe, Target};
use quorate_host::client::session::KnownGroup;
use quorate_host::group::cluster::directory::{DIRECTORY, Directory};
use quorate_host::service::data::Beside;
use quorate_host::tls::{Guest, Identity, Role};
use quorate_tokio::__private::probe;
use quorate_tokio::{Asker, Failure, Handle};
use std::sync::Arc;
use std::time::Duration;
use tokio::sync::{OwnedSemaphorePermit, Semaphore};
use tokio::time::timeout;

/// Refuses changes that a page of another site sends from a browser.
pub(crate) async fn refuse_other_sites(request: Request, next: Next) -> Response {
    if !request.method().is_safe() && is_from_other_site(request.headers()) {
        let message = "a page of another site may not change anything here";
        return Refusal::new(StatusCode::FORBIDDEN, "other_site", message).into_response();
    }
    next.run(request).await
}

/// Refuses requests for leases and data that the certificate of the client does not allow. Without TLS everybody may send them.
async fn refuse_without_role(
    State(group): State<GroupId>,
    request: Request,
    next: Next,
) -> Response {
    let path = request.uri().path();
    if (path.starts_with("/v1/") || path == changes::PATH)
        && let Err(refusal) = check_role(&request, group)
    {
        return refusal.into_response();
    }
    next.run(request).await
}

/// Checks that the client has the role in this group that the method of its request needs.
pub(crate) fn check_role(request: &Request, group: GroupId) -> Result<(), Refusal> {
    let guest = request.extensions().get::<Guest>().unwrap_or(&Guest::Anybody);
    let needed = if request.method().is_safe() { Role::Read } else { Role::Lease };
    if guest.role(group) >= Some(needed) {
        return Ok(());
    }
    let message = format!(
        "show a certificate with the role `{}` in group {group}; `quorate keys` makes one",
        needed.word()
    );
    Err(Refusal::new(StatusCode::FORBIDDEN, "role", message))
}

/// Waits for the whole body, but not for ever.
pub(crate) async fn read_body(request: Request, next: Next) -> Response {
    let (parts, body) = request.into_parts();
    let late = Err((StatusCode::REQUEST_TIMEOUT, "the body did not arrive within 30 s"));
    match timeout(PATIENCE, whole(body)).await.unwrap_or(late) {
        Ok(body) => next.run(Request::from_parts(parts, body.into())).await,
        Err((status, message)) => Refusal::new(status, "malformed", message).into_response(),
    }
}

async fn whole(body: Body) -> Result<Vec<u8>, (StatusCode, &'static str)> {
    let (mut parts, mut whole) = (body.into_data_stream(), Vec::new());
    while let Some(part) = parts.next().await {
        let cut = (StatusCode::BAD_REQUEST, "the body is incomplete, or its chunks are malformed");
        whole.extend_from_slice(&part.map_err(|_| cut)?);
        if whole.len() > BODY {
            return Err((StatusCode::PAYLOAD_TOO_LARGE, "the body has more than 16 KiB"));
        }
    }
    Ok(whole)
}

fn is_from_other_site(headers: &HeaderMap) -> bool {
    let header = |name| headers.get(name).and_then(|it| it.to_str().ok());
    let site = header(ORIGIN).map(|origin| origin.split_once("://").map_or(origin, |it| it.1));
    site.is_some() && site != header(HOST)
}

/// Gives a refusal by the router, such as of a query that cannot be read, the same form as all others.
pub(crate) async fn refuse_in_json(request: Request, next: Next) -> Response {
    let (mut parts, body) = next.run(request).await.into_parts();
    let is_json = parts.headers.get(CONTENT_TYPE).is_some_and(|it| it == "application/json");
    if is_json || !parts.status.is_client_error() {
        return Response::from_parts(parts, body);
    }
    let text = to_bytes(body, BODY).await.unwrap_or_default();
    let message = match parts.status {
        StatusCode::NOT_FOUND => "there is no such path; /openapi.json lists them".into(),
        StatusCode::METHOD_NOT_ALLOWED => {
            "this path does not know the method; if its last part belongs to a name, write the slash as %2F".into()
        },
        _ => String::from_utf8_lossy(&text),
    };
    let refusal = Refusal::new(parts.status, "malformed", message).into_response();
    parts.headers.remove(CONTENT_LENGTH);
    parts.headers.extend(refusal.headers().clone());
    Response::from_parts(parts, refusal.into_body())
}

/// The most clients that watch at once. Each keeps its connection, and asks the group ten times a second.
const WATCHES: usize = 64;
/// The longest body of a request. Names and texts are much shorter.
const BODY: usize = 16 << 10;
/// How long a client may take to send the body of a request.
const PATIENCE: Duration = Duration::from_secs(30);

/// A client of a group that answers HTTP requests. Clones share its connections.
#[derive(Clone, Debug)]
pub struct Gateway {
    pub(crate) leases: Handle<Table>,
    pub(crate) data: Handle<Beside<Table>>,
    /// For watches, which must not keep other requests waiting.
    pub(crate) watching: Handle<Table>,
    /// Set if the group is the directory of a cluster.
    pub(crate) directory: Option<Handle<Directory>>,
    pub(crate) asker: Asker,
    pub(crate) probe: Arc<Probe>,
    identity: Option<Identity>,
    /// Whether it serves only the group of the first node.
    is_bound: bool,
    pub(crate) turns: Turns,
    pub(crate) health: health::Health,
    pub(crate) waiters: Arc<Waiters>,
    pub(crate) time: GroupTime,
    within: Duration,
    pub(crate) group: GroupId,
    /// The address of the node whose health and metrics are shown.
    pub(crate) node: Arc<str>,
    /// All nodes that were given.
    pub(crate) nodes: Arc<[String]>,
    /// A place for each client that watches.
    pub(crate) watches: Arc<Semaphore>,
}

impl Gateway {
    /// A gateway to a group that has these nodes, and perhaps others. It shows the health and the metrics of the first one.
    /// Each request ends `within` this time, unless it has a timeout of its own.
    ///
    /// # Errors
    /// [`Failure::Refused`] if `nodes` is empty or longer than a group can be, or if `within` is zero.
    pub fn new(nodes: &[String], group: GroupId, within: Duration) -> Result<Self, Failure> {
        Self::secured(nodes, group, within, None)
    }

    /// A gateway like [`new`](Self::new) that reaches the nodes over TLS, and shows them this identity.
    ///
    /// # Errors
    /// As [`new`](Self::new).
    pub fn secured(
        nodes: &[String],
        group: GroupId,
        within: Duration,
        identity: Option<Identity>,
    ) -> Result<Self, Failure> {
        let known = KnownGroup::default();
        Ok(Self {
            leases: Handle::sharing(nodes, group, within, identity.clone(), known.clone())?,
            data: Handle::sharing(nodes, group, within, identity.clone(), known.clone())?,
            watching: Handle::sharing(nodes, group, within, identity.clone(), known.clone())?,
            directory: (group == DIRECTORY)
                .then(|| Handle::sharing(nodes, group, within, identity.clone(), known.clone()))
                .transpose()?,
            probe: probe(Target {
                nodes: nodes.to_vec(),
                group,
                identity: identity.clone(),
                known: known.clone(),
                monitor: None,
            }),
            asker: Asker::new(identity.clone()).sharing(known).patient(crate::node::LONGEST),
            identity,
            is_bound: false,
            turns: Turns::new(),
            health: health::Health::default(),
            waiters: Arc::new(Waiters::new()),
            time: GroupTime::default(),
            within,
            group,
            node: nodes.first().map_or("", String::as_str).into(),
            nodes: nodes.into(),
            watches: Arc::new(Semaphore::new(WATCHES)),
        })
    }

    /// Serves only the group of the first node, and so nothing until that node has said which group it belongs to. Without this,
    /// the gateway stays with the group of the first node that answers.
    #[must_use]
    pub fn bound_to_first_node(self) -> Self {
        self.leases.known_group().learn_only_from(&self.node);
        Self { is_bound: true, ..self }
    }

    /// A gateway to another group of the same nodes. Both share their places for requests and for watches.
    pub(crate) fn beside(&self, group: GroupId) -> Result<Self, Failure> {
        let other = Self::secured(&self.nodes, group, self.within, self.identity.clone())?;
        let other = Self { turns: self.turns.clone(), watches: Arc::clone(&self.watches), ..other };
        Ok(if self.is_bound { other.bound_to_first_node() } else { other })
    }

    /// Waits for one of these places, as long as the request's own timeout or else the gateway's.
    pub(crate) async fn place(
        &self,
        among: &Arc<Semaphore>,
        within: Option<Duration>,
    ) -> Result<OwnedSemaphorePermit, Refusal> {
        let turn = timeout(within.unwrap_or(self.within), Arc::clone(among).acquire_owned()).await;
        turn.ok().and_then(Result::ok).ok_or_else(|| {
            let message = "too many requests wait; the request had no effect";
            Refusal::unavailable("busy", message)
        })
    }

    /// The routes, for a service that has an HTTP server.
    pub fn routes(self) -> Router {
        if self.group == DIRECTORY {
            return cluster::routes(self);
        }
        self.node_routes(include_str!("page.html"))
            .merge(self.group_routes())
            .layer(from_fn(read_body))
            .layer(from_fn(refuse_other_sites))
            .layer(from_fn_with_state(self.group, refuse_without_role))
            .layer(from_fn(refuse_in_json))
    }

    /// The routes that tell of the nodes, with this page.
    pub(crate) fn node_routes(&self, page: &'static str) -> Router {
        let page = move || async move { ([(CONTENT_TYPE, "text/html; charset=utf-8")], page) };
        let openapi =
            || async { ([(CONTENT_TYPE, "application/json")], include_str!("openapi.json")) };
        Router::new()
            .route("/", get(page))
            .route("/openapi.json", get(openapi))
            .route("/livez", get(health::live))
            .route("/readyz", get(health::ready))
            .route("/status", get(node::status))
            .route("/metrics", get(metrics::show))
            .with_state(self.clone())
    }

    /// The routes of leases and data.
    pub(crate) fn group_routes(&self) -> Router {
        let lease = put(acquire::acquire).get(leases::one).delete(leases::release);
        let lease_actions: Vec<Action> = vec![("/renew", post(acquire::renew))];
        let entry = get(data::one).delete(data::delete);
        let entry_actions: Vec<Action> = vec![
            ("/count", post(data::add)),
            ("/text", put(data::write)),
            ("/elements", post(data::insert).delete(data::remove)),
        ];
        Router::new()
            .route("/v1/leases", get(leases::list))
            .route("/v1/leases/{*name}", by_name(self, lease, lease_actions))
            .route(changes::PATH, get(changes::latest))
            .route("/v1/events", get(events::watch))
            .route("/v1/data", get(data::list))
            .route("/v1/data/{*name}", by_name(self, entry, entry_actions))
            .with_state(self.clone())
    }
}
