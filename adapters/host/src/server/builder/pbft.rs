//! Recovers the member of a group with PBFT alone.

use super::{Choices, Opened, io, refuse_read_lease, server};
use crate::client::group::Contact;
use crate::config::{self, settings::Settings};
use crate::disk;
use crate::server::connections::Port;
use crate::server::disks::Disks;
use crate::server::handshake::signed::Signed;
use crate::server::handshake::signed_links::SignedLinks;
use crate::server::kind::council::{CouncilLog, CouncilNode};
use crate::service::Service;
use crate::signing::words::Names;
use crate::start::{self, StartError};
use crate::storage::platform::Platform;
use crate::storage::records::Outbox;
use quorate::time::Now;

pub(super) fn open<S: Service, P: Platform>(
    choices: Choices<S, P>,
    platform: &P,
    now: Now,
    (config, settings): (&config::council::Config, Settings),
    state: S,
) -> Opened {
    choices.check(false, false)?;
    refuse_read_lease(&settings)?;
    if settings.explicit_founding {
        let what = "the members of a council never change, so it needs no founding; leave out `explicit_founding`";
        return Err(StartError::Unsupported(what));
    }
    if settings.max_command_bytes.is_some() {
        let what = "all requests to a council are signed, and have a fixed limit of 15900 bytes; leave out `max_command_bytes`";
        return Err(StartError::Unsupported(what));
    }
    let (data, identity) = (&config.data, settings.identity.as_ref());
    let records = (settings.accept_copy, Outbox::Queue(Vec::new()));
    let state = crate::service::rules::at_first(state);
    let opened =
        start::council::open_after(platform, config, None, records, settings.keys.clone(), state);
    let (member, store) = opened.map_err(StartError::Council)?;
    let member = member.with_rules_policy(settings.rules).with_probe(data.clone());
    identity.inspect(|it| it.watch(config.group, None));
    let failed = |error: disk::Error| {
        StartError::Council(crate::storage::council::OpenError::Folder(error.to_string()))
    };
    let mut disks = Disks::new(platform, data, data).map_err(failed)?;
    disks.add_council(store);
    let mut io = io(
        platform,
        now,
        identity,
        vec![Port::signed(config.group, identity, platform.connections())],
        disks,
    );
    let port = Signed::new(
        config,
        identity.cloned(),
        member.verifier(),
        [(); 4].map(|()| platform.random()),
    );
    let links = SignedLinks::open(&mut io, config, identity, member.signer());
    let log = CouncilLog {
        name: format!("member {}", config.me),
        members: Names::default(),
        logger: choices.logger,
    };
    let node = CouncilNode::new(&io, member, (port, links, log), choices.council_liar);
    let contact = Contact::new(vec![config.listen.clone()], config.group, identity.cloned());
    let contact = Contact { council: Some(config.clone()), ..contact };
    server(Box::new(node), io, &[&config.listen], contact, settings.pulse.clone())
}
