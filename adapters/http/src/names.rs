//! Names in paths, bodies and prefixes. They may have slashes, and be longer than the group stores them.

use crate::answer::Refusal;
use crate::gateway::Gateway;
use axum::extract::{Path, Request};
use axum::http::StatusCode;
use axum::response::Response;
use axum::routing::{MethodRouter, any};
use hyper::service::Service as _;
use hyper_util::service::TowerToHyperService;
use quorate::lease::Name;
use quorate_host::service::names::{KEPT, LONGEST, fit};
use std::sync::Arc;

/// The header that says how many shortened names of a list may not begin with the prefix.
const UNCERTAIN: &str = "uncertain-matches";

/// A text as the client sent it, and the name under which the group stores it.
#[derive(Clone, Debug)]
pub(crate) struct Named {
    pub(crate) text: String,
    pub(crate) name: Name,
}

impl Named {
    pub(crate) fn new(text: String) -> Result<Self, Refusal> {
        let name = fit(&text).map_err(|error| Refusal::malformed(error.to_string()))?;
        Ok(Self { text, name })
    }
}

/// An end of a path that is no part of the name, such as `/renew`, and its methods.
pub(crate) type Action = (&'static str, MethodRouter<Gateway>);

/// The route of `/v1/KIND/{*name}`. All that follows the kind is the name, except for an action at the end. Handlers get the
/// name as an extension.
pub(crate) fn by_name(
    gateway: &Gateway,
    plain: MethodRouter<Gateway>,
    actions: Vec<Action>,
) -> MethodRouter<Gateway> {
    let ready = |(end, methods): Action| (end, methods.with_state(gateway.clone()));
    let actions: Arc<[_]> = actions.into_iter().chain([("", plain)]).map(ready).collect();
    any(|Path(path): Path<String>, mut request: Request| async move {
        // Only here can a slash still be told from `%2F`.
        let written = request.uri().path().splitn(4, '/').nth(3).unwrap_or_default();
        let action = actions.iter().find(|(end, _)| written.ends_with(end));
        let Some((end, methods)) = action.filter(|_| !written.split('/').any(str::is_empty)) else {
            let message =
                "the path has an empty part; if its slash belongs to a name, write it as %2F";
            return Err(Refusal::new(StatusCode::NOT_FOUND, "malformed", message));
        };
        let text = path.strip_suffix(end).unwrap_or(&path).to_owned();
        request.extensions_mut().insert(Named::new(text)?);
        let methods: MethodRouter = methods.clone();
        let Ok(response) = TowerToHyperService::new(methods).call(request).await;
        Ok(response)
    })
}

/// The shortened names whose texts may begin with a prefix that is longer than what they keep.
pub(crate) struct Shortened<'a> {
    /// The prefix that the client gave.
    wanted: &'a str,
    /// What these names begin with: the bytes that they keep, and a tilde.
    beginning: String,
    length: usize,
}

impl<'a> Shortened<'a> {
    /// `None` if the stored names show whether their texts have this prefix.
    pub(crate) fn of(wanted: &'a str) -> Option<Self> {
        if wanted.len() <= KEPT {
            return None;
        }
        let example = fit(&format!("{wanted}{}", "x".repeat(LONGEST.checked_sub(wanted.len())?)));
        let example = example.ok()?;
        let beginning = format!("{}~", example.as_str().rsplit_once('~')?.0);
        Some(Self { wanted, beginning, length: example.as_str().len() })
    }

    /// The prefix that lists all of them.
    pub(crate) fn prefix(&self) -> &str {
        &self.beginning
    }

    /// Whether a name of that list is one of them, and is not in the list for the client's prefix.
    pub(crate) fn hides(&self, name: &Name) -> bool {
        name.as_str().len() == self.length && !name.as_str().starts_with(self.wanted)
    }
}

/// Says in a header how many such names a list has, if it has any.
pub(crate) fn with_uncertain(mut list: Response, count: usize) -> Response {
    if count > 0 {
        list.headers_mut().insert(UNCERTAIN, count.into());
    }
    list
}
