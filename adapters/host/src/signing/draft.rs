//! Signs what a node says in one turn, in all its groups, with one signature for many statements.

use super::deferred::blank;
use super::hash::signed_bytes;
use super::{Keys, Reply, Request, Roots, Signature, Signed, shared};
use quorate::__private::certificates::Path;
use quorate::__private::council::SHORT_WINDOW;
use quorate::bounded::List;
use quorate::id::{ClientId, Members};
use quorate::pbft::statement::CLIENT;
use quorate::pbft::{Message, Scope};

/// The most drafts with one signature.
const MOST: usize = 1 << Path::DEPTH;

// The longest new-view message fits a frame, with as much room again for its statements. Only hybrid groups have paths.
const _: () = {
    let signatures = Members::MOST * (1 + Members::MOST * (SHORT_WINDOW as usize + 1));
    assert!(2 * signatures * (3 * 32 + 2 + 32 * Path::DEPTH) < crate::wire::frame::MOST);
};

/// What a member wants to say, with a blank for its signature.
pub(crate) enum Draft {
    /// A message for these members, and the payload of a proposal.
    Message(Members, Signed<Message>, Option<Vec<u8>>),
    /// A request for these members, and for the member itself.
    Request(Members, Request),
    /// Its result ends with the empty path.
    Reply(Reply),
}

impl Draft {
    /// `None` if the command leaves no room for a path.
    pub(crate) fn request(to: Members, number: (ClientId, u64), content: &[u8]) -> Option<Self> {
        let ((client, sequence), mut command) = (number, List::new());
        command.extend(content).ok().filter(|()| content.len() <= shared::MOST_CONTENT)?;
        Some(Self::Request(to, Request { client, sequence, command, signature: blank() }))
    }

    fn signed_bytes(&self, scope: &Scope, is_leaf: bool) -> Vec<u8> {
        let (said, from) = match self {
            Self::Message(_, it, _) => (it.what.into(), it.from),
            Self::Request(_, it) => (it.statement(), CLIENT),
            Self::Reply(it) if is_leaf => (it.statement_with(it.content()), it.from),
            Self::Reply(it) => (it.statement(), it.from),
        };
        signed_bytes(&said, scope, from)
    }

    const fn signature(&mut self) -> &mut Signature {
        match self {
            Self::Message(_, it, _) => &mut it.signature,
            Self::Request(_, it) => &mut it.signature,
            Self::Reply(it) => &mut it.signature,
        }
    }

    /// Every draft has room for its path.
    fn attach(&mut self, root: &Signature, path: &[u8]) -> Option<()> {
        *self.signature() = *root;
        match self {
            Self::Message(_, it, _) => {
                shared::split(path).1?.to(root).map(|own| it.signature = own)
            }
            Self::Request(_, it) => it.command.extend(path).ok(),
            Self::Reply(it) => {
                it.result.truncate(it.content().len());
                it.result.extend(path).ok()
            }
        }
    }

    /// Signs drafts of any councils in which the node has these keys. A lone one gets a plain signature.
    pub(crate) fn sign_all<T>(all: &mut [(T, Box<(Scope, Self)>)], keys: &Keys, roots: &Roots) {
        for some in all.chunks_mut(MOST) {
            roots.count_made();
            if let [(_, it)] = some {
                *it.1.signature() = keys.sign(&it.1.signed_bytes(&it.0, false));
                continue;
            }
            let (root, paths) =
                shared::tree(some.iter().map(|(_, it)| it.1.signed_bytes(&it.0, true)));
            let signature = keys.sign(&root);
            // Its requests come back in proposals.
            roots.insert(keys.public(), &root, &signature);
            for ((_, it), path) in some.iter_mut().zip(paths) {
                it.1.attach(&signature, &path);
            }
        }
    }
}
