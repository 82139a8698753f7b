//! `quorate keys`: certificates for the members and clients of a group, signed by an authority in the same folder.

mod authority;
mod saved;

use crate::output::show;
use crate::verdict::{Failure, Verdict};
use authority::Authority;
use quorate::id::{GroupId, NodeId};
use quorate_host::__private::create_like;
use quorate_host::tls::rustls::pki_types::ServerName;
use quorate_host::tls::{Role, name_in};
use std::fs;
use std::io::{self, Write as _};
use std::os::unix::fs::MetadataExt as _;
use std::path::{Path, PathBuf};

/// Which certificates to make.
pub(crate) struct Order {
    pub(crate) nodes: Vec<u64>,
    /// More names of the nodes, for HTTPS.
    pub(crate) hosts: Vec<String>,
    pub(crate) client: Option<String>,
    pub(crate) role: Role,
    pub(crate) group: u64,
    pub(crate) days: u32,
}

/// A file that is not written yet.
pub(crate) struct Draft {
    pub(crate) file: PathBuf,
    pub(crate) content: Vec<u8>,
    /// What the user is told about it.
    pub(crate) what: String,
}

impl Draft {
    pub(crate) fn show(&self) -> Verdict {
        show(&format!("{}: {}", self.file.display(), self.what))
    }
}

/// Makes the certificates, and an authority if the folder has none.
pub(crate) fn make(folder: &Path, order: &Order) -> Verdict {
    if order.nodes.is_empty() && order.client.is_none() {
        let line = "say for whom: --nodes 1,2,3 or --client NAME, or both";
        return Err(Failure::Usage(line.to_owned()));
    }
    // Nodes and the authority have files of these names.
    if let Some(name) = order.client.as_deref().filter(|name| is_reserved(name)) {
        let line = format!("a client cannot be called {name}; choose another name");
        return Err(Failure::Usage(line));
    }
    if let Some(host) = order.hosts.iter().find(|host| !is_host(host)) {
        let line =
            format!("{host:?} is no host name or IP address; give --hosts without scheme and port");
        return Err(Failure::Usage(line));
    }
    let drafts = draft(folder, order)?;
    fs::create_dir_all(folder).map_err(|error| not_written(folder, &error))?;
    for Draft { file, content, .. } in &drafts {
        save(file, content).map_err(|error| not_written(file, &error))?;
    }
    drafts.iter().try_for_each(Draft::show)
}

/// The files of an order. Each certificate has passed the checks of a node that has the folder's `authority.pem`.
pub(crate) fn draft(folder: &Path, order: &Order) -> Result<Vec<Draft>, Failure> {
    let found = authority::find(folder)?;
    let is_new = found.is_none();
    let texts = found.map_or_else(authority::generate, Ok)?;
    let authority = Authority::new(folder, &texts)?;
    let mut drafts = Vec::new();
    if is_new {
        let what = [
            "the authority; everybody needs this file",
            "its key; keep it safe, the nodes do not need it",
        ];
        let files = authority::files(folder).into_iter().zip(texts).zip(what);
        drafts.extend(files.map(|((file, content), what)| Draft {
            file,
            content,
            what: what.into(),
        }));
    }
    let (group, days) = (GroupId::new(order.group), order.days);
    let sign = |name: &str, names, node: Option<u64>| {
        let signed = authority.sign(name, names, days).map_err(|error| {
            Failure::Usage(format!(
                "cannot make a certificate for {name}: {error}; check the names"
            ))
        })?;
        let chain = authority.chain(&signed);
        let checked = match node {
            Some(node) => chain.check_as_node(group, Some(NodeId::new(node))),
            None => chain.check_as_client(),
        };
        checked.map(|()| signed).map_err(|what| {
            Failure::Refused(format!(
                "the authority in {} cannot sign for {name}: the certificate {what}; use an authority without that restriction",
                folder.display()
            ))
        })
    };
    let shortened = match authority.ends_within(days) {
        true => format!("; it ends with the authority, in less than {days} days"),
        false => String::new(),
    };
    for node in &order.nodes {
        let mut names = vec![name_in(group, &format!("node-{node}")), name_in(group, "node")];
        for host in ["localhost", "127.0.0.1", "::1"].map(str::to_owned).iter().chain(&order.hosts)
        {
            if !names.contains(host) {
                names.push(host.clone());
            }
        }
        // One node can be a member of several groups.
        let name = match order.group {
            1 => format!("node-{node}"),
            group => format!("node-{node}.group-{group}"),
        };
        let content = saved::pem(&sign(&name, names, Some(*node))?);
        let what = format!("node {node} of group {group}{shortened}");
        drafts.push(Draft { file: folder.join(format!("{name}.pem")), content, what });
    }
    if let Some(client) = &order.client {
        let role = order.role.word();
        let signed = sign(client, vec![name_in(group, role)], None)?;
        let what = format!("client {client} of group {group}, with the role `{role}`{shortened}");
        let content = saved::pem(&signed);
        drafts.push(Draft { file: folder.join(format!("{client}.pem")), content, what });
    }
    Ok(drafts)
}

fn is_host(name: &str) -> bool {
    ServerName::try_from(name.strip_prefix("*.").unwrap_or(name)).is_ok()
}

/// Some file systems do not tell capital letters from small ones.
fn is_reserved(name: &str) -> bool {
    let name = name.to_ascii_lowercase();
    name == "authority" || name.starts_with("node-")
}

pub(crate) fn not_written(path: &Path, error: &dyn std::fmt::Display) -> Failure {
    Failure::Refused(format!("cannot write {}: {error}", path.display()))
}

const ALL_USERS: u32 = 0o007;

/// Writes a private file. A process that reads it meanwhile sees the whole old or the whole new one.
pub(crate) fn save(file: &Path, content: &[u8]) -> io::Result<()> {
    let temporary = file.with_extension("new");
    // A node that could read the former certificate must be able to read this one.
    let former = fs::metadata(file).ok().filter(|it| it.mode() & ALL_USERS == 0);
    let mut new = create_like(&temporary, former, 0o600)?;
    let saved = new.write_all(content).and_then(|()| new.sync_all());
    saved.and_then(|()| fs::rename(&temporary, file)).inspect_err(|_| {
        let _ = fs::remove_file(&temporary);
    })
}
