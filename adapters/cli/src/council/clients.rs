//! `quorate council client`: the operator adds a client to a group with Raft and PBFT, changes it, or locks it out.

use super::asking::failed;
use super::members::{as_operator, load};
use crate::arguments::{duration, identity, name};
use crate::output::{Waiting, plain, show};
use crate::verdict::{Failure, Verdict};
use clap::Args;
use quorate::group::{Answer, Decree, Listing};
use quorate::id::{ClientId, Slot};
use quorate::lease::{Custody, Name};
use quorate_host::group::council::{Answered, Asked};
use quorate_host::group::hybrid::{Decided, Rules};
use quorate_host::service::Service;
use quorate_host::signing::{PublicKey, Roll};
use quorate_host::tls::Identity;
use quorate_std::ask::Asker;
use std::path::PathBuf;
use std::time::Duration;

#[derive(Args, Debug)]
pub(crate) struct Change {
    /// The client's id, as in its [[client]].
    #[arg(value_name = "ID", value_parser = clap::value_parser!(u32).range(1..))]
    id: u32,
    /// The client's public key from now on, as `quorate council key` prints it; required unless --remove is given.
    #[arg(long, value_name = "HEX", value_parser = public_key, required_unless_present = "remove")]
    public_key: Option<PublicKey>,
    /// The lease holder for which the client speaks from now on [default: none].
    #[arg(long, value_name = "NAME", value_parser = name)]
    holder: Option<Name>,
    /// Lock the client out.
    #[arg(long, conflicts_with_all = ["public_key", "holder"])]
    remove: bool,
    /// The configuration file of any node.
    #[arg(long, value_name = "FILE")]
    config: PathBuf,
    /// Change only this group, if the file is that of a cluster [default: all groups, and those that are created later].
    #[arg(long, value_name = "N",  value_parser = crate::arguments::number)]
    group: Option<u64>,
    /// The private key file of the operator, made by `quorate council key`.
    #[arg(long, value_name = "FILE")]
    key: PathBuf,
    /// Reach the members over TLS: a PEM file with your certificate and its key, made by `quorate keys` [default: no TLS].
    #[arg(long, value_name = "FILE", value_parser = identity)]
    identity: Option<Identity>,
    /// How long to wait for an answer, such as 10s or 2m.
    #[arg(long, value_name = "DURATION", default_value = "10s", value_parser = duration)]
    timeout: Duration,
}

fn public_key(text: &str) -> Result<PublicKey, String> {
    let is_usable = |key: &PublicKey| Roll::new(&[(Slot::new(0), *key)]).is_ok();
    let advice =
        "this is no public key; give the 64 hexadecimal digits that `quorate council key` prints";
    text.trim().parse().ok().filter(is_usable).ok_or_else(|| advice.to_owned())
}

pub(crate) fn run(change: Change) -> Verdict {
    let Change { id, public_key, holder, remove, config, group, key, identity, timeout } = change;
    let (cluster, client) = (crate::files::hybrid_cluster(&config)?, ClientId::new(id.into()));
    let done = match holder {
        _ if remove => format!("client {id} is locked out"),
        Some(holder) => format!("client {id} speaks for {}", plain(holder.as_str())),
        None => format!("client {id} speaks for no holder"),
    };
    if cluster.is_some() && group.is_none() {
        let signed = crate::cluster::Signed { config, key, identity, timeout };
        let groups = signed.operate(true, |it| it.set_client(client, public_key, holder))?;
        return show(&format!("{done}; this holds in all groups ({groups}), and in new ones"));
    }
    let group = group.unwrap_or(1);
    if let Some((file, public_key)) = cluster.zip(public_key)
        && !file
            .directory
            .council
            .clients
            .iter()
            .any(|it| it.id == u64::from(id) && it.key.parse().ok() == Some(public_key))
    {
        return Err(Failure::Usage(format!(
            "a client connects with one key for all groups, and [[client]] {id} of this file does not have this one; leave out --group to \
             give it the key, and then put it into the file"
        )));
    }
    let _waiting = Waiting::show("waiting for an answer");
    let mut operator =
        match super::asking::in_cluster((&config, group), identity.as_ref(), &key, timeout)? {
            Some(client) => client,
            None => as_operator(
                &load(&config, "clients")?,
                &Asker::new(identity).patient(timeout),
                &key,
                timeout,
            )?,
        };

    let listing = Listing::new(
        client,
        public_key.map(|it| *it.bytes()),
        holder,
        Custody::list_client(client, holder),
    );
    let answer = operator.ask::<Rules<Custody>>(&Asked::Command(Decree::List(listing)));
    let refusal = match answer.map(|it| it.1).map_err(|it| failed(&operator, &it)) {
        Ok(Answered::Done(Decided::Said(Answer::Noted))) => return show(&done),
        Ok(Answered::Done(Decided::Said(Answer::NotAllowed))) => {
            "only the operator may change the clients; give --key the operator's private key, whose public key must be `operator` in [consensus_group]"
        }
        Ok(Answered::Done(Decided::Said(Answer::Full))) => {
            "too many critical commands wait, or the group lists 4030 clients; try again, or take the id of a removed client"
        }
        Ok(_) => "the answer is of another kind",
        Err(Failure::NoAnswer(line)) => {
            let advice =
                "a group takes this command only when `quorate status` shows rules 3 or higher";
            return Err(Failure::NoAnswer(format!("{line}; {advice}")));
        }
        Err(other) => return Err(other),
    };
    Err(Failure::Refused(refusal.to_owned()))
}
