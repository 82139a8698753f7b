//! The routes of a cluster. `/v1/groups/7/leases/db` is `/v1/leases/db` of group 7, and a path without a group is of group 1.

use crate::answer::{Answer, Refusal};
use crate::gateway::{Gateway, check_role, read_body, refuse_in_json, refuse_other_sites};
use axum::Router;
use axum::extract::{Request, State};
use axum::http::{StatusCode, Uri};
use axum::middleware::from_fn;
use axum::response::{IntoResponse as _, Response};
use axum::routing::get;
use hyper::service::Service as _;
use hyper_util::service::TowerToHyperService;
use quorate::id::GroupId;
use quorate_host::group::cluster::directory::{self, DIRECTORY, HIGHEST};
use serde::Serialize;
use std::collections::VecDeque;
use std::sync::{Arc, Mutex, PoisonError};

/// The most groups that keep their connections and sessions. Each has its own, so the one that was used longest ago gives way.
const KEPT: usize = 16;

/// The gateway to the directory, and the routes of the groups that were used last, the newest first.
#[derive(Clone)]
struct Cluster {
    gateway: Gateway,
    kept: Arc<Mutex<VecDeque<(GroupId, Router)>>>,
}

impl Cluster {
    fn routes_of(&self, group: GroupId) -> Result<Router, Refusal> {
        let mut kept = self.kept.lock().unwrap_or_else(PoisonError::into_inner);
        let routes = match kept.iter().position(|it| it.0 == group).and_then(|at| kept.remove(at)) {
            Some((_, routes)) => routes,
            None => self.gateway.beside(group)?.group_routes(),
        };
        kept.truncate(KEPT - 1);
        kept.push_front((group, routes.clone()));
        Ok(routes)
    }
}

pub(crate) fn routes(gateway: Gateway) -> Router {
    let of_nodes = gateway
        .node_routes(include_str!("cluster.html"))
        .merge(crate::census::routes(gateway.clone()));
    Router::new()
        .route("/v1/groups", get(list))
        .fallback(forward)
        .with_state(Cluster { gateway, kept: Arc::default() })
        .merge(of_nodes)
        .layer(from_fn(read_body))
        .layer(from_fn(refuse_other_sites))
        .layer(from_fn(refuse_in_json))
}

/// Groups with these numbers and all between them.
#[derive(Serialize)]
struct Range {
    first: u64,
    last: u64,
}

async fn list(State(cluster): State<Cluster>, request: Request) -> Result<Response, Refusal> {
    check_role(&request, DIRECTORY)?;
    let handle = cluster.gateway.directory.as_ref().ok_or_else(Refusal::unexpected)?;
    let (mut all, mut after) = (Vec::new(), DIRECTORY);
    while let directory::Answer::Groups(ranges) =
        handle.read(directory::Query::After(after)).await?
        && let Some(&(_, last)) = ranges.last()
    {
        after = last;
        all.extend(ranges.iter().map(|it| Range { first: it.0.number(), last: it.1.number() }));
    }
    Ok(Answer(all).into_response())
}

/// Passes a request to the routes of its group.
async fn forward(
    State(cluster): State<Cluster>,
    mut request: Request,
) -> Result<Response, Refusal> {
    let Some((group, uri)) = split(request.uri()) else {
        let message = "there is no such path; /openapi.json lists those of group 1, and /v1/groups/N/ takes the place of /v1/ for group N";
        return Err(Refusal::new(StatusCode::NOT_FOUND, "malformed", message));
    };
    check_role(&request, DIRECTORY).or_else(|_| check_role(&request, group))?;
    *request.uri_mut() = uri;
    let Ok(response) = TowerToHyperService::new(cluster.routes_of(group)?).call(request).await;
    Ok(response)
}

/// The group that a path names, and the path within that group.
fn split(uri: &Uri) -> Option<(GroupId, Uri)> {
    let path = uri.path_and_query()?.as_str();
    let (front, (number, rest)) =
        match (path.strip_prefix("/v1/groups/"), path.strip_prefix("/groups/")) {
            (Some(named), _) => ("/v1", named.split_once('/')?),
            // What the page of a group asks for.
            (_, Some(named)) => ("", named.split_once('/')?),
            _ => ("/v1", ("1", path.strip_prefix("/v1/")?)),
        };
    let number = number.parse().ok().filter(|it| (1..=HIGHEST).contains(it))?;
    Some((GroupId::new(number), format!("{front}/{rest}").parse().ok()?))
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn a_path_names_its_group_or_is_of_the_first() {
        let split = |uri: &str| split(&uri.parse().unwrap()).map(|it| format!("{} {}", it.0, it.1));
        assert_eq!(split("/v1/groups/7/leases/a%2Fb?x=1").unwrap(), "7 /v1/leases/a%2Fb?x=1");
        assert_eq!(split("/v1/leases/groups/7").unwrap(), "1 /v1/leases/groups/7");
        assert_eq!(split("/groups/7/changes?after=3").unwrap(), "7 /changes?after=3");
        for wrong in ["/leases", "/v1/groups/7", "/v1/groups/0/leases", "/v1/groups/x/leases"] {
            assert_eq!(split(wrong), None, "{wrong}");
        }
    }
}
